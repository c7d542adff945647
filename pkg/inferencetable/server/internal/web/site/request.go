/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Viewer is the user of a page.
type Viewer struct {
	// Querier reads only the exchanges that the user may see.
	Querier table.Querier
	// Account is charged for the memory of the user's pages.
	Account string
	// Groups are the user's groups, and Teams the teams that those grant. The operator has neither.
	Groups, Teams []string
}

// Request is an authorized HTTP request.
type Request struct {
	*http.Request
	Viewer
	// Filter is the page's time range and conditions. A page that ignores them still passes them on in its links.
	Filter Filter
	// Now is the current time in the user's time zone.
	Now time.Time
}

// timeZoneCookie stores the IANA name of the browser's time zone. app.js sets it.
const timeZoneCookie = "sidenote-time-zone"

// userTimeZone is UTC unless the browser has named another.
func userTimeZone(r *http.Request) *time.Location {
	cookie, err := r.Cookie(timeZoneCookie)
	if err != nil {
		return time.UTC
	}
	zone, err := time.LoadLocation(cookie.Value)
	if err != nil || zone == time.Local {
		return time.UTC
	}
	return zone
}

// KeyParameter returns the exchange key in a URL parameter, or nil if there is none.
func (r *Request) KeyParameter(name string) (*table.Key, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return nil, nil
	}
	key, err := table.ParseKey(text)
	if err != nil {
		return nil, fmt.Errorf("parameter %s: %w", name, err)
	}
	return &key, nil
}

// Exchange reads the exchange whose key is in the path.
func (r *Request) Exchange() (*table.Exchange, error) {
	return r.SelectExchange(table.Query{})
}

// SelectExchange reads the exchange whose key is in the URL path, using the projection and other options of query.
func (r *Request) SelectExchange(query table.Query) (*table.Exchange, error) {
	key, err := table.ParseKey(r.PathValue("key"))
	if err != nil {
		return nil, fmt.Errorf("request %w", table.ErrNotFound)
	}
	query.Filter = key.Filter()
	return table.First(r.Context(), r.Querier, query)
}

// WithHistory returns the exchange as replay would send it, with any server-side history inlined.
func (r *Request) WithHistory(x *table.Exchange) (*table.Exchange, error) {
	return history.NewResolver(r.Context(), r.Querier).Resolve(r.Context(), x)
}

// SelectListed yields the exchanges that the request list shows. Turns that match only in resent history are skipped.
func SelectListed(ctx context.Context, querier table.Querier, query table.Query) iter.Seq2[*table.Exchange, error] {
	return table.Exchanges(querier.Search(ctx, table.SearchQuery{Query: query}))
}
