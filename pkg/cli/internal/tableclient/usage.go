/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/completeness"
)

// Prices returns the prices of the table's first server. They are nil if it has none, and without a server.
func (t *Table) Prices(ctx context.Context) (*usage.Prices, error) {
	if len(t.servers) == 0 {
		return nil, nil
	}
	return t.servers[0].Prices(ctx)
}

// Removals implements [table.RemovalLister].
func (t *Table) Removals(ctx context.Context) (table.Removals, error) {
	if files, isLister := t.Querier.(table.RemovalLister); isLister && len(t.servers) == 0 {
		return files.Removals(ctx)
	}
	all := table.Removals{}
	for _, server := range t.servers {
		removals, err := server.Removals(ctx)
		if err != nil {
			return nil, err
		}
		all.Add(removals)
	}
	return all, nil
}

// Completeness returns one verdict for each service and day: see [store.Store]. A shared table gives only those for the
// selected namespace.
func (t *Table) Completeness(ctx context.Context, since time.Time) ([]completeness.Summary, error) {
	if len(t.servers) == 0 {
		return nil, errors.New("only a table server counts lost events")
	}
	var all []completeness.Summary
	for _, server := range t.servers {
		verdicts, err := server.Completeness(ctx, since)
		if err != nil {
			return nil, err
		}
		all = append(all, verdicts...)
	}
	if t.Cluster != nil && t.Cluster.IsShared() {
		all = slices.DeleteFunc(all, func(c completeness.Summary) bool { return c.Namespace != t.Cluster.Namespace })
	}
	return chooseSummaries(all), nil
}

// chooseSummaries keeps, for each service and day, the verdict with the latest watermark. A server knows all events
// below its watermark, so a sum would count a loss several times.
func chooseSummaries(verdicts []completeness.Summary) []completeness.Summary {
	slices.SortStableFunc(verdicts, func(a, b completeness.Summary) int {
		return cmp.Or(
			completeness.Compare(a, b),
			b.CountedUntil.Compare(a.CountedUntil),
			// On a tie, prefer fewer missing events, because only one server may have received a late event yet.
			cmp.Compare(a.Missing, b.Missing),
		)
	})

	var chosen []completeness.Summary
	for _, verdict := range verdicts {
		if last := len(chosen) - 1; last >= 0 && completeness.Compare(chosen[last], verdict) == 0 {
			addUnflushedFindings(&chosen[last], verdict)
		} else {
			chosen = append(chosen, verdict)
		}
	}
	return chosen
}

// addUnflushedFindings adds the findings that do not wait for the watermark, such as lost bodies. Until a server
// flushes, no other server knows of them. Afterwards all servers do, so the higher count wins.
func addUnflushedFindings(chosen *completeness.Summary, other completeness.Summary) {
	chosen.Conflicts = max(chosen.Conflicts, other.Conflicts)
	chosen.RequestsWhileOff = max(chosen.RequestsWhileOff, other.RequestsWhileOff)
	chosen.Unnumbered = chosen.Unnumbered || other.Unnumbered
	chosen.Unsplit = chosen.Unsplit || other.Unsplit
	for reason, count := range other.Losses {
		chosen.Losses = chosen.Losses.With(reason, max(chosen.Losses[reason], count))
	}
}
