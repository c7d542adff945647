/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

// Prices returns the price list of the table's first server, or nil if there is no list or no server.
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

// Completeness returns a summary of lost events for each service and day: see [wholetable.Table]. For a shared table, it
// covers only the selected namespace.
func (t *Table) Completeness(ctx context.Context, since time.Time) ([]completeness.Summary, error) {
	if len(t.servers) == 0 {
		return nil, usage.ErrNeedsServer
	}
	var all []completeness.Summary
	for _, server := range t.servers {
		summaries, err := server.Completeness(ctx, since)
		if err != nil {
			return nil, err
		}
		all = append(all, summaries...)
	}
	if t.Cluster != nil && t.Cluster.IsShared() {
		all = slices.DeleteFunc(all, func(c completeness.Summary) bool { return c.Namespace != t.Cluster.Namespace })
	}
	return chooseSummaries(all), nil
}

// chooseSummaries keeps, for each service and day, the summary with the latest CountedUntil. Each server knows all
// servers' events up to that time, so a sum would count a loss several times.
func chooseSummaries(summaries []completeness.Summary) []completeness.Summary {
	slices.SortStableFunc(summaries, func(a, b completeness.Summary) int {
		return cmp.Or(
			completeness.Compare(a, b),
			b.CountedUntil.Compare(a.CountedUntil),
			// On a tie, prefer the summary with fewer missing events. Its server may be the only one to know of a late event.
			cmp.Compare(a.Missing, b.Missing),
		)
	})

	var chosen []completeness.Summary
	for _, summary := range summaries {
		if last := len(chosen) - 1; last >= 0 && completeness.Compare(chosen[last], summary) == 0 {
			addUnflushedFindings(&chosen[last], summary)
		} else {
			chosen = append(chosen, summary)
		}
	}
	return chosen
}

// addUnflushedFindings adds to chosen the problems in another server's summary, such as lost bodies. Until that server
// flushes, only it knows of them. Afterwards all servers report them, so the higher count is used instead of the sum.
func addUnflushedFindings(chosen *completeness.Summary, other completeness.Summary) {
	chosen.Conflicts = max(chosen.Conflicts, other.Conflicts)
	chosen.RequestsWhileOff = max(chosen.RequestsWhileOff, other.RequestsWhileOff)
	chosen.MissingRequests = max(chosen.MissingRequests, other.MissingRequests)
	chosen.Unnumbered = chosen.Unnumbered || other.Unnumbered
	chosen.Unsplit = chosen.Unsplit || other.Unsplit
	for reason, count := range other.Losses {
		chosen.Losses = chosen.Losses.With(reason, max(chosen.Losses[reason], count))
	}
}
