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
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxListed bounds the IDs and the field names of a line, and maxTextBytes each text in it.
	maxListed, maxTextBytes = 100, 256
	// maxRemembered bounds the rows that are known not to be new. It exceeds the rows of a download.
	maxRemembered = 1 << 14
	// maxDelay is how long a read can stay unrecorded while its response goes on, as a tail does for days.
	maxDelay = time.Minute
)

var seed = maphash.MakeSeed()

// Log writes the lines. It does not use the server's logger, which drops lines under load.
type Log struct {
	logger *slog.Logger
	// shown has a hash of each reader, view and item that a live page has shown.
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
			defer rec.flush()
			r = r.WithContext(context.WithValue(r.Context(), recordKey{}, rec))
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
	filter         table.Filter
	isLive, isPoll bool
	timer          *time.Timer
	reads
}

// reads is what the next line will say.
type reads struct {
	rows, groups int
	ids          []string
	isErasure    bool
	// items has the hashes of the rows and groups, because a page can read one several times.
	items map[uint64]bool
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

// MarkLive says that the page refreshes itself. A poll gets no line if the log has one for all that it shows. The log
// decides that by its own memory, because any client can claim to poll.
func MarkLive(ctx context.Context, isPoll bool) {
	update(ctx, func(rec *record) { rec.isLive, rec.isPoll = true, isPoll })
}

// rowVersion identifies what a row shows. A row is new again once its response has arrived.
type rowVersion struct {
	key         table.Key
	hasResponse bool
}

// Add records that the response has a row.
func Add(ctx context.Context, x *table.Exchange) {
	update(ctx, func(rec *record) {
		// Do not hash the rest of a long stream, which repeats no row.
		if len(rec.items) == maxRemembered || rec.remember(maphash.Comparable(seed, rowVersion{x.Key(), x.Failed != nil})) {
			if rec.rows++; len(rec.ids) < maxListed {
				rec.ids = append(rec.ids, clean(x.CorrelationID))
			}
		}
	})
}

// Reset forgets the reads so far. It is for a handler that knows which rows it shows, and passes them to [Add].
func Reset(ctx context.Context) {
	update(ctx, func(rec *record) { rec.reads = reads{} })
}

// Skip returns a context whose reads are not recorded. It is for rows that the response does not show.
func Skip(ctx context.Context) context.Context {
	return context.WithValue(ctx, recordKey{}, nil)
}

// remember reports whether an item is new to the next line.
func (r *record) remember(item uint64) (isNew bool) {
	if r.items == nil {
		r.items = make(map[uint64]bool)
	}
	if r.timer == nil {
		r.timer = time.AfterFunc(maxDelay, r.flush)
	}
	if isNew = !r.items[item]; len(r.items) < maxRemembered {
		r.items[item] = true
	}
	return isNew
}

// flush writes the line for the reads since the previous one.
func (r *record) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
	}
	if r.isErasure {
		r.write("erase")
	} else if r.showsNews() {
		r.write("read")
	}
	r.reads, r.timer = reads{}, nil
}

func (r *record) showsNews() bool {
	isNews := len(r.items) > 0 && !r.isPoll
	if r.isLive {
		// Other words show other parts of a row. The time range is left out, because it moves.
		filter := r.filter
		filter.Since, filter.Until = time.Time{}, time.Time{}
		view := maphash.Comparable(seed, [3]string{r.reader, r.route, filter.Values().Encode()})
		for item := range r.items {
			wasShown := r.log.shown.Contains([2]uint64{view, item})
			r.log.shown.Add([2]uint64{view, item}, struct{}{})
			isNews = isNews || !wasShown
		}
	}
	return isNews
}

func (r *record) write(message string) {
	names := make(map[string]bool)
	for _, condition := range r.filter.AllConditions() {
		names[clean(condition.Field)] = true
	}
	rest := table.Filter{Text: r.filter.Text, Search: r.filter.Search, Since: r.filter.Since, Until: r.filter.Until}
	for name := range rest.Values() {
		names[name] = true
	}
	fields := slices.Sorted(maps.Keys(names))
	r.log.logger.Info(message, "reader", clean(r.reader), "route", r.route,
		"fields", append([]string{}, fields[:min(len(fields), maxListed)]...),
		"rows", r.rows, "ids", append([]string{}, r.ids...), "groups", r.groups)
}

// clean returns a short copy of a client's text, without what some tools take for the end of a line.
func clean(text string) string {
	return strings.Clone(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, strutil.Truncate(text, maxTextBytes)))
}
