/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// counter is the [handler] of a preview or a dry run. It collects the linked rows, and sends nothing to the servers.
type counter struct {
	linked linkedRows
}

func newCounter() *counter {
	return &counter{linked: make(linkedRows)}
}

func (*counter) handleRows(context.Context, []*table.Exchange) error   { return nil }
func (*counter) handleHalves(context.Context, []*table.Exchange) error { return nil }
func (*counter) handleScores(context.Context, []scoring.Version) error { return nil }

func (c *counter) handleLinked(_ context.Context, rows []*table.Exchange) error {
	for _, x := range rows {
		c.linked[hop.NewRef(x)] = x
	}
	return nil
}

// linkedRows holds linked rows that an erasure would delete, but that are still stored. Queries find them, so a report
// of what would remain must subtract them.
type linkedRows map[hop.Ref]*table.Exchange

func (l linkedRows) contains(x *table.Exchange) bool {
	return l[hop.NewRef(x)] != nil
}

// count returns the number of rows that match a filter and satisfy a predicate.
func (l linkedRows) count(filter table.Filter, predicate func(*table.Exchange) bool) (count int) {
	matcher, _ := rowfilter.Compile(filter.WithoutTexts()) // A query has accepted it.
	for _, x := range l {
		if predicate(x) && matcher.Matches(x) {
			count++
		}
	}
	return count
}
