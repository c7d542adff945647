/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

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

// fixedSource has the same partitions in every snapshot.
type fixedSource []Partition

func (fixedSource) Periods(context.Context) ([]table.TimeRange, error) { return nil, nil }

func (s fixedSource) Snapshot(context.Context, *rowfilter.Matcher) (Snapshot, error) {
	return Snapshot{Partitions: s}, nil
}

func TestAggregationScansMoreSmallFilesAtOnce(t *testing.T) {
	const partitions = 100
	remote := func(bytes int64) *Download {
		return &Download{FileBytes: bytes, Run: func(context.Context, []string) {}}
	}
	for name, test := range map[string]struct {
		download *Download
		filter   table.Filter
		want     int64
	}{
		"small files":          {download: remote(4 << 20), want: 64},
		"larger files":         {download: remote(4<<20 + 1), want: 16},
		"local files":          {want: 16},
		"texts of small files": {download: remote(1), filter: table.Filter{Text: "zebrafish"}, want: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var opened atomic.Int64
				resumed := make(chan struct{})
				open := func(context.Context) (rowset.RowSet, func(), error) {
					opened.Add(1)
					<-resumed
					return rowset.Rows{}, nil, nil
				}
				var source fixedSource
				for i := range partitions {
					source = append(source, Partition{Name: fmt.Sprint(i), Open: open, Download: test.download})
				}
				go func() {
					synctest.Wait()
					if got := opened.Load(); got != test.want {
						t.Errorf("got %d scans at once, want %d", got, test.want)
					}
					close(resumed)
				}()
				if _, err := table.Count(t.Context(), NewExecutor(source), test.filter); err != nil || opened.Load() != partitions {
					t.Errorf("got %v after %d scans, want all %d", err, opened.Load(), partitions)
				}
			})
		})
	}
}
