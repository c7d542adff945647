/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package waiting stores the scores that are not attached to an exchange, and knows when each is due for a lookup.
//
// The set is in memory, and a file of JSON lines has a copy. A new score is appended to the file. A removal reaches the
// file only with the next rewrite, so a crash can bring back a score that was attached. It is then attached again, which
// changes no result.
package waiting

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// TwinDelay is how long a lookup waits for further exchanges with the same ID, such as a transformer's and its
	// predictor's.
	TwinDelay = 5 * time.Second
	// entryOverheadBytes estimates the memory of an entry beyond its strings.
	entryOverheadBytes = 400
	// One eviction removes 1/evictionDivisor of the set, because each eviction scans all entries.
	evictionDivisor = 16
	// Each sender may add up to 1/reserveDivisor of the set's size, even if another sender has filled the set.
	reserveDivisor = 16
)

// Entry is a waiting score, with the conditions on its exchange from [table.ScoreRequest]. It must not be modified.
type Entry struct {
	// ID is the same for all deliveries of the score.
	ID         table.Digest      `json:"id"`
	Score      table.Score       `json:"score"`
	Where      map[string]string `json:"where,omitempty"`
	Namespaces []string          `json:"namespaces,omitzero"`
	ReceivedAt time.Time         `json:"received_at"`
	EventTime  time.Time         `json:"event_time,omitzero"`
	// IsAwaited may be nil. It is true while the request that added the entry searches for the exchange. [Set.TakeNew]
	// and [Set.TakeDue] then skip the entry, so that it is not searched for and stored twice.
	IsAwaited *atomic.Bool `json:"-"`
}

func (e *Entry) isAwaited() bool {
	return e.IsAwaited != nil && e.IsAwaited.Load()
}

// entryState is a waiting score, with the progress of the search for its exchange.
type entryState struct {
	// IsAmbiguous means that several exchanges carry the score's ID. It stays set even if retention deletes all but one.
	IsAmbiguous bool `json:"ambiguous,omitempty"`
	*Entry

	bytes int64
	// isNew means that the score, or an exchange with its ID, has arrived since the last TakeNew.
	isNew bool
	// dueAt is when the score's exchange is searched for next. It is zero if nothing has arrived since the last search.
	dueAt time.Time
	// isSearched means that the whole table has been searched for the exchange.
	isSearched bool
}

func (e *entryState) touch(now time.Time) {
	e.isNew = true
	e.dueAt = now.Add(TwinDelay)
}

func (e *entryState) sender() string {
	return strings.Join(e.Namespaces, ",")
}

// share counts the bytes of one sender's waiting scores.
type share struct {
	bytes, unsearchedBytes int64
}

// Stats describes a set. The counters count since [Open].
type Stats struct {
	Unmatched, Ambiguous int
	// Unsearched counts the unmatched scores for whose exchanges the whole table has not been searched yet.
	Unsearched                 int
	Attached, Expired, Evicted uint64
}

// Options configures a [Set]. All fields are required.
type Options struct {
	Path   string
	Syncer fsync.Syncer
	// MaxBytes is a soft limit on the memory of the waiting scores. If the set is full and nothing can be evicted, a
	// sender with few scores in it may still add more, until the set holds twice MaxBytes. One call of [Set.Add] can
	// overshoot either limit.
	MaxBytes int64
	Logger   *zap.Logger
}

// Set holds the scores that wait for their exchange. It is safe for concurrent use, reads no clock, and starts no
// goroutines.
type Set struct {
	options Options

	// fileMu guards file, and is taken before mu.
	fileMu sync.Mutex
	file   logFile

	mu sync.Mutex
	// byID indexes the durable scores by the ID of the exchange that they name.
	byID map[string][]*entryState
	// bytes is the size of all scores, and shares the size for each sender. Both include the scores being written.
	bytes  int64
	shares map[string]share
	// next collects the entries for the next write. Concurrent calls of Add share its fsync.
	next  *batch
	stats Stats
}

type batch struct {
	entries []*entryState
	lines   []byte
	// isWritten and err are the result of writing the batch. Set.fileMu guards them.
	isWritten bool
	err       error
}

// Open reads the set from its file, which need not exist. All entries count as having arrived now.
func Open(options Options, now time.Time) (*Set, error) {
	s := &Set{options: options, byID: make(map[string][]*entryState), shares: make(map[string]share), next: new(batch)}
	s.file = logFile{path: options.Path, syncer: options.Syncer}
	err := s.file.read(func(line []byte) {
		e := &entryState{Entry: new(Entry), bytes: entryBytes(line)}
		if json.Unmarshal(line, e) != nil || e.Score.Exchange == "" {
			options.Logger.Warn("skipping a corrupt line", zap.String("file", options.Path))
			return
		}
		e.touch(now)
		e.isSearched = e.IsAmbiguous
		s.byID[e.Score.Exchange] = append(s.byID[e.Score.Exchange], e)
		s.account(e, e.bytes)
	})
	if err != nil {
		return nil, fmt.Errorf("read the waiting scores: %w", err)
	}
	return s, nil
}

func entryBytes(line []byte) int64 {
	return int64(len(line)) + entryOverheadBytes
}

// account adds a score's bytes, which are negative for a removal, to the totals of the set and the sender. It needs mu.
func (s *Set) account(e *entryState, bytes int64) {
	s.bytes += bytes
	share := s.shares[e.sender()]
	share.bytes += bytes
	if !e.isSearched {
		share.unsearchedBytes += bytes
	}
	s.shares[e.sender()] = share
}

// Add stores one or more entries of one sender, and returns once they are durable. If the set is full, it evicts the
// oldest entries of the largest sender, but only those whose exchanges have been searched for. If nothing can be
// evicted, the error matches [table.ErrBusy], unless [Options.MaxBytes] lets this sender exceed the limit.
func (s *Set) Add(entries []*Entry) error {
	var added batch
	for _, entry := range entries {
		e := &entryState{Entry: entry}
		line, err := json.Marshal(e)
		if err != nil {
			return table.Invalidf("invalid score: %v", err)
		}
		e.bytes = entryBytes(line)
		e.touch(entry.ReceivedAt)
		added.entries = append(added.entries, e)
		added.lines = append(append(added.lines, line...), '\n')
	}
	b, err := s.enqueue(added)
	if err != nil {
		return err
	}

	s.fileMu.Lock()
	defer s.fileMu.Unlock()
	if !b.isWritten {
		s.writeNext()
	}
	return b.err
}

func (s *Set) enqueue(added batch) (*batch, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.makeRoom(added.entries[0].sender()) {
		return nil, fmt.Errorf("too many scores wait for the search for their exchanges: %w", table.ErrBusy)
	}
	for _, e := range added.entries {
		s.account(e, e.bytes)
	}
	s.next.entries = append(s.next.entries, added.entries...)
	s.next.lines = append(s.next.lines, added.lines...)
	return s.next, nil
}

func (s *Set) writeNext() {
	s.mu.Lock()
	b := s.next
	s.next = new(batch)
	s.mu.Unlock()

	b.isWritten = true
	b.err = s.file.append(b.lines)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range b.entries {
		if b.err == nil {
			s.byID[e.Score.Exchange] = append(s.byID[e.Score.Exchange], e)
		} else {
			s.account(e, -e.bytes)
		}
	}
}

// makeRoom evicts scores while the set is full, and reports whether a sender may add more. It needs mu.
func (s *Set) makeRoom(sender string) bool {
	for s.bytes >= s.options.MaxBytes {
		if !s.evict() {
			hasReserve := s.shares[sender].unsearchedBytes < s.options.MaxBytes/reserveDivisor
			return hasReserve && s.bytes < 2*s.options.MaxBytes
		}
	}
	return true
}

// evict removes the largest sender's oldest scores whose lookup has failed, and reports success. It needs mu.
func (s *Set) evict() bool {
	var largest string
	for sender, share := range s.shares {
		if share.bytes > s.shares[largest].bytes {
			largest = sender
		}
	}
	// Return early if nothing can be evicted. Scanning all scores would block each new exchange, which needs mu in
	// Notify.
	if share := s.shares[largest]; share.unsearchedBytes == share.bytes {
		return false
	}
	candidates := slices.DeleteFunc(slices.Collect(s.entries), func(e *entryState) bool {
		return !e.isSearched || e.sender() != largest
	})
	slices.SortFunc(candidates, func(a, b *entryState) int { return a.ReceivedAt.Compare(b.ReceivedAt) })

	isEvicted := make(map[*entryState]bool)
	for freed := int64(0); len(candidates) > 0 && freed <= s.options.MaxBytes/evictionDivisor; {
		isEvicted[candidates[0]] = true
		freed += candidates[0].bytes
		candidates = candidates[1:]
	}
	s.stats.Evicted += s.remove(func(e *entryState) bool { return isEvicted[e] })
	return len(isEvicted) > 0
}

func (s *Set) entries(yield func(*entryState) bool) {
	for entries := range maps.Values(s.byID) {
		for _, e := range entries {
			if !yield(e) {
				return
			}
		}
	}
}

// remove deletes and counts the scores for which isRemoved is true. It needs mu.
func (s *Set) remove(isRemoved func(*entryState) bool) (count uint64) {
	for id, entries := range s.byID {
		s.byID[id] = slices.DeleteFunc(entries, func(e *entryState) bool {
			if !isRemoved(e) {
				return false
			}
			count++
			s.account(e, -e.bytes)
			return true
		})
		if len(s.byID[id]) == 0 {
			delete(s.byID, id)
		}
	}
	return count
}

// Notify reports that an exchange with these IDs has arrived, which makes the scores that name them due for a lookup.
func (s *Set) Notify(ids []string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		for _, e := range s.byID[id] {
			if !e.IsAmbiguous {
				e.touch(now)
			}
		}
	}
}

// All returns the entries in no particular order.
func (s *Set) All() []*Entry {
	return s.take(func(*entryState) bool { return true })
}

// TakeNew returns the unambiguous scores that were added, or whose ID matched a new exchange, since the last call.
func (s *Set) TakeNew() []*Entry {
	return s.take(func(e *entryState) bool {
		if e.isAwaited() {
			return false
		}
		wasNew := e.isNew
		e.isNew = false
		return wasNew && !e.IsAmbiguous
	})
}

// TakeDue returns the entries that arrived, or whose exchange arrived, at least [TwinDelay] ago. With includeIdle, it
// also returns the entries that it has returned before.
func (s *Set) TakeDue(now time.Time, includeIdle bool) []*Entry {
	return s.take(func(e *entryState) bool {
		skipsAsIdle := e.dueAt.IsZero() && !includeIdle
		if e.dueAt.After(now) || skipsAsIdle || e.isAwaited() {
			return false
		}
		e.dueAt = time.Time{}
		return !e.IsAmbiguous
	})
}

func (s *Set) take(isTaken func(*entryState) bool) []*Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	var taken []*Entry
	for e := range s.entries {
		if isTaken(e) {
			taken = append(taken, e.Entry)
		}
	}
	return taken
}

// Record stores the results of a search for the scores' exchanges, and removes the scores that were attached. Pass
// [table.ScoreWaiting] for a score only after searching the whole table for its exchange.
func (s *Set) Record(states map[*Entry]table.ScoreState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Attached += s.remove(func(e *entryState) bool {
		state, isKnown := states[e.Entry]
		if isKnown {
			s.account(e, -e.bytes)
			e.isSearched = true
			s.account(e, e.bytes)
		}
		e.IsAmbiguous = e.IsAmbiguous || state == table.ScoreAmbiguous
		return state == table.ScoreAttached
	})
}

// Expire removes the entries that were received before a time.
func (s *Set) Expire(before time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Expired += s.remove(func(e *entryState) bool { return e.ReceivedAt.Before(before) })
}

// ExpireExplanations removes the explanations of the entries that were received before a time. They stay in the file
// until [Set.Compact].
func (s *Set) ExpireExplanations(before time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.entries {
		if e.ReceivedAt.Before(before) && e.Score.Explanation != "" {
			// Change a copy, because a lookup may be reading the entry.
			e.Entry = new(*e.Entry)
			e.Score.Explanation = ""
		}
	}
}

// Erase removes and counts the matching entries. If the error is nil, the file contains no removed entry any more.
// isErased must not call the set.
func (s *Set) Erase(isErased func(*Entry) bool) (int, error) {
	s.fileMu.Lock()
	defer s.fileMu.Unlock()
	s.mu.Lock()
	count := s.remove(func(e *entryState) bool { return isErased(e.Entry) })
	var kept []entryState
	for e := range s.entries {
		kept = append(kept, entryState{Entry: e.Entry, IsAmbiguous: e.IsAmbiguous})
	}
	s.mu.Unlock()
	return int(count), s.file.rewrite(kept)
}

// Compact rewrites the file without the removed entries.
func (s *Set) Compact() error {
	_, err := s.Erase(func(*Entry) bool { return false })
	return err
}

// IsBloated reports whether the removed entries take much of the file.
func (s *Set) IsBloated() bool {
	s.fileMu.Lock()
	defer s.fileMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file.size > s.bytes+s.options.MaxBytes/evictionDivisor
}

// Stats returns the current statistics.
func (s *Set) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.stats
	for e := range s.entries {
		if e.IsAmbiguous {
			stats.Ambiguous++
		} else {
			stats.Unmatched++
		}
		if !e.isSearched {
			stats.Unsearched++
		}
	}
	return stats
}
