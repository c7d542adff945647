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

// Completeness returns one verdict for each service and day: see [table.Store]. A shared table gives only those for the
// selected namespace.
func (t *Table) Completeness(ctx context.Context, since time.Time) ([]table.Completeness, error) {
	if len(t.servers) == 0 {
		return nil, errors.New("only a table server counts lost events")
	}
	var all []table.Completeness
	for _, server := range t.servers {
		verdicts, err := server.Completeness(ctx, since)
		if err != nil {
			return nil, err
		}
		all = append(all, verdicts...)
	}
	if t.Cluster != nil && t.Cluster.IsShared() {
		all = slices.DeleteFunc(all, func(c table.Completeness) bool { return c.Namespace != t.Cluster.Namespace })
	}
	return chooseVerdicts(all), nil
}

// chooseVerdicts keeps, for each service and day, the verdict with the most losses, and among those the longest proof.
// Each server knows what the others have flushed, so a sum would count a loss several times.
func chooseVerdicts(verdicts []table.Completeness) []table.Completeness {
	bySubject := func(a, b table.Completeness) int {
		return cmp.Or(b.Day.Compare(a.Day), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Service, b.Service))
	}
	losses := func(c table.Completeness) uint64 { return table.SaturatingAdd(c.Missing, c.Losses.Rows()) }
	slices.SortStableFunc(verdicts, func(a, b table.Completeness) int {
		return cmp.Or(
			bySubject(a, b),
			cmp.Compare(losses(b), losses(a)),
			cmp.Compare(b.RequestsWhileOff, a.RequestsWhileOff),
			cmp.Compare(b.Losses.Bodies(), a.Losses.Bodies()),
			b.ProvenUntil.Compare(a.ProvenUntil),
		)
	})
	return slices.CompactFunc(verdicts, func(a, b table.Completeness) bool { return bySubject(a, b) == 0 })
}
