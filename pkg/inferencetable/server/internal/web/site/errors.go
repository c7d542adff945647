/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// ErrNoResponse means that a request was sent again, and the model did not respond.
var ErrNoResponse = errors.New("no response")

// StatusCode returns the HTTP status for the error of a handler.
func StatusCode(err error) int {
	if errors.Is(err, ErrNoResponse) {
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
func (s *Server) renderError(w http.ResponseWriter, r *Request, err error) {
	s.LogError(err)
	status := StatusCode(err)
	if errors.Is(err, table.ErrBusy) {
		err = table.ErrBusy // It does not matter which file was being read.
	}
	view := errorView{Title: http.StatusText(status), Message: DescribeError(err)}
	s.RenderPage(w, r, status, "Error", "error.html", view)
}

// RenderFilterError puts the whole filter into a search box, so that the user can correct it.
func (s *Server) RenderFilterError(w http.ResponseWriter, r *Request, err error) {
	view := errorView{Title: "Invalid filter", Message: err.Error(), Hidden: r.Filter.Period.parameters()}
	if r.Filter.IsSorted() {
		view.Hidden.Set(SortParameter, r.Filter.Sort.String())
	}
	view.Search = r.Filter.SearchBox()
	if typed := r.URL.Query().Get(table.SearchParameter); view.Search == "" && len(typed) <= MaxFilterBytes {
		view.Search = typed
	}
	s.RenderPage(w, r, http.StatusBadRequest, "Error", "error.html", view)
}

// FragmentError returns the message that a part of the list page shows in place of its content.
func (s *Server) FragmentError(err error) string {
	if !errors.Is(err, context.DeadlineExceeded) {
		s.LogError(err)
	}
	return DescribeError(err)
}

// DescribeError returns the message of an error, or the remedy for a timeout.
func DescribeError(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "The query timed out. Choose a shorter time range, or filter by namespace."
	}
	return err.Error()
}

// LogError logs err only if the table server itself failed. Other errors may contain a filter or a model's response.
func (s *Server) LogError(err error) {
	status := StatusCode(err)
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

// UnreadableView lists the files that a query could not read, to warn that its result is incomplete.
type UnreadableView struct {
	Files []*table.UnreadableError
	// Omitted counts the unreadable files that are not listed in Files.
	Omitted int
}

// NewUnreadableView names each file once, although several queries may have reported it.
func NewUnreadableView(files []*table.UnreadableError) UnreadableView {
	const maxFiles = 10

	var distinct table.UnreadableFiles
	distinct.Add(files...)
	return UnreadableView{Files: distinct[:min(len(distinct), maxFiles)], Omitted: max(len(distinct)-maxFiles, 0)}
}
