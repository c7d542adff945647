/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxOpenBlocks bounds the file descriptors and footers that are kept between queries.
	maxOpenBlocks = 256
	// maxReadOnlyBlocks bounds the open blocks of a CLI command, which seldom rereads one. A footer takes about 120 KiB.
	maxReadOnlyBlocks = 64
	// maxFilterBytes bounds the cached conversation filters. It is enough for about 15 million conversations.
	maxFilterBytes = 64 << 20
)

// blockCache keeps the recently used blocks open. It also keeps their conversation filters, which are much smaller and
// are needed for far more blocks. It is safe for concurrent use.
type blockCache struct {
	bucket         objstore.Bucket
	maxFilterBytes int64

	mu sync.Mutex
	// The LRUs are interfaces, so that importers of this package do not compile the generic type again.
	blocks      simplelru.LRUCache[objstore.Object, *block.Block]
	filters     simplelru.LRUCache[objstore.Object, *block.ConversationFilter]
	filterBytes int64
	// generation counts the calls of evict. A block that was opened during such a call may be stale, and is not cached.
	generation int
	isClosed   bool
}

func newBlockCache(bucket objstore.Bucket, maxBlocks int, maxFilterBytes int64) *blockCache {
	c := &blockCache{bucket: bucket, maxFilterBytes: maxFilterBytes}
	// NewLRU fails only for a size that is not positive.
	c.blocks, _ = simplelru.NewLRU(maxBlocks, func(_ objstore.Object, evicted *block.Block) {
		_ = evicted.Close() // The file was only read, so an error loses nothing.
	})
	c.filters, _ = simplelru.NewLRU(math.MaxInt, func(_ objstore.Object, evicted *block.ConversationFilter) {
		c.filterBytes -= evicted.SizeBytes()
	})
	return c
}

// acquire returns an open block. The caller must call its Release method. Unless the block is cached, the lookups
// can cause [block.ErrRuledOut].
func (c *blockCache) acquire(
	ctx context.Context, object objstore.Object, lookups ...table.Lookup,
) (*block.Block, error) {
	c.mu.Lock()
	cached, isCached := c.blocks.Get(object)
	isAcquired := isCached && cached.Acquire()
	generation := c.generation
	c.mu.Unlock()
	if isAcquired {
		return cached, nil
	}

	opened, err := block.Open(ctx, evictingBucket{Bucket: c.bucket, cache: c}, object, lookups...)
	if err != nil {
		return nil, err
	}
	opened.Acquire()

	c.mu.Lock()
	defer c.mu.Unlock()
	if generation == c.generation && !c.isClosed && !c.blocks.Contains(object) {
		c.blocks.Add(object, opened)
	} else {
		_ = opened.Close() // The file closes when the caller releases the block.
	}
	return opened, nil
}

// conversationFilter returns a block's bloom filter. It does not cache the block, which would evict a busier one.
func (c *blockCache) conversationFilter(ctx context.Context, object objstore.Object) (*block.ConversationFilter, error) {
	c.mu.Lock()
	filter, isCached := c.filters.Get(object)
	generation := c.generation
	c.mu.Unlock()
	if isCached {
		return filter, nil
	}

	opened, err := block.Open(ctx, c.bucket, object)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	filter, err = opened.ConversationFilter(ctx)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if generation == c.generation && !c.filters.Contains(object) {
		c.filters.Add(object, filter)
		c.filterBytes += filter.SizeBytes()
		for c.filterBytes > c.maxFilterBytes {
			c.filters.RemoveOldest()
		}
	}
	return filter, nil
}

// evict closes the block of an object that was replaced or deleted. Running queries keep it open until they end.
func (c *blockCache) evict(object objstore.Object) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation++
	c.blocks.Remove(object)
	c.filters.Remove(object)
}

// closeBlocks closes the open blocks, so that no file stays open for long after another process has deleted it.
func (c *blockCache) closeBlocks() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blocks.Purge()
}

func (c *blockCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isClosed = true
	c.blocks.Purge()
	c.filters.Purge()
}

// evictingBucket evicts a cached block once a read shows that another process has replaced or deleted its file. The
// query then retries, and must not get the same stale block from the cache.
type evictingBucket struct {
	objstore.Bucket
	cache *blockCache
}

func (b evictingBucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	reader, err := b.Bucket.Open(ctx, object)
	return evictingReader{Reader: reader, evict: func() { b.cache.evict(object) }}, err
}

type evictingReader struct {
	objstore.Reader
	evict func()
}

func (r evictingReader) ReadAt(buffer []byte, offset int64) (int, error) {
	n, err := r.Reader.ReadAt(buffer, offset)
	if errors.Is(err, table.ErrNotFound) {
		r.evict()
	}
	return n, err
}
