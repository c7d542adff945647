/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package replaycache keeps the results of recent replays in memory, for the web UI.
//
// All replays, including running ones, share one byte budget. If it is exceeded, results are evicted from a replay that
// has more than half of it, or else from the oldest. Users open a replay to see what changed, so the results that
// differ least from the recorded answer are evicted first. A finished replay that has no results left is dropped next.
package replaycache

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// entryBytes is the estimated fixed memory of one result or replay, including spare slice capacity.
const entryBytes = 512

var (
	// ErrDropped means that a replay or a result is not in the cache.
	ErrDropped = fmt.Errorf("replay %w", table.ErrNotFound)

	errCleared = fmt.Errorf("%w: the table server keeps only recent results, in memory, "+
		"and drops them at a restart or an erasure. Run the replay again", ErrDropped)
	errEvicted = fmt.Errorf("%w: newer replays needed the memory of its results. "+
		"Run it again, and download the results to keep them", ErrDropped)
	errErased = fmt.Errorf("requests were erased during the replay, so its results were discarded: %w",
		table.ErrConflict)
)

// Cache holds replays. It is safe for concurrent use.
type Cache struct {
	maxBytes int
	prepare  func(*table.Exchange)

	// mu also guards the fields of each Replay.
	mu sync.Mutex
	// replays is in the order of their starts.
	replays   []*Replay
	usedBytes int
	// generation begins the name of each replay since the last Clear, which tells why a missing replay is gone.
	generation string
}

// Replay is a replay in a [Cache]. It does not keep its results alive: the cache can drop them at any time.
type Replay struct {
	// Name identifies the replay in URLs. It is random, so that an old link cannot open another replay after a restart.
	Name string

	cache *Cache
	// results is sorted worst first. Eviction removes results only from the end.
	results     []result
	resultBytes int
	report      []byte
	isFinished  bool
	isErased    bool
	targetURL   string
}

// result is one replayed exchange. It is stored as CBOR, so that its size is exact and it retains no larger buffer.
type result struct {
	key     table.Key
	route   string
	rank    replay.Rank
	encoded []byte
	// isRecovered sets the result apart from the others of its outcome.
	isRecovered bool
}

func (r result) sizeBytes() int {
	return entryBytes + len(r.key.CorrelationID) + len(r.rank.Outcome) + cap(r.encoded)
}

// compareResults puts the worst first, and equal ones in the order of their requests.
func compareResults(a, b result) int {
	return cmp.Or(replay.CompareRanks(a.rank, b.rank), a.key.Compare(b.key))
}

// New returns a cache of at most maxBytes. prepare redacts each result before it is kept.
func New(maxBytes int, prepare func(*table.Exchange)) *Cache {
	return &Cache{maxBytes: maxBytes, prepare: prepare, generation: randomName()}
}

func randomName() string {
	const length = 10

	return strings.ToLower(rand.Text()[:length])
}

// SaveReplay implements api.ReplaySaver. Results that do not fit in memory are dropped without an error, so the report
// may count more requests than there are results.
func (c *Cache) SaveReplay(
	_ context.Context, results iter.Seq2[*table.Exchange, error], report func() []byte,
) (string, error) {
	running := c.start()
	defer c.dropUnfinished(running)

	for x, err := range results {
		if err != nil {
			return "", err
		}
		route := replay.RouteID(x) // Redaction can remove the path.
		c.prepare(x)
		x.Sanitize() // prepare derives columns, and CBOR refuses to decode a string that is not UTF-8.
		encoded, err := cbor.Marshal(x)
		if err != nil {
			return "", fmt.Errorf("encode a replay result: %w", err)
		}
		added := result{key: x.Key(), route: route, rank: replay.StoredRank(x), encoded: encoded}
		added.isRecovered = x.ChangeKind == replay.KindRecovered
		if err := c.add(running, added); err != nil {
			return "", err
		}
	}
	if err := c.finish(running, report()); err != nil {
		return "", err
	}
	return running.Name, nil
}

func (c *Cache) start() *Replay {
	c.mu.Lock()
	defer c.mu.Unlock()
	running := &Replay{Name: c.generation + randomName(), cache: c}
	c.replays = append(c.replays, running)
	return running
}

func (c *Cache) add(running *Replay, added result) error {
	// Clone the strings, because Sanitize may have sliced them from longer strings that would stay in memory.
	added.key.CorrelationID = strings.Clone(added.key.CorrelationID)
	added.rank.Outcome = strings.Clone(added.rank.Outcome)

	c.mu.Lock()
	defer c.mu.Unlock()
	if running.isErased {
		return errErased
	}
	if added.sizeBytes() > c.maxBytes {
		return nil // It would displace all others, and then itself.
	}
	position, _ := slices.BinarySearchFunc(running.results, added, compareResults)
	running.results = slices.Insert(running.results, position, added)
	c.charge(running, added.sizeBytes())
	c.evict()
	return nil
}

func (c *Cache) finish(running *Replay, report []byte) error {
	var decoded replay.Report
	_ = json.Unmarshal(report, &decoded) // The pages that show a malformed report say so.

	c.mu.Lock()
	defer c.mu.Unlock()
	if running.isErased {
		return errErased
	}
	if entryBytes+len(report) > c.maxBytes {
		return table.Invalidf("the report of the replay has %d bytes, which do not fit in memory", len(report))
	}
	for i, kept := range running.results {
		_, isConstant := slices.BinarySearch(decoded.ConstantRoutes, kept.route)
		if isConstant && kept.rank.Outcome == replay.OutcomeSame {
			running.results[i].rank.Outcome = replay.OutcomeNew
			c.charge(running, running.results[i].sizeBytes()-kept.sizeBytes())
		}
	}
	slices.SortStableFunc(running.results, compareResults)
	running.report = report
	running.isFinished = true
	c.usedBytes += entryBytes + len(report)
	c.evict()
	return nil
}

func (c *Cache) dropUnfinished(r *Replay) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !r.isFinished && !r.isErased {
		c.drop(r)
	}
}

// charge counts bytes of a replay's results. The caller must hold c.mu.
func (c *Cache) charge(r *Replay, bytes int) {
	r.resultBytes += bytes
	c.usedBytes += bytes
}

// evict drops results until the cache fits maxBytes. The caller must hold c.mu.
func (c *Cache) evict() {
	hasBytes := func(r *Replay) bool { return len(r.results) > 0 || r.isFinished }
	// Without this limit, one replay of large requests would displace all others.
	exceedsHalf := func(r *Replay) bool {
		return len(r.results) > 0 && r.resultBytes-r.results[len(r.results)-1].sizeBytes() > c.maxBytes/2
	}
	for c.usedBytes > c.maxBytes {
		index := slices.IndexFunc(c.replays, exceedsHalf)
		if index < 0 {
			index = slices.IndexFunc(c.replays, hasBytes)
		}
		if victim := c.replays[index]; len(victim.results) > 0 {
			c.truncate(victim, len(victim.results)-1)
		} else {
			c.drop(victim)
		}
	}
}

// truncate keeps the first results of a replay. The caller must hold c.mu.
func (c *Cache) truncate(r *Replay, length int) {
	for _, dropped := range r.results[length:] {
		c.charge(r, -dropped.sizeBytes())
	}
	r.results = slices.Delete(r.results, length, len(r.results))
	if length <= cap(r.results)/4 {
		r.results = append([]result(nil), r.results...) // entryBytes covers no more spare capacity.
	}
}

// drop removes a replay. The caller must hold c.mu.
func (c *Cache) drop(r *Replay) {
	c.truncate(r, 0)
	if r.isFinished {
		c.usedBytes -= entryBytes + len(r.report)
	}
	c.replays = slices.DeleteFunc(c.replays, func(other *Replay) bool { return other == r })
}

// Clear drops all replays, and fails the running ones. Call it when an erasure has ended: each replay that has started
// before may have read an erased exchange.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.replays {
		r.results = nil
		r.isErased = true
	}
	c.replays = nil
	c.usedBytes = 0
	c.generation = randomName()
}

// List returns the finished replays, the latest first.
func (c *Cache) List() []*Replay {
	c.mu.Lock()
	defer c.mu.Unlock()
	var finished []*Replay
	for _, r := range slices.Backward(c.replays) {
		if r.isFinished {
			finished = append(finished, r)
		}
	}
	return finished
}

// Get returns a finished replay, or [ErrDropped].
func (c *Cache) Get(name string) (*Replay, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.replays {
		if r.Name == name && r.isFinished {
			return r, nil
		}
	}
	return nil, c.explainDropped(name)
}

// explainDropped returns why a replay or one of its results is gone. The caller must hold c.mu.
func (c *Cache) explainDropped(name string) error {
	if strings.HasPrefix(name, c.generation) {
		return errEvicted
	}
	return errCleared
}

// Report returns the report as it was saved. The caller must not modify it.
func (r *Replay) Report() []byte {
	return r.report // It never changes once the replay is finished.
}

// SetTargetURL notes where the web UI sent the requests. It is no part of the report, because a path can contain a key.
func (r *Replay) SetTargetURL(url string) {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.targetURL = url
}

// TargetURL returns the value of [Replay.SetTargetURL], or "".
func (r *Replay) TargetURL() string {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	return r.targetURL
}

// Entry identifies a result of a [Replay].
type Entry struct {
	Key      table.Key
	position int
}

// Entries returns the results with the given outcome, or all results if outcome is empty. The worst is first.
// [replay.KindRecovered] counts as an outcome of its own.
func (r *Replay) Entries(outcome string) []Entry {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	var entries []Entry
	for position, kept := range r.results {
		own := kept.rank.Outcome
		if kept.isRecovered {
			own = replay.KindRecovered
		}
		if outcome == "" || outcome == own {
			entries = append(entries, Entry{Key: kept.key, position: position})
		}
	}
	return entries
}

// Read returns a copy of a result, or [ErrDropped] if it was dropped since the call of [Replay.Entries].
func (r *Replay) Read(entry Entry) (*table.Exchange, error) {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	if entry.position >= len(r.results) {
		return nil, r.cache.explainDropped(r.Name)
	}
	x := new(table.Exchange)
	if err := cbor.Unmarshal(r.results[entry.position].encoded, x); err != nil {
		return nil, fmt.Errorf("decode a replay result: %w", err)
	}
	x.Outcome = r.results[entry.position].rank.Outcome // The report can have revised it.
	return x, nil
}
