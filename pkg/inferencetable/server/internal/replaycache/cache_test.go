/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replaycache_test

import (
	"errors"
	"io"
	"iter"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// A cache of threeResults holds three results of unit bytes, with their reports.
const (
	unit         = 100_000
	threeResults = 3*unit + unit/2
)

func newCache(maxBytes int) *replaycache.Cache {
	return replaycache.New(maxBytes, func(*table.Exchange) {})
}

// results yields one result for each word of the form ID:OUTCOME. It is larger than the cache if its ID is "huge". The
// word "|" calls pause instead.
func results(words string, pause func()) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for word := range strings.FieldsSeq(words) {
			if word == "|" {
				pause()
				continue
			}
			id, outcome, _ := strings.Cut(word, ":")
			x := &table.Exchange{CorrelationID: id, Outcome: outcome, Response: strings.Repeat("x", unit)}
			if id == "huge" {
				x.Response = strings.Repeat("x", threeResults)
			}
			if !yield(x, nil) {
				return
			}
		}
	}
}

func smallReport() []byte {
	return []byte("{}")
}

func save(t *testing.T, cache *replaycache.Cache, results iter.Seq2[*table.Exchange, error]) {
	t.Helper()
	if _, err := cache.SaveReplay(t.Context(), results, smallReport); err != nil {
		t.Fatal(err)
	}
}

// wantContent compares the IDs of the results of each replay, the latest replay first.
func wantContent(t *testing.T, cache *replaycache.Cache, want ...string) {
	t.Helper()
	var got []string
	for _, cached := range cache.List() {
		var ids []string
		for _, entry := range cached.Entries("") {
			x, err := cached.Read(entry)
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, x.CorrelationID)
		}
		got = append(got, strings.Join(ids, " "))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("replays (-want +got):\n%s", diff)
	}
}

func TestEviction(t *testing.T) {
	tests := map[string]struct{ replays, want []string }{
		"all fit":                        {[]string{"b:same a:same c:failed"}, []string{"c a b"}},
		"the worst stay":                 {[]string{"a:same b:changed c:same d:same e:failed"}, []string{"e b a"}},
		"the oldest loses":               {[]string{"a:same b:changed", "c:same d:same"}, []string{"c d", "b"}},
		"then it is dropped":             {[]string{"a:failed", "b:same", "c:same d:same", "e:same"}, []string{"e", "c d", ""}},
		"a large one spares a small one": {[]string{"a:same", "b:same c:same d:same e:failed"}, []string{"e b", "a"}},
		"too large for a cache":          {[]string{"a:same", "huge:failed b:same"}, []string{"b", "a"}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cache := newCache(threeResults)
			for _, words := range test.replays {
				save(t, cache, results(words, nil))
			}
			wantContent(t, cache, test.want...)
		})
	}
}

func TestRunningReplaysShareTheBudget(t *testing.T) {
	cache := newCache(threeResults)
	save(t, cache, results("a:changed b:same c:same |", func() {
		wantContent(t, cache)
		save(t, cache, results("d:same e:same", nil))
	}))
	wantContent(t, cache, "d e", "a")
}

func TestFailedReplayReturnsItsMemory(t *testing.T) {
	cache := newCache(threeResults)
	interrupted := func(yield func(*table.Exchange, error) bool) {
		results("b:same c:same", nil)(yield)
		yield(nil, io.ErrUnexpectedEOF)
	}
	save(t, cache, results("a:same", nil))
	if _, err := cache.SaveReplay(t.Context(), interrupted, smallReport); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got error %v, want the error of the results", err)
	}
	hugeReport := func() []byte { return make([]byte, threeResults) }
	if _, err := cache.SaveReplay(t.Context(), results("d:same", nil), hugeReport); !errors.Is(err, table.ErrInvalid) {
		t.Errorf("got error %v for a huge report, want %v", err, table.ErrInvalid)
	}
	save(t, cache, results("e:same f:same", nil))
	wantContent(t, cache, "e f", "a")
}

func TestClear(t *testing.T) {
	for _, words := range []string{"| b:same", "b:same | c:same", "b:same |"} {
		cache := newCache(threeResults)
		save(t, cache, results("a:same", nil))
		open := cache.List()[0]
		entry := open.Entries("")[0]

		_, err := cache.SaveReplay(t.Context(), results(words, cache.Clear), smallReport)
		if !errors.Is(err, table.ErrConflict) {
			t.Errorf("%s: got error %v from the running replay, want %v", words, err, table.ErrConflict)
		}
		if _, err := open.Read(entry); !errors.Is(err, replaycache.ErrDropped) {
			t.Errorf("%s: got error %v from the open replay, want %v", words, err, replaycache.ErrDropped)
		}
		save(t, cache, results("d:same e:same f:same", nil))
		wantContent(t, cache, "d e f")
	}
}

func TestMissingReplaySaysWhy(t *testing.T) {
	cache := newCache(threeResults)
	save(t, cache, results("a:same", nil))
	name := cache.List()[0].Name
	wantReason := func(cache *replaycache.Cache, want string) {
		t.Helper()
		if _, err := cache.Get(name); !errors.Is(err, table.ErrNotFound) || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}

	for range 4 {
		save(t, cache, results("b:same", nil))
	}
	wantReason(cache, "newer replays")
	wantReason(newCache(threeResults), "a restart or an erasure")
	cache.Clear()
	wantReason(cache, "a restart or an erasure")
}

func TestResultThatIsDecodedToInvalidUTF8StaysReadable(t *testing.T) {
	cache := replaycache.New(threeResults, func(x *table.Exchange) { x.Output = "Z\xc3" })
	save(t, cache, results("a:same", nil))
	wantContent(t, cache, "a")
}

func TestHeapStaysWithinTheBudget(t *testing.T) {
	const maxBytes = 4 << 20
	heapBytes := func() int {
		var stats runtime.MemStats
		// Two collections empty a sync.Pool, which an earlier test may have filled.
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	tests := map[string]struct{ replays, resultsEach, cutFromBytes int }{
		"small results":    {3, 10_000, 1},
		"small replays":    {6000, 1, 1},
		"truncated labels": {1, 100, 1 << 20},
	}
	for name, test := range tests {
		before := heapBytes()
		cache := newCache(maxBytes)
		for range test.replays {
			save(t, cache, func(yield func(*table.Exchange, error) bool) {
				for range test.resultsEach {
					label := strings.Repeat("x", test.cutFromBytes)[:1]
					yield(&table.Exchange{CorrelationID: label, Outcome: label, Model: label}, nil)
				}
			})
		}
		if used := heapBytes() - before; used > maxBytes || len(cache.List()[0].Entries("")) == 0 {
			t.Errorf("%s: got %d bytes, want results in at most %d", name, used, maxBytes)
		}
	}
}
