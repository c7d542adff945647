/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"maps"
	"net/http"
)

func (s *Server) registerValueRoutes() {
	s.handle("GET /values/{field}", s.handleValues)
}

const maxMenuValues = 50

// valuesView is the content of a field's menu.
type valuesView struct {
	Options []valueOption
	// Omitted is the number of further values. If IsTruncated is true, there are even more.
	Omitted     int
	IsTruncated bool
	// HasDefaultPeriod is true if the filter has no start, so that the counts cover less than the list.
	HasDefaultPeriod bool
	Unreadable       unreadableView
	Error            string
}

type valueOption struct {
	link
	Exchanges int
}

// handleValues lists the values that a field has in the exchanges that match the rest of the filter.
func (s *Server) handleValues(w http.ResponseWriter, r *request) error {
	ctx, cancel := context.WithTimeout(r.Context(), aggregationTimeout)
	defer cancel()

	field := r.PathValue("field")
	filter := r.filter.bounded(s.now())
	filter.Where = maps.Clone(filter.Where)
	delete(filter.Where, field)
	counts, err := r.querier.Values(ctx, filter, field)

	shown := counts.Values[:min(len(counts.Values), maxMenuValues)]
	view := valuesView{
		Options:          []valueOption{{link: r.filter.link("any", field, "")}},
		Omitted:          len(counts.Values) - len(shown),
		IsTruncated:      counts.IsTruncated,
		HasDefaultPeriod: r.filter.Since.IsZero(),
		Unreadable:       newUnreadableView(counts.Unreadable),
	}
	for _, count := range shown {
		option := valueOption{link: r.filter.link(count.Value, field, count.Value), Exchanges: count.Exchanges}
		view.Options = append(view.Options, option)
	}
	if err != nil {
		view.Error = s.fragmentError(err)
	}
	s.render(w, http.StatusOK, "values.html", view)
	return nil
}
