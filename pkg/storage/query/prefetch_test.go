/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/rowset"
)

// remoteSource is one remote partition without rows.
type remoteSource struct{ downloads int }

func (*remoteSource) Days(context.Context) ([]table.TimeRange, error) { return nil, nil }

func (s *remoteSource) Snapshot(context.Context, *rowfilter.Matcher) (Snapshot, error) {
	return Snapshot{Partitions: []Partition{{
		CacheKey: "file",
		Open:     func(context.Context) (rowset.RowSet, func(), error) { return rowset.Rows{}, nil, nil },
		Download: &Download{Run: func(context.Context, []string) { s.downloads++ }},
	}}}, nil
}

func TestRequiredScoresAreDownloadedAhead(t *testing.T) {
	var exchanges, scores remoteSource
	executor := NewExecutor(&exchanges)
	executor.Scores = &scores
	if _, err := table.ScoreNames(t.Context(), executor, table.Filter{}); err != nil {
		t.Fatal(err)
	}
	if exchanges.downloads != 1 || scores.downloads != 1 {
		t.Errorf("got %d downloads of exchanges and %d of scores, want 1 each", exchanges.downloads, scores.downloads)
	}
}
