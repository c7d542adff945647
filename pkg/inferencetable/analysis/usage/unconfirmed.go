/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"context"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// checkAttributes counts the requests whose attributes the controller has not confirmed, if the report is by an
// attribute. It runs after [Report.checkCompleteness], whose counts usually save the pass over the table.
func (r *Report) checkAttributes(ctx context.Context, querier table.Querier) error {
	isByAttribute := slices.ContainsFunc(r.By, func(name string) bool { return table.ParseField(name).IsMetadata() })
	c := r.Completeness
	isRuledOut := c != nil && c.Losses[completeness.LossSettings] == 0 && r.doubts.uncounted == ""
	if !isByAttribute || isRuledOut {
		return nil
	}
	// With mode: request or response, a row has only one of these columns.
	fields := []string{"request_omitted", "response_omitted"}
	result, err := querier.Aggregate(ctx, table.AggregateQuery{Filter: r.Filter.OnlyInferences(), GroupBy: fields})
	if err != nil {
		return fmt.Errorf("count the requests with unconfirmed attributes: %w", err)
	}
	for _, group := range result.Groups {
		if slices.Contains(group.Values, string(completeness.LossSettings)) {
			r.unconfirmed += group.Exchanges
		}
	}
	return nil
}

func (r *Report) attributeWarnings() []string {
	if r.unconfirmed == 0 {
		return nil
	}
	return []string{"The attributes of " + strutil.Count(r.unconfirmed, "logged request") + " may be outdated, or the " +
		"model owner's own, because a new pod had no answer from the controller (omitted: settings). To see them, add " +
		"the filter request_omitted=settings or response_omitted=settings."}
}
