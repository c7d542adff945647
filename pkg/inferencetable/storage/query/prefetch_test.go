/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// remoteSource is one remote partition without rows.
type remoteSource struct {
	// started receives the context of the download, which then stalls until resumed is closed.
	started chan context.Context
	resumed chan struct{}
}

func newRemoteSource() *remoteSource {
	return &remoteSource{started: make(chan context.Context, 1), resumed: make(chan struct{})}
}

func (*remoteSource) Periods(context.Context) ([]table.TimeRange, error) { return nil, nil }

func (s *remoteSource) Snapshot(context.Context, *rowfilter.Matcher) (Snapshot, error) {
	return Snapshot{Partitions: []Partition{{
		CacheKey: "file",
		Open:     func(context.Context) (rowset.RowSet, func(), error) { return rowset.Rows{}, nil, nil },
		Download: &Download{Run: func(ctx context.Context, _ []string) {
			s.started <- ctx
			<-s.resumed
		}},
	}}}, nil
}

func TestFinishedQueryLeavesItsDownloadsRunning(t *testing.T) {
	exchanges, scores := newRemoteSource(), newRemoteSource()
	executor := NewExecutor(exchanges)
	executor.Scores = scores
	ctx, cancel := context.WithCancel(t.Context())
	_, err := table.ScoreNames(ctx, executor, table.Filter{})
	cancel()
	if err != nil {
		t.Fatal(err)
	}
	for _, source := range []*remoteSource{exchanges, scores} {
		if err := (<-source.started).Err(); err != nil {
			t.Errorf("a download has ended with %v, so a repeated query would not find its result", err)
		}
		close(source.resumed)
	}
}
