/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

const (
	// maxCacheBytes holds the charts of a month for 100 teams. A longer period fills any cache, and the process then
	// grows by several times this size.
	maxCacheBytes = 16 << 20
	// mapEntryBytes estimates the memory of a map entry, without the bytes of its strings.
	mapEntryBytes = 64
	// cacheEntryBytes estimates the memory of a cached result that is empty.
	cacheEntryBytes = 256
)

type cacheKey struct {
	partition string
	// aggregation names the kind of result and its parameters.
	aggregation string
	// filter includes Filter.Scope, the teams that the caller may read.
	filter string
}

type cacheEntry struct {
	result    any
	sizeBytes int
}

// resultCache holds the partial results of immutable partitions, and evicts the least recently used by their size.
type resultCache struct {
	maxBytes int

	mu sync.Mutex
	// entries is declared as an interface, so that importers of this package do not compile the generic type again.
	entries   simplelru.LRUCache[cacheKey, cacheEntry]
	sizeBytes int
	// purged is a context that is canceled and replaced each time that the cache is emptied.
	purged context.Context
	cancel context.CancelFunc
}

func newResultCache(maxBytes int) *resultCache {
	c := &resultCache{maxBytes: maxBytes}
	c.purged, c.cancel = context.WithCancel(context.Background())
	// NewLRU fails only for a size that is not positive.
	c.entries, _ = simplelru.NewLRU(math.MaxInt, func(_ cacheKey, evicted cacheEntry) {
		c.sizeBytes -= evicted.sizeBytes
	})
	return c
}

// nextPurge returns a context that is canceled when the cache is next emptied, as after an erasure.
func (c *resultCache) nextPurge() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.purged
}

// get returns a cached result, which the caller must not modify.
func (c *resultCache) get(key cacheKey) (any, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, exists := c.entries.Get(key)
	return entry.result, exists
}

// add stores a result, unless the cache was purged since its query called nextPurge.
func (c *resultCache) add(purged context.Context, key cacheKey, result any, sizeBytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if purged.Err() != nil || c.entries.Contains(key) {
		return
	}

	sizeBytes += cacheEntryBytes + len(key.partition) + len(key.aggregation) + len(key.filter)
	c.entries.Add(key, cacheEntry{result: result, sizeBytes: sizeBytes})
	c.sizeBytes += sizeBytes
	for c.sizeBytes > c.maxBytes {
		c.entries.RemoveOldest()
	}
}

func (c *resultCache) purge() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
	c.purged, c.cancel = context.WithCancel(context.Background())
	c.entries.Purge()
}
