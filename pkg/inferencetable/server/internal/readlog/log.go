/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package readlog keeps the record of reads: a line of JSON for each response that has the text of a row, and for each
// erasure. [Log.Wrap] gives each request a record, and [Table] adds to it what the handler reads.
package readlog

import (
	"context"
	"hash/maphash"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxIDs bounds the IDs of a line, and maxIDBytes each of them.
	maxIDs, maxIDBytes = 100, 256
	// maxRemembered bounds the rows that are known not to be new. It exceeds the rows of a download.
	maxRemembered = 1 << 14
	// maxDelay is how long a read can stay unrecorded while its response goes on, as a tail does for days.
	maxDelay = time.Minute
)

var seed = maphash.MakeSeed()

// Log writes the lines. It does not use the server's logger, which drops lines under load.
type Log struct {
	logger *slog.Logger
	// shown has a hash of each view and row that a list has shown.
	shown *lru.Cache[[2]uint64, struct{}]
}

// New returns a log that writes to out.
func New(out io.Writer) *Log {
	shown, _ := lru.New[[2]uint64, struct{}](maxRemembered) // The size is valid.
	return &Log{logger: slog.New(slog.NewJSONHandler(out, nil)), shown: shown}
}

// Wrap records the requests to next. The reader is userHeader if the peer is in proxy, and otherwise the peer.
func (l *Log) Wrap(next http.Handler, proxy netip.Prefix, userHeader string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodHead { // Its response has no body.
			peer, _ := netip.ParseAddrPort(r.RemoteAddr)
			rec := &record{log: l, reader: peer.Addr().Unmap().String()}
			// Keep all values, because a proxy may add its own to the client's.
			if user := strings.Join(r.Header.Values(userHeader), ", "); user != "" && proxy.Contains(peer.Addr().Unmap()) {
				rec.reader = user
			}
			r = r.WithContext(context.WithValue(r.Context(), recordKey{}, rec))
			defer update(r.Context(), (*record).flush)
		}
		next.ServeHTTP(w, r)
	})
}

type recordKey struct{}

// record collects the reads of one request.
type record struct {
	log    *Log
	reader string

	mu    sync.Mutex
	route string
	// filter is never logged: only the names of its fields are.
	filter table.Filter
	// rows and ids are what the next line will say. isCounted has the rows' hashes, because a page can read one twice.
	rows      int
	ids       []string
	isCounted map[uint64]bool
	timer     *time.Timer
}

// update changes the record of a request, if it has one.
func update(ctx context.Context, change func(*record)) {
	if rec, exists := ctx.Value(recordKey{}).(*record); exists {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		change(rec)
	}
}

// Describe notes the route and the filter of a request.
func Describe(r *http.Request, filter table.Filter) {
	update(r.Context(), func(rec *record) { rec.route, rec.filter = r.Pattern, filter })
}

// Add records that the response has a row.
func Add(ctx context.Context, x *table.Exchange) {
	update(ctx, func(rec *record) {
		if rec.timer == nil {
			rec.isCounted = make(map[uint64]bool)
			rec.timer = time.AfterFunc(maxDelay, func() { update(ctx, (*record).flush) })
		}
		if len(rec.isCounted) < maxRemembered { // Do not hash the rest of a long stream, which repeats no row.
			hash := hashRow(x)
			if rec.isCounted[hash] {
				return
			}
			rec.isCounted[hash] = true
		}
		if rec.rows++; len(rec.ids) < maxIDs {
			rec.ids = append(rec.ids, strings.Clone(strutil.Truncate(x.CorrelationID, maxIDBytes)))
		}
	})
}

// hashRow identifies what a row shows. A row is new again once its response has arrived.
func hashRow(x *table.Exchange) uint64 {
	type version struct {
		key         table.Key
		hasResponse bool
	}
	return maphash.Comparable(seed, version{x.Key(), x.Failed != nil})
}

// AddList records the rows of a list. A poll gets no line if the reader has been shown them all. The log decides that
// by its own memory, because any client can claim to poll.
func AddList(ctx context.Context, rows []table.Conversation, isPoll bool) {
	isNews := !isPoll
	update(ctx, func(rec *record) {
		// Other words show other parts of a row. The time range is left out, because it moves.
		filter := rec.filter
		filter.Since, filter.Until = time.Time{}, time.Time{}
		view := maphash.Comparable(seed, [2]string{rec.reader, filter.Values().Encode()})
		for _, row := range rows {
			key := [2]uint64{view, hashRow(row.Latest)}
			isNews = isNews || !rec.log.shown.Contains(key)
			rec.log.shown.Add(key, struct{}{})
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

// Erased writes the line for an erasure, or for a step of one, that has deleted a number of rows.
func Erased(ctx context.Context, rows int) {
	update(ctx, func(rec *record) { rec.write("erase", rows, nil) })
}

// flush writes the line for the reads since the previous one.
func (r *record) flush() {
	if r.timer != nil {
		r.timer.Stop()
		r.write("read", r.rows, r.ids)
		r.rows, r.ids, r.timer = 0, nil, nil
	}
}

func (r *record) write(message string, rows int, ids []string) {
	fields := []string{}
	for _, condition := range r.filter.AllConditions() {
		fields = append(fields, condition.Field)
	}
	rest := table.Filter{Text: r.filter.Text, Search: r.filter.Search, Since: r.filter.Since, Until: r.filter.Until}
	for name := range rest.Values() {
		fields = append(fields, name)
	}
	slices.Sort(fields)
	r.log.logger.Info(message, "reader", r.reader, "route", r.route, "fields", slices.Compact(fields),
		"rows", rows, "ids", append([]string{}, ids...))
}
