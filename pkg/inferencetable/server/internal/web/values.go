/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const maxMenuValues = 50

// valuesView is the content of a field's menu.
type valuesView struct {
	Options []valueOption
	// Omitted counts the values that the menu does not list. It is a lower bound if IsTruncated is true.
	Omitted     int
	IsTruncated bool
	Unreadable  site.UnreadableView
	Error       string
	// CompleteUntil is the time up to which Trino's data is complete. It is zero if Trino did not run the query.
	CompleteUntil time.Time
}

type valueOption struct {
	site.Link
	Exchanges int
}

// splitTools converts counts per combination of called tools to counts per tool, largest first.
func splitTools(sets []table.Group) []table.Group {
	counts := make(map[string]int)
	for _, set := range sets {
		for name := range strings.SplitSeq(set.Values[0], ",") {
			counts[name] += set.Exchanges
		}
	}
	var tools []table.Group
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		tools = append(tools, table.Group{Values: []string{name}, Exchanges: counts[name]})
	}
	slices.SortStableFunc(tools, func(a, b table.Group) int { return cmp.Compare(b.Exchanges, a.Exchanges) })
	return tools
}

// handleValues lists the values that a field has in the exchanges that match the rest of the filter.
func (s *queryPages) handleValues(w http.ResponseWriter, r *site.Request) error {
	field := r.PathValue("field")
	filter := r.Filter.Bounded(r.Now).With(field, "")
	groupBy := field
	if columns := table.ParseField(field).Columns; len(columns) > 1 {
		groupBy = columns[0].Name
	}
	ctx, cancel, err := r.ChooseEngine(&filter, aggregationTimeout)
	defer cancel()
	var counts table.Aggregation
	if err == nil {
		counts, err = table.CountBy(ctx, r.Querier, filter, groupBy)
	}

	if field == table.ToolField {
		counts.Groups = splitTools(counts.Groups)
	}

	shown := counts.Groups[:min(len(counts.Groups), maxMenuValues)]
	view := valuesView{
		Options:       []valueOption{{Link: r.Filter.AnyValueLink(field)}},
		Omitted:       len(counts.Groups) - len(shown),
		IsTruncated:   len(counts.Others) > 0,
		CompleteUntil: site.CompleteUntil(counts),
		Unreadable:    site.NewUnreadableView(counts.Unreadable),
	}
	for _, count := range shown {
		option := valueOption{Link: r.Filter.Toggle(field, count.Values[0]), Exchanges: count.Exchanges}
		if field == table.ScorePrefix+thumbName {
			option.Label = cmp.Or(thumbLabels[option.Label], option.Label)
		}
		view.Options = append(view.Options, option)
	}
	if err != nil {
		view.Error = s.FragmentError(err)
	}
	s.Render(w, http.StatusOK, "values.html", view)
	return nil
}

// renderMenuError says in a menu what is wrong with the text of the search box.
func (s *queryPages) renderMenuError(w http.ResponseWriter, _ *site.Request, err error) {
	s.Render(w, http.StatusBadRequest, "values.html", valuesView{Error: err.Error()})
}
