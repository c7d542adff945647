/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package readlog keeps the audit log: lines of JSON for each response that has the text of a row, for each search
// of text, and for each erasure. [Log.Wrap] gives each request a record, and [Table] adds to it what the handler reads.
package readlog

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxRemembered bounds the rows that are known not to be new. It exceeds the rows of a download.
const maxRemembered = 1 << 14

var seed = maphash.MakeSeed()

// Log writes the lines. It does not use the server's logger, which drops lines under load.
type Log struct {
	logger *slog.Logger
	// shown has a hash of each view and row that a list has shown, and of each view and path that has searched text.
	// The log decides by this memory whether a poll is news, because any client can claim to poll.
	shown *lru.Cache[[2]uint64, struct{}]
}

// New returns a log that writes to out.
func New(out io.Writer) *Log {
	shown, _ := lru.New[[2]uint64, struct{}](maxRemembered) // The size is valid.
	return &Log{logger: slog.New(slog.NewJSONHandler(out, nil)), shown: shown}
}

// Wrap records the requests to next. The reader is the peer, unless that is in proxy and userHeader is set. Then that
// header names the reader, and a request without it is refused: a client can make its proxy drop any header, by listing
// it in Connection.
func (l *Log) Wrap(next http.Handler, proxy netip.Prefix, userHeader string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, _ := netip.ParseAddrPort(r.RemoteAddr)
		rec := &record{log: l, reader: peer.Addr().Unmap().String(), isHead: r.Method == http.MethodHead}
		if userHeader != "" && proxy.Contains(peer.Addr().Unmap()) {
			// Keep all values, because a proxy may add its own to the client's.
			rec.reader = strings.Join(r.Header.Values(userHeader), ", ")
			if strings.Trim(rec.reader, ", \t") == "" {
				const message = "the header %s is missing or empty: the proxy must pass the user's name in it, for the audit log"
				http.Error(w, fmt.Sprintf(message, userHeader), http.StatusForbidden)
				return
			}
		}
		r = r.WithContext(context.WithValue(r.Context(), recordKey{}, rec))
		defer update(r.Context(), (*record).finish)
		next.ServeHTTP(w, r)
	})
}

// remember notes that something was shown in a view, and reports whether that is news.
func (l *Log) remember(view, shown uint64) (isNews bool) {
	key := [2]uint64{view, shown}
	isNews = !l.shown.Contains(key)
	l.shown.Add(key, struct{}{})
	return isNews
}

type recordKey struct{}

// update changes the record of a request, if it has one.
func update(ctx context.Context, change func(*record)) {
	if rec, exists := ctx.Value(recordKey{}).(*record); exists {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		change(rec)
	}
}

// Describe notes the route and the filter of a request, and whether it claims to be a page's poll.
func Describe(r *http.Request, filter table.Filter, isPoll bool) {
	update(r.Context(), func(rec *record) {
		rec.route, rec.path, rec.filter, rec.isPoll = r.Pattern, r.URL.Path, filter, isPoll
	})
}

// Reject notes that the filter of a request has not passed its checks. Its lines then have no field names, because an
// unknown name is a word that the reader has typed. If the cause is an invalid filter, the request always gets a line.
func Reject(ctx context.Context, cause error) {
	update(ctx, func(rec *record) {
		rec.hidesFields, rec.isInvalid = true, errors.Is(cause, table.ErrInvalid)
	})
}

// CheckEmptySearch calls [Reject] if a search of text has read no row, and names an unknown field. A client can
// turn off the server's check of the fields, and reject the search itself after it has the result.
func CheckEmptySearch(ctx context.Context, check func(table.Filter) error) {
	var filter table.Filter
	update(ctx, func(rec *record) {
		if !rec.hidesFields && !rec.hasLine && len(rec.batch.isNamed) == 0 {
			filter = rec.filter
		}
	})
	if !filter.ReadsTexts() {
		return
	}
	if err := check(filter); err != nil {
		Reject(ctx, err)
	}
}

// Add records that the response has the text of a row.
func Add(ctx context.Context, x *table.Exchange) {
	update(ctx, func(rec *record) {
		if rec.timer == nil {
			rec.timer = time.AfterFunc(maxDelay, func() { update(ctx, (*record).flush) })
		}
		rec.add(x)
	})
}

// AddList records the rows of a list. A poll gets no line if the reader has been shown them all.
func AddList(ctx context.Context, rows []table.Conversation) {
	isNews := false
	update(ctx, func(rec *record) {
		if rec.isHead { // It shows no row, so the rows are still news to a later poll.
			return
		}
		isNews = !rec.isPoll
		view := rec.hashView()
		for _, row := range rows {
			isNews = rec.log.remember(view, hashRow(row.Latest)) || isNews
		}
	})
	if isNews {
		for _, row := range rows {
			Add(ctx, row.Latest)
		}
	}
}

// Skip returns a context whose reads are not recorded. It is for rows that the response does not show.
func Skip(ctx context.Context) context.Context {
	return context.WithValue(ctx, recordKey{}, nil)
}

// Hold keeps back the lines of a response that is assembled before it is sent. The caller then says whether it is sent,
// and its rows are recorded only if so.
func Hold(ctx context.Context) (release func(isSent bool)) {
	update(ctx, func(rec *record) { rec.isHeld = true })
	return func(isSent bool) {
		update(ctx, func(rec *record) {
			if rec.isHeld = false; !isSent {
				rec.batch = batch{}
			}
			rec.flush()
		})
	}
}

// Erased writes the line for an erasure, or for a step of one, that has deleted a number of rows. If it has deleted
// none, its filter may have an unknown field, so the line has field names only if check accepts the filter.
func Erased(ctx context.Context, rows int, check func(table.Filter) error) {
	var filter table.Filter
	update(ctx, func(rec *record) { filter = rec.filter })
	if rows == 0 {
		if err := check(filter); err != nil {
			Reject(ctx, err)
		}
	}
	update(ctx, func(rec *record) { rec.write("erase", rows, nil) })
}
