/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package readlog

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// MaxNamedRows is the number of rows that a response, or a minute of a stream, names. It only counts further rows.
	MaxNamedRows = 10_000
	// maxLineRows bounds the rows that a line names, and maxIDBytes each of their IDs.
	maxLineRows, maxIDBytes = 100, 256
	// maxDelay is how long a read can stay unrecorded while its response goes on, as a tail does for days.
	maxDelay = time.Minute
)

// record collects the reads of one request.
type record struct {
	log    *Log
	reader string
	// isHead means that the response has no body, and so no row. Its status can still confirm a searched word.
	isHead bool

	mu          sync.Mutex
	route, path string
	// filter is never logged: only the names of its fields are.
	filter                  table.Filter
	isPoll, isHeld, hasLine bool
	batch                   batch
	timer                   *time.Timer
	// hidesFields and isInvalid are set by [Reject].
	hidesFields, isInvalid bool
}

// batch has the reads since the last flush.
type batch struct {
	// isNamed has the hashes of the named rows, because a page can read one twice. unwritten are those without a line.
	isNamed   map[uint64]bool
	unwritten []namedRow
	// unnamed counts the rows beyond MaxNamedRows, whose times range from oldest to newest.
	unnamed        int
	oldest, newest table.Timestamp
}

type namedRow struct {
	id, conversationID string
}

func (r *record) add(x *table.Exchange) {
	b := &r.batch
	if r.isHead {
		return
	}
	var hash uint64
	if b.unnamed == 0 { // Do not hash the rest of a long stream, which repeats no row.
		if hash = hashRow(x); b.isNamed[hash] {
			return
		}
	}
	if len(b.isNamed) == MaxNamedRows {
		b.unnamed++
		b.oldest, b.newest = min(cmp.Or(b.oldest, x.Time), x.Time), max(b.newest, x.Time)
		return
	}
	if b.isNamed == nil {
		b.isNamed = make(map[uint64]bool)
	}
	b.isNamed[hash] = true
	b.unwritten = append(b.unwritten, namedRow{id: copyID(x.CorrelationID), conversationID: copyID(x.ConversationID)})
	if len(b.unwritten) == maxLineRows && !r.isHeld {
		r.writeNamed()
	}
}

// copyID copies an ID, so that the record does not keep the memory of its row alive.
func copyID(id string) string {
	return strings.Clone(strutil.Truncate(id, maxIDBytes))
}

// hashRow identifies what a row shows. A row is new again once its response has arrived.
func hashRow(x *table.Exchange) uint64 {
	type version struct {
		key         table.Key
		hasResponse bool
	}
	return maphash.Comparable(seed, version{x.Key(), x.Failed != nil})
}

// hashView identifies the reader and the filter, because other words show other parts of a row. The time range is left
// out, because it moves.
func (r *record) hashView() uint64 {
	filter := r.filter
	filter.Since, filter.Until = time.Time{}, time.Time{}
	return maphash.Comparable(seed, [2]string{r.reader, filter.Values().Encode()})
}

// finish writes the last lines. A search of text gets one even without rows, because a count confirms a guessed phrase.
func (r *record) finish() {
	r.isHeld = false
	r.flush()
	if !r.filter.ReadsTexts() && !r.isInvalid {
		return
	}
	isNews := r.log.remember(r.hashView(), maphash.String(seed, r.path)) || !r.isPoll
	if isNews && !r.hasLine {
		r.write("read", 0, nil)
	}
}

// flush writes the lines for the batch, and starts a new one.
func (r *record) flush() {
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
	if r.isHeld {
		return
	}
	r.writeNamed()
	if b := r.batch; b.unnamed > 0 {
		r.write("read", b.unnamed, nil, "oldest", b.oldest.Time().UTC(), "newest", b.newest.Time().UTC())
	}
	r.batch = batch{}
}

func (r *record) writeNamed() {
	for rows := range slices.Chunk(r.batch.unwritten, maxLineRows) {
		r.write("read", len(rows), rows)
	}
	r.batch.unwritten = r.batch.unwritten[:0]
}

// fieldNames returns the sorted names of the filter's fields. It is never nil, so that a line has a list.
func (r *record) fieldNames() []string {
	fields := []string{}
	if r.hidesFields {
		return fields
	}
	for _, condition := range r.filter.AllConditions() {
		fields = append(fields, condition.Field)
	}
	rest := table.Filter{Text: r.filter.Text, Search: r.filter.Search, Since: r.filter.Since, Until: r.filter.Until}
	for name := range rest.Values() {
		fields = append(fields, name)
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

func (r *record) write(message string, rows int, named []namedRow, more ...any) {
	ids, conversationIDs := make([]string, len(named)), make([]string, len(named))
	for i, row := range named {
		ids[i], conversationIDs[i] = row.id, row.conversationID
	}
	line := []any{
		"reader", r.reader, "route", r.route, "fields", r.fieldNames(),
		"rows", rows, "ids", ids, "conversations", conversationIDs,
	}
	r.log.logger.Info(message, append(line, more...)...)
	r.hasLine = true
}
