/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget

import (
	"context"
	"io"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

const (
	// entryBytes estimates what an entry of a cache takes apart from its value, including a key with a file's name.
	entryBytes = 512
	// protectionTime is how long after its last use an entry in the cache's protected half cannot be displaced.
	protectionTime = 5 * time.Minute
)

// Cache holds values in the memory of a [Budget] that no request needs. It shrinks when requests reserve that memory, so
// it never makes one wait. Keys must be comparable. A value that is an [io.Closer] is closed when the cache drops it or
// declines it. A Cache is safe for concurrent use.
//
// A plain LRU cache never hits during repeated scans that exceed it. So a Cache is two of them. New entries fill the
// protected half first, and push out only its unused entries. The rest of a long scan passes through the other half.
type Cache struct {
	share float64

	mu                sync.Mutex
	maxBytes          int64
	protected, recent *segment
	// loads are the running calls of Load that began after the last purge.
	loads  map[any]*load
	purged context.Context
	cancel context.CancelFunc
}

type entry struct {
	value  any
	bytes  int64
	usedAt time.Time
}

// segment is an LRU list that counts the bytes of its entries.
type segment struct {
	simplelru.LRUCache[any, *entry]
	bytes int64
}

func newSegment() *segment {
	s := new(segment)
	// NewLRU fails only for a size that is not positive.
	s.LRUCache, _ = simplelru.NewLRU(math.MaxInt, func(_ any, evicted *entry) {
		s.bytes -= evicted.bytes
		discard(evicted.value)
	})
	return s
}

func (s *segment) shrink(maxBytes int64) {
	for s.bytes > maxBytes {
		s.RemoveOldest()
	}
}

func discard(value any) {
	if closer, isCloser := value.(io.Closer); isCloser {
		_ = closer.Close() // A cached file was only read, so an error loses nothing.
	}
}

// NewCache returns a cache with a share of the memory for caches. That memory is the free part of the budget, up to three
// quarters. The shares of a budget's caches must not add up to more than 1. A nil Budget counts as [DefaultBytes].
func (b *Budget) NewCache(share float64) *Cache {
	if b == nil {
		b = New(DefaultBytes, nil)
	}
	c := &Cache{share: share, protected: newSegment(), recent: newSegment(), loads: make(map[any]*load)}
	c.purged, c.cancel = context.WithCancel(context.Background())

	b.mu.Lock()
	defer b.mu.Unlock()
	b.caches = append(b.caches, c)
	c.resize(b.cacheLimit())
	return c
}

// resize fits the cache into its share of the memory for all caches.
func (c *Cache) resize(totalBytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxBytes = int64(c.share * float64(totalBytes))
	c.protected.shrink(c.maxBytes / 2)
	c.recent.shrink(c.maxBytes - c.protected.bytes)
}

// SizeBytes estimates the memory that the entries take.
func (c *Cache) SizeBytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.protected.bytes + c.recent.bytes
}

// Get returns a cached value, which the caller must not modify.
func (c *Cache) Get(key any) (value any, exists bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.get(key)
}

func (c *Cache) get(key any) (any, bool) {
	for _, s := range []*segment{c.protected, c.recent} {
		if found, exists := s.Get(key); exists {
			found.usedAt = time.Now()
			return found.value, true
		}
	}
	return nil, false
}

// Add stores or replaces a value of the given size. purged is what [Cache.NextPurge] returned before the value's
// sources were read. The cache declines the value if it has been purged since, or if the value does not fit.
func (c *Cache) Add(purged context.Context, key, value any, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	added := &entry{value: value, bytes: entryBytes + bytes, usedAt: time.Now()}
	if purged.Err() != nil || added.bytes > c.maxBytes/2 {
		discard(value)
		return
	}
	c.protected.Remove(key)
	c.recent.Remove(key)

	target := c.protected
	for c.protected.bytes+added.bytes > c.maxBytes/2 {
		_, oldest, _ := c.protected.GetOldest()
		hasRoom := c.protected.bytes+c.recent.bytes+added.bytes <= c.maxBytes
		if hasRoom || time.Since(oldest.usedAt) < protectionTime {
			target = c.recent
			break
		}
		c.protected.RemoveOldest()
	}
	target.Add(key, added)
	target.bytes += added.bytes
	c.recent.shrink(c.maxBytes - c.protected.bytes)
}

// Remove drops the value of a key, if there is one.
func (c *Cache) Remove(key any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.protected.Remove(key)
	c.recent.Remove(key)
}

// NextPurge returns a context that the next call of [Cache.Purge] cancels.
func (c *Cache) NextPurge() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.purged
}

// Purge drops all values, and prevents loads in progress from storing their results.
func (c *Cache) Purge() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
	c.purged, c.cancel = context.WithCancel(context.Background())
	c.loads = make(map[any]*load)
	c.protected.Purge()
	c.recent.Purge()
}

// load is one call of the function that [Load] takes. Its fields are set before done is closed.
type load struct {
	done  chan struct{}
	value any
	err   error
	// isAbandoned means that the caller's context ended, so err says nothing about the value.
	isAbandoned bool
}

// Load returns the cached value of a key, or else reads and stores it. read also returns the value's size in bytes, and
// must end with ctx. Concurrent calls for one key share one read. Errors are not cached.
func Load[T any](ctx context.Context, c *Cache, key any, read func() (T, int64, error)) (T, error) {
	value, err := c.load(ctx, key, func() (any, int64, error) { return read() })
	typed, _ := value.(T) // The value can be nil after an error.
	return typed, err
}

func (c *Cache) load(ctx context.Context, key any, read func() (any, int64, error)) (any, error) {
	c.mu.Lock()
	if value, exists := c.get(key); exists {
		c.mu.Unlock()
		return value, nil
	}
	if running, exists := c.loads[key]; exists {
		c.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-running.done:
		}
		if running.isAbandoned {
			return c.load(ctx, key, read)
		}
		return running.value, running.err
	}
	own := &load{done: make(chan struct{}), isAbandoned: true}
	loads, purged := c.loads, c.purged
	loads[key] = own
	c.mu.Unlock()

	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(loads, key)
		close(own.done)
	}()
	var bytes int64
	if own.value, bytes, own.err = read(); own.err == nil {
		c.Add(purged, key, own.value, bytes)
	}
	own.isAbandoned = ctx.Err() != nil
	return own.value, own.err
}
