/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// Tenant is the owner of all rows of a flushed or merged block.
type Tenant struct {
	Namespace string
	// TeamBy is the metadata attribute whose values are teams, and Team is its value. Both are empty if each
	// namespace is a team.
	TeamBy string
	Team   string
}

// Plan describes one block that a flush has to write.
type Plan struct {
	Name Name
	Rows rowset.Selection
}

// PlanFlush divides the rows of a head segment into one block for each day and tenant, sorted by name. A UTC month
// that has ended by monthlyUntil gets one block for each tenant instead. The zero time selects no month. PlanFlush
// reads only the time, the namespace and the metadata.
func PlanFlush(
	ctx context.Context, set rowset.RowSet, teamBy string, segment uuid.UUID, monthlyUntil time.Time,
) ([]Plan, error) {
	rows := rowset.AllRows(set)
	times, err := rowset.ScanTimes(ctx, set, rows)
	if err != nil {
		return nil, err
	}
	namespaces, err := scanStrings(ctx, set, rows, table.NamespaceColumn, "")
	if err != nil {
		return nil, err
	}
	teams := make([]string, len(rows))
	if teamBy != "" {
		teams, err = scanStrings(ctx, set, rows, table.MetadataColumn, teamBy)
		if err != nil {
			return nil, err
		}
	}

	type blockKey struct {
		start  table.Timestamp
		tenant Tenant
	}
	selections := make(map[blockKey]rowset.Selection)
	firstDailyMonth := startOfMonth(monthlyUntil)
	for _, row := range rows {
		key := blockKey{truncate(times[row], day), Tenant{Namespace: namespaces[row], TeamBy: teamBy, Team: teams[row]}}
		if key.start < firstDailyMonth {
			key.start = startOfMonth(key.start.Time())
		}
		selections[key] = append(selections[key], row)
	}

	plans := make([]Plan, 0, len(selections))
	for key, selection := range selections {
		bounds := table.TimeRange{Min: times[selection[0]], Max: times[selection[0]]}
		for _, row := range selection {
			bounds = table.TimeRange{Min: min(bounds.Min, times[row]), Max: max(bounds.Max, times[row])}
		}
		plans = append(plans, Plan{Name: NewName(key.tenant, bounds, segment), Rows: selection})
	}
	slices.SortFunc(plans, func(a, b Plan) int { return strings.Compare(a.Name.text, b.Name.text) })
	return plans, nil
}

func startOfMonth(t time.Time) table.Timestamp {
	year, month, _ := t.UTC().Date()
	return table.NewTimestamp(time.Date(year, month, 1, 0, 0, 0, 0, time.UTC))
}

// scanStrings returns a column's value in each of the given rows, or "" for NULL. key selects an entry of a map.
func scanStrings(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection, column *table.Column, key string,
) ([]string, error) {
	texts := make([]string, len(rows))
	previous := ""
	err := rowset.ScanIndexed(ctx, set, column, rows, func(i int, value table.Value) {
		if value.Key != key {
			return
		}
		if value.Text != previous {
			previous = strings.Clone(value.Text)
		}
		texts[i] = previous
	})
	return texts, err
}
