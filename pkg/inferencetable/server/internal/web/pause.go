/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"net/url"
	"strings"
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

// chosenRangeParameter has the range that the user chose, as SINCE/UNTIL, on a later page of a list that is not paused.
// The page itself has a fixed range, so that it continues the pages before it.
const chosenRangeParameter = "_range"

// laterPageParameters returns the pair of URL parameters by which a later page of the list finds its way back.
func (f urlFilter) laterPageParameters() []string {
	if f.paused != "" {
		return []string{pausedParameter, f.paused}
	}
	return []string{chosenRangeParameter, cmp.Or(f.chosenRange, f.period.since+"/"+f.period.until)}
}

// forNewList returns the filter for the links and forms that change its conditions or its order. They keep a pause, but
// not a range that was fixed only for a later page. Those that change the time range end the pause.
func (f urlFilter) forNewList() urlFilter {
	if f.paused != "" {
		f.options = url.Values{pausedParameter: {f.paused}}
	} else if f.chosenRange != "" {
		f.period.since, f.period.until, _ = strings.Cut(f.chosenRange, "/")
	}
	return f
}

// latestURL returns the live list with the start that it had before a pause or a later page.
func (f urlFilter) latestURL() string {
	since := cmp.Or(f.paused, f.forNewList().period.since)
	if since == pausedByDefault {
		since = ""
	}
	return f.url("/", table.SinceParameter, since, table.UntilParameter, "", sortParameter, "")
}
