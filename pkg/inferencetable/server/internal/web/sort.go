/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

const mostExpensiveRows = 100

// sortHeader is the header of a column by which the list can be sorted.
type sortHeader struct {
	Label, URL string
	// Order is the value of aria-sort. It is empty unless the list is sorted by this column.
	Order string
}

type sortHeaders struct {
	Time, Latency, Tokens, Cost sortHeader
}

// newSortHeaders returns the list's sortable column headers. A click sorts descending, or reverses that order.
func newSortHeaders(filter site.Filter) sortHeaders {
	newestFirst := table.Sort{By: table.TimeColumn.Name, IsDescending: true}
	current := cmp.Or(filter.Sort, newestFirst)
	newHeader := func(label, by string) sortHeader {
		header, next := sortHeader{Label: label}, table.Sort{By: by, IsDescending: true}
		switch {
		case current == next:
			header.Order = "descending"
			next.IsDescending = next == site.CostSort
		case current.By == by:
			header.Order = "ascending"
		}
		if next == newestFirst {
			next = table.Sort{}
		}
		header.URL = filter.URL("/", site.SortParameter, next.String())
		return header
	}
	return sortHeaders{
		Time:    newHeader("Time", newestFirst.By),
		Latency: newHeader("Latency", "duration_ms"),
		Tokens:  newHeader("Tokens", table.TotalTokens),
		Cost:    newHeader("Cost", site.CostSort.By),
	}
}

// querySortedList returns a page of a sorted list, and the cursor of the next one, if there is one.
func querySortedList(r *site.Request, hits listHits) (page table.ConversationPage, next string, err error) {
	sort := r.Filter.Sort
	query := table.Query{
		Filter:     r.Filter.Filter,
		Sort:       sort,
		Projection: table.WithoutBodies,
		WithScores: true,
		Limit:      rowsPerPage + maxPageOverflow + 1,
	}
	if text := r.URL.Query().Get(site.BeforeParameter); text != "" {
		after, err := sort.ParsePosition(text)
		if err != nil {
			return page, "", fmt.Errorf("parameter %s: %w", site.BeforeParameter, err)
		}
		query.After = &after
	}

	page, err = hits.readPage(r.Querier.Search(r.Context(), table.SearchQuery{Query: query}), rowsPerPage)
	if page.Next != nil {
		last := sort.Position(page.Conversations[len(page.Conversations)-1].Latest)
		next = sort.FormatPosition(last)
	}
	return page, next, err
}

// searchMostExpensive yields the most expensive matching requests, with the columns that query selects.
func (s *queryPages) searchMostExpensive(
	ctx context.Context, r *site.Request, query table.Query,
) iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		if s.prices == nil {
			return
		}
		var unreadable table.UnreadableFiles
		ranking, err := s.prices.MostExpensive(ctx, r.Querier, r.Filter.Filter, mostExpensiveRows, &unreadable)
		if err != nil {
			yield(table.Hit{}, err)
			return
		}
		for _, file := range unreadable {
			if !yield(table.Hit{}, file) {
				return
			}
		}
		for _, x := range ranking {
			query.Filter = r.Filter.With(table.CorrelationIDColumn.Name, x.CorrelationID)
			query.Filter.Since, query.Filter.Until = x.Time.Time(), (x.Time + 1).Time()
			for hit, err := range r.Querier.Search(ctx, table.SearchQuery{Query: query, IncludeResent: true}) {
				isOtherHop := err == nil && hop.NewRef(hit.Exchange) != hop.NewRef(x)
				if !isOtherHop && !yield(hit, err) {
					return
				}
			}
		}
	}
}

// describeSortValue formats the value that a row is sorted by. It returns "" if the list already displays that value.
func describeSortValue(sort table.Sort, x *table.Exchange) string {
	if slices.Contains([]string{"", table.TimeColumn.Name, "duration_ms", table.TotalTokens, site.CostSort.By}, sort.By) {
		return ""
	}
	return sort.Describe(x)
}

// newUsageHeader returns a sortable header of the Usage table. A click sorts by firstOrder, and a second reverses it.
func newUsageHeader(filter site.Filter, label, firstOrder string) sortHeader {
	header, next := sortHeader{Label: label}, firstOrder
	switch filter.Options.Get(orderParameter) {
	case label:
		header.Order, next = "ascending", "-"+label
	case "-" + label:
		header.Order, next = "descending", label
	}
	header.URL = filter.URL(site.UsagePath, orderParameter, next) + "#groups"
	return header
}

// orderUsageRows returns the indexes of the rows, sorted by the column whose label is order. A leading "-" sorts in
// descending order. Rows without a value come last. An unknown label leaves the order unchanged, because links keep
// orderParameter even if they lead to a table with other columns.
func orderUsageRows(rows []usage.Row, groupLabel string, columns []usage.Measure, order string) []int {
	label, isDescending := strings.CutPrefix(order, "-")
	sign := 1
	if isDescending {
		sign = -1
	}
	indexes, keys := make([]int, len(rows)), make([]float64, len(rows))
	column := slices.IndexFunc(columns, func(m usage.Measure) bool { return m.Label == label })
	for i, row := range rows {
		indexes[i], keys[i] = i, math.Inf(1)
		if column < 0 {
			continue
		}
		if value, isKnown := columns[column].Value(row.Totals); isKnown {
			keys[i] = float64(sign) * value
		}
	}
	slices.SortStableFunc(indexes, func(a, b int) int {
		if label == groupLabel {
			return sign * slices.Compare(rows[a].Values, rows[b].Values)
		}
		return cmp.Compare(keys[a], keys[b])
	})
	return indexes
}
