/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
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

// Completeness returns the verdicts of all servers: see [table.Store]. A shared table gives only those for the selected
// namespace.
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
	return all, nil
}
