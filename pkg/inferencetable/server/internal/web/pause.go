/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"net/url"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// pausedParameter pauses the list. Once the range is fixed, its value is the parameter since to go back to, or
// pausedByDefault if there was none.
const (
	pausedParameter = "_paused"
	pausedByDefault = "true"
)

// pausedURL returns the list with both ends of its range fixed, so that a reload, the charts and a download cover the
// same requests.
func pausedURL(r *request) string {
	until := r.now.Truncate(time.Millisecond).Add(time.Millisecond).Format(time.RFC3339Nano)
	return r.filter.url("/", table.SinceParameter, r.filter.fixedSince(), table.UntilParameter, until,
		pausedParameter, cmp.Or(r.filter.period.since, pausedByDefault))
}

// fixedSince returns the start of the range as a URL parameter that does not move with the clock.
func (f urlFilter) fixedSince() string {
	if f.Since.IsZero() {
		return f.period.since
	}
	return f.Since.Truncate(time.Millisecond).Format(time.RFC3339Nano)
}

// keepingPause returns the request's filter for the links and forms that change its conditions or its order. Those that
// change the time range end the pause.
func (r *request) keepingPause() urlFilter {
	filter := r.filter
	if since, isPaused := r.URL.Query()[pausedParameter]; isPaused {
		filter.options = url.Values{pausedParameter: since}
	}
	return filter
}

// resumedURL returns the live list with the range that it had before the pause.
func resumedURL(r *request) string {
	since := r.URL.Query().Get(pausedParameter)
	if since == pausedByDefault {
		since = ""
	}
	return r.filter.url("/", table.SinceParameter, since, table.UntilParameter, "", sortParameter, "")
}
