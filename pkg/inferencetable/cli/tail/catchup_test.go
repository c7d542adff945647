/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tail

import (
	"strconv"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestBacklogIsBounded(t *testing.T) {
	start := time.Now().Add(-time.Hour)
	var rows rowset.Rows
	for i := range 6 {
		rows = append(rows, &table.Exchange{
			Time: table.NewTimestamp(start.Add(time.Duration(i) * time.Second)), CorrelationID: strconv.Itoa(i),
		})
	}
	tt := query.NewExecutor(querytest.RowsSource(rows))

	// Row 1 is forgotten, so neither it nor row 0 is known to be missing.
	history := newPrintHistory(time.Time{}, 1)
	history.add(rows[1])
	history.add(rows[4])
	if len(history.digests) != 1 || !history.completeSince().Equal((rows[1].Time + 1).Time()) {
		t.Errorf("the history has %d rows since %s, want 1 after row 1", len(history.digests), history.completeSince())
	}
	for limit, want := range map[int]backlog{
		3: {exchanges: 3, first: rows[2].Time, last: rows[5].Time},
		2: {exchanges: 2, first: rows[3].Time, last: rows[5].Time, since: (rows[2].Time + 1).Time()},
	} {
		if got, err := findBacklog(t.Context(), tt, table.Filter{}, history, limit); err != nil || got != want {
			t.Errorf("limit %d: got %+v and the error %v, want %+v", limit, got, err, want)
		}
	}
}
