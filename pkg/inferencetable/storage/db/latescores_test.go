/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// A score that was on its way during an erasure must fare as it does if it arrives just before the erasure.
func TestLateScoresFareLikeTimelyOnes(t *testing.T) {
	now := noon.Add(time.Hour)
	var votes []table.ScoreRequest
	for _, voter := range []string{"42", "43", "ADA@example.com", table.ScoreIDFromCLI} {
		for _, exchange := range []string{"x000001", "x000002", "unknown"} {
			for _, request := range []table.ScoreRequest{
				{}, {Where: map[string]string{"namespace": "other"}}, {Namespaces: []string{"models"}},
			} {
				name := "n" + strconv.Itoa(len(votes))
				request.Scores = []table.Score{{Exchange: exchange, Name: name, Value: new(1.0), ID: voter}}
				request.EventID, request.EventTime, request.Await = table.NewDigest(name), now.Add(-time.Minute), true
				votes = append(votes, request)
			}
		}
	}

	// run returns the names of the scores that are stored, whether attached or waiting.
	run := func(filter table.Filter, before, after []table.ScoreRequest) (names []string) {
		m := newMachine(t)
		check(t, m.start(Options{Now: func() time.Time { return now }}))
		other := numberedExchange(2)
		other.namespace, other.agent = "other", "other"
		check(t, errors.Join(numberedExchange(1).appendTo(t.Context(), m.db), other.appendTo(t.Context(), m.db)))
		add := func(requests []table.ScoreRequest) {
			for _, request := range requests {
				_, err := m.db.AddScores(t.Context(), request)
				check(t, err)
			}
		}
		add(before)
		_, err := m.db.Erase(t.Context(), erasure.Request{Filter: filter})
		check(t, err)
		check(t, m.shutDown())
		check(t, m.start(Options{Now: func() time.Time { return now }}))
		add(after)
		for _, row := range selectAll(t, query.NewExecutor(m.db.scores.source)) {
			names = append(names, row.ScoreName)
		}
		for _, entry := range m.db.scores.current().waiting.All() {
			names = append(names, "waiting "+entry.Score.Name)
		}
		if got, want := int(m.db.attacher.dropped.Load()), len(after)-len(names); before == nil && got != want {
			t.Errorf("%v: %d scores are counted as dropped, want %d", filter.Values(), got, want)
		}
		slices.Sort(names)
		return names
	}

	user := table.Filter{}.With("user_id", "42")
	recent, old := user, user
	recent.Since, old.Until = noon.Add(2*time.Second), noon.Add(2*time.Second)
	for _, test := range []struct {
		filter table.Filter
		drops  bool
	}{
		{user, true}, {recent, true}, {old, true}, {user.With("namespace", "models"), true},
		{user.With("namespace", "other"), true}, {table.Filter{}.With("userid", "Ada@example.com"), true},
		{table.Filter{}.With("session_id", "42"), false}, {table.Filter{}.With("user_id", table.ScoreIDFromCLI), false},
	} {
		timely, late := run(test.filter, votes, nil), run(test.filter, nil, votes)
		if !slices.Equal(late, timely) || (len(late) < len(votes)) != test.drops {
			t.Errorf("%v keeps\nof the late scores   %q\nof the timely scores %q", test.filter.Values(), late, timely)
		}
	}

	for i := range votes {
		votes[i].EventTime = []time.Time{now, {}}[i%2]
	}
	if kept := run(user, nil, votes); len(kept) != len(votes) {
		t.Errorf("got %d of the %d scores that were given after the erasure, or had no event", len(kept), len(votes))
	}
}
