/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// withLittleMemory returns the context of a request that can get only 1 MiB more than it needs to begin.
func withLittleMemory(t *testing.T, kind membudget.Kind) context.Context {
	budget := membudget.New(400<<20, nil)
	ctx, _ := budget.Open(t.Context(), kind, "")
	spare := membudget.NewScope(ctx)
	check(t, spare.Reserve(ctx, 1<<20))
	spare.Release()
	greedy, _ := budget.Open(t.Context(), kind, "")
	check(t, membudget.Reserve(greedy, 210<<20))
	return ctx
}

// A query that is refused memory must not look complete, or blame a file.
func TestQueryWithoutMemoryFails(t *testing.T) {
	for name, tc := range map[string]struct {
		isFlushed bool
		filter    table.Filter
	}{
		"search of the head": {filter: table.Filter{Text: "question answer"}},
		"search of a block":  {filter: table.Filter{Text: "question question answer"}, isFlushed: true},
		"rows of the head":   {},
		"rows of a block":    {isFlushed: true},
	} {
		t.Run(name, func(t *testing.T) {
			withSimulatedTime(t, func(t *testing.T) {
				db := openTable(t, Options{Now: atNoon})
				spec := numberedExchange(1)
				spec.request = strings.Repeat("question ", 1<<18)
				check(t, spec.appendTo(t.Context(), db))
				if tc.isFlushed {
					check(t, db.Flush(t.Context()))
				}

				_, err := collect(db.Select(withLittleMemory(t, membudget.Read), table.Query{Filter: tc.filter}))
				if !errors.Is(err, table.ErrBusy) {
					t.Errorf("error = %v, want %v", err, table.ErrBusy)
				}
			})
		})
	}
}

func TestSmallResponsePaysForItsLargeRequest(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		db := openTable(t, Options{Now: atNoon})
		spec := numberedExchange(1)
		spec.request = strings.Repeat("question ", 1<<18)
		check(t, db.Append(t.Context(), spec.event(table.KindRequest, spec.time)))

		err := db.Append(withLittleMemory(t, membudget.Ingest), spec.event(table.KindResponse, spec.time))
		if !errors.Is(err, table.ErrBusy) {
			t.Errorf("error = %v, want %v", err, table.ErrBusy)
		}
	})
}

func TestFlushOfALargeRowWaitsForMemoryButIsNotRefused(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		db := openTable(t, Options{Now: atNoon})
		event := numberedExchange(1).event(table.KindRequest, noon)
		event.IsUnpaired = true
		event.Exchange.Request = strings.Repeat("question ", 1<<19)
		event.Exchange.RequestBytes = new(int64(len(event.Exchange.Request)))
		check(t, db.Append(t.Context(), event))
		budget := membudget.New(400<<20, nil)
		greedy, _ := budget.Open(t.Context(), membudget.Ingest, "")
		check(t, membudget.Reserve(greedy, 400<<20))

		start := time.Now()
		check(t, db.Flush(budget.Background(t.Context())))
		if time.Since(start) == 0 {
			t.Error("the flush did not wait")
		}
	})
}
