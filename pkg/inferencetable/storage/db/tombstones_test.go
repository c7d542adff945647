/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

func TestTombstonesAreBounded(t *testing.T) {
	db := openTable(t, Options{Now: atNoon})
	db.tombstones.limit = 2

	for _, step := range []struct {
		user      string
		wantCover bool
	}{{"ada", true}, {"bob", true}, {"ada", true}, {"eve", false}} {
		filter := table.Filter{Where: map[string][]string{"user_id": {step.user}}}
		got, err := db.Erase(t.Context(), erasure.Request{Filter: filter})
		if err != nil || got.CoversLateEvents != step.wantCover || (len(got.Remains) == 0) != step.wantCover {
			t.Errorf("%s: got %+v, %v, want late events to be covered = %t, or else named", step.user, got, err, step.wantCover)
		}
	}
}

func TestDroppedEventsAreNotCommitted(t *testing.T) {
	var committed []*table.Exchange
	db := openTable(t, Options{Now: atNoon, OnCommit: func(x *table.Exchange) { committed = append(committed, x) }})
	_, err := db.Erase(t.Context(), erasure.Request{Filter: table.Filter{Where: map[string][]string{"user_id": {"ada"}}}})
	check(t, err)

	// Like a client of KServe's logger, both users have the same ID. Only the first exchange is dropped.
	for i, user := range []string{"ada", "bob"} {
		spec := numberedExchange(i + 1)
		spec.time = noon.Add(-time.Hour)
		spec.id, spec.user, spec.isUserInBody, spec.response = "reused", user, true, "answer-for-"+user
		check(t, spec.appendTo(t.Context(), db))
	}
	check(t, db.ExpirePending())
	checkRows(t, committed, "reused: question / answer-for-bob")
}
