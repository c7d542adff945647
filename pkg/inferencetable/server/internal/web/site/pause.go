/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"cmp"
	"net/url"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// PausedParameter pauses the list. Once the range is fixed, its value is the parameter since to go back to, or
// PausedByDefault if there was none.
const (
	PausedParameter = "_paused"
	PausedByDefault = "true"
)

// PausedURL returns the list with both ends of its range fixed, so that a reload, the charts and a download cover the
// same requests.
func PausedURL(r *Request) string {
	until := r.Now.Truncate(time.Millisecond).Add(time.Millisecond).Format(time.RFC3339Nano)
	return r.Filter.URL("/", table.SinceParameter, r.Filter.FixedSince(), table.UntilParameter, until,
		PausedParameter, cmp.Or(r.Filter.Period.since, PausedByDefault))
}

// FixedSince returns the start of the range as a URL parameter that does not move with the clock.
func (f Filter) FixedSince() string {
	if f.Since.IsZero() {
		return f.Period.since
	}
	return f.Since.Truncate(time.Millisecond).Format(time.RFC3339Nano)
}

// chosenRangeParameter has the range that the user chose, as SINCE/UNTIL, on a later page of a list that is not paused.
// The page itself has a fixed range, so that it continues the pages before it.
const chosenRangeParameter = "_range"

// LaterPageParameters returns the pair of URL parameters by which a later page of the list finds its way back.
func (f Filter) LaterPageParameters() []string {
	if f.paused != "" {
		return []string{PausedParameter, f.paused}
	}
	return []string{chosenRangeParameter, cmp.Or(f.chosenRange, f.Period.since+"/"+f.Period.until)}
}

// ForNewList returns the filter for the links and forms that change its conditions or its order. They keep a pause, but
// not a range that was fixed only for a later page. Those that change the time range end the pause.
func (f Filter) ForNewList() Filter {
	if f.paused != "" {
		f.Options = url.Values{PausedParameter: {f.paused}}
	} else if f.chosenRange != "" {
		f.Period.since, f.Period.until, _ = strings.Cut(f.chosenRange, "/")
	}
	return f
}

// LatestURL returns the live list with the start that it had before a pause or a later page.
func (f Filter) LatestURL() string {
	since := cmp.Or(f.paused, f.ForNewList().Period.since)
	if since == PausedByDefault {
		since = ""
	}
	return f.URL("/", table.SinceParameter, since, table.UntilParameter, "", SortParameter, "")
}
