/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// errNoResponse means that a request was sent again, and the model did not respond.
var errNoResponse = errors.New("no response")

func statusCode(err error) int {
	if errors.Is(err, errNoResponse) {
		return http.StatusBadGateway
	}
	return api.StatusCode(err)
}

type errorView struct {
	Title, Message string
	// Search is the invalid filter for the user to correct. Hidden preserves its time range and sort order.
	Search string
	Hidden url.Values
}

// renderError logs err and renders the error page. A team's Querier has already removed sensitive details from err.
func (s *Server) renderError(w http.ResponseWriter, r *request, err error) {
	s.logError(err)
	status := statusCode(err)
	if errors.Is(err, table.ErrBusy) {
		err = table.ErrBusy // It does not matter which file was being read.
	}
	view := errorView{Title: http.StatusText(status), Message: describeError(err)}
	s.renderPage(w, r, status, "Error", "error.html", view)
}

// renderFilterError puts the whole filter into a search box, so that the user can correct it.
func (s *Server) renderFilterError(w http.ResponseWriter, r *request, err error) {
	view := errorView{Title: "Invalid filter", Message: err.Error(), Hidden: r.filter.period.parameters()}
	if r.filter.isSorted() {
		view.Hidden.Set(sortParameter, r.filter.sort.String())
	}
	view.Search = r.filter.searchBox()
	if typed := r.URL.Query().Get(table.SearchParameter); view.Search == "" && len(typed) <= maxFilterBytes {
		view.Search = typed
	}
	s.renderPage(w, r, http.StatusBadRequest, "Error", "error.html", view)
}

// fragmentError returns the message that a part of the list page shows in place of its content.
func (s *Server) fragmentError(err error) string {
	if !errors.Is(err, context.DeadlineExceeded) {
		s.logError(err)
	}
	return describeError(err)
}

// describeError returns the message of an error, or the remedy for a timeout.
func describeError(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "The query timed out. Choose a shorter time range, or filter by namespace."
	}
	return err.Error()
}

// logError logs err only if the table server itself failed. Other errors may contain a filter or a model's response.
func (s *Server) logError(err error) {
	status := statusCode(err)
	isServerError := status == http.StatusInternalServerError || status == http.StatusServiceUnavailable
	if !isServerError || errors.Is(err, context.Canceled) || errors.Is(err, table.ErrBusy) {
		return
	}

	// Log the root cause. The team's error page hides it, and refers the team to the operator.
	cause := err
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	s.Logger().Error("failed to serve a web UI page", zap.Error(err), zap.NamedError("cause", cause))
}

// unreadableView lists the files that a query could not read, to warn that its result is incomplete.
type unreadableView struct {
	Files []*table.UnreadableError
	// Omitted counts the unreadable files that are not listed in Files.
	Omitted int
}

// newUnreadableView names each file once, although several queries may have reported it.
func newUnreadableView(files []*table.UnreadableError) unreadableView {
	const maxFiles = 10

	var distinct table.UnreadableFiles
	distinct.Add(files...)
	return unreadableView{Files: distinct[:min(len(distinct), maxFiles)], Omitted: max(len(distinct)-maxFiles, 0)}
}
