/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// These fractions divide the cache memory, 300 MiB by default. Separate caches keep the data of a large scan from
// evicting the small but equally useful indexes.
const (
	listingsShare    = 0.06
	tailsShare       = 0.08
	smallChunksShare = 0.06
	chunksShare      = 0.37
	blocksShare      = 0.06
	summariesShare   = 0.37
)

// caches holds what a table has read from its bucket, for exchanges and scores alike. Except for the listings, each key
// includes the version of a file, so no entry ever becomes wrong. It is safe for concurrent use.
type caches struct {
	listings *objstore.ListingCache
	// These hold the bytes of remote files: see [objstore.Chunked]. chunks also holds the head's short columns.
	tails, smallChunks, chunks *membudget.Cache
	// blocks holds open files with their decoded footers.
	blocks *membudget.Cache
	// summaries holds what lets a query skip a file: the end of its index, its conversation filter, and partial results.
	summaries *membudget.Cache

	isClosed atomic.Bool
}

// These are keys of caches.summaries.
type (
	indexKey              objstore.Object
	conversationFilterKey objstore.Object
)

func newCaches(options *Options) *caches {
	budget := options.Budget
	return &caches{
		listings:    objstore.NewListingCache(budget.NewCache(listingsShare), options.Now),
		tails:       budget.NewCache(tailsShare),
		smallChunks: budget.NewCache(smallChunksShare),
		chunks:      budget.NewCache(chunksShare),
		blocks:      budget.NewCache(blocksShare),
		summaries:   budget.NewCache(summariesShare),
	}
}

// purge empties all caches, as after an erasure. Raw data goes before the data derived from it, so that a running query
// cannot refill an emptied cache from a stale one.
func (c *caches) purge() {
	c.listings.Invalidate()
	c.tails.Purge()
	c.smallChunks.Purge()
	c.chunks.Purge()
	c.blocks.Purge()
	c.summaries.Purge()
}

// evict forgets an object that was replaced or deleted. Running queries keep its block open until they end.
func (c *caches) evict(object objstore.Object) {
	c.listings.Invalidate()
	c.blocks.Remove(object)
	c.summaries.Remove(indexKey(object))
	c.summaries.Remove(conversationFilterKey(object))
}

// close closes the open blocks, and stops caching new blocks.
func (c *caches) close() {
	c.isClosed.Store(true)
	c.blocks.Purge()
}

// cachedBucket reads the files of one bucket through the caches. It can return a version of a file that no longer exists.
type cachedBucket struct {
	objstore.Chunked
	caches *caches
}

// acquire returns an open block, which the caller must release. If the block is not cached, and its index shows that no
// row matches the lookups, the error is [block.ErrRuledOut].
func (b cachedBucket) acquire(ctx context.Context, object objstore.Object, lookups ...rowset.Lookup) (*block.Block, error) {
	blocks := b.caches.blocks
	if cached, exists := blocks.Get(object); exists && cached.(*block.Block).Acquire() {
		return cached.(*block.Block), nil
	}

	purged := blocks.NextPurge()
	opened, err := block.Open(ctx, b, object, lookups...)
	if err != nil {
		return nil, err
	}
	opened.Acquire()
	if b.caches.isClosed.Load() {
		_ = opened.Close() // The file closes when the caller releases the block.
	} else {
		blocks.Add(purged, object, opened, opened.FooterBytes())
	}
	return opened, nil
}

// conversationFilter returns a block's Bloom filter of conversation IDs. It caches the filter but not the open block,
// which could evict a block that is used more often.
func (b cachedBucket) conversationFilter(ctx context.Context, object objstore.Object) (*block.ConversationFilter, error) {
	read := func() (*block.ConversationFilter, int64, error) {
		opened, err := block.Open(ctx, b, object)
		if err != nil {
			return nil, 0, err
		}
		defer opened.Close()
		filter, err := opened.ConversationFilter(ctx)
		if err != nil {
			return nil, 0, err
		}
		return filter, filter.SizeBytes(), nil
	}
	return membudget.Load(ctx, b.caches.summaries, conversationFilterKey(object), read)
}

// rulesOut reports whether a file's index shows that no row matches. After a failure it returns false.
func (b cachedBucket) rulesOut(ctx context.Context, object objstore.Object, lookups []rowset.Lookup) bool {
	if len(lookups) == 0 {
		return false
	}
	index, err := b.index(ctx, object)
	if err != nil {
		return false
	}
	b.SmallChunks = nil // The next search needs the same lists, so they must outlast a scan.
	file, err := b.Open(ctx, object)
	if err != nil {
		return false
	}
	defer file.Close()
	return index.RulesOut(ctx, file, lookups)
}

// index returns the cached index of a remote file.
func (b cachedBucket) index(ctx context.Context, object objstore.Object) (block.Index, error) {
	return membudget.Load(ctx, b.caches.summaries, indexKey(object), func() (block.Index, int64, error) {
		index, err := block.ReadIndex(ctx, b, object)
		return index, index.SizeBytes(), err
	})
}

// missingBodies returns the counts in a file's index. It returns false if the file has none, or cannot be read.
func (b cachedBucket) missingBodies(ctx context.Context, object objstore.Object) (table.MissingBodyCounts, bool) {
	if !b.IsRemote(object) {
		return block.ReadMissingBodies(ctx, b, object)
	}
	index, _ := b.index(ctx, object) // The caller then opens the file, and gets the error again.
	return index.MissingBodies()
}

// prefetchTail downloads the tail of a remote file into the cache. It ignores errors.
func (b cachedBucket) prefetchTail(ctx context.Context, object objstore.Object) {
	if file, err := b.Open(ctx, object); err == nil {
		defer file.Close()
		_, _ = objstore.ReadPart(ctx, file, make([]byte, 1), object.Size-1, objstore.Range{End: object.Size})
	}
}

// Open implements [objstore.Bucket]. It evicts an object once a read shows that another process has replaced or deleted
// the object. The query then retries, and must get neither the same listing nor the same block.
func (b cachedBucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	evictIfGone := func(err error) {
		if errors.Is(err, table.ErrNotFound) {
			b.caches.evict(object)
		}
	}
	reader, err := b.Chunked.Open(ctx, object)
	evictIfGone(err)
	return observedReader{Reader: reader, observe: evictIfGone}, err
}

type observedReader struct {
	objstore.Reader
	observe func(error)
}

func (r observedReader) ReadAt(buffer []byte, offset int64) (int, error) {
	n, err := r.Reader.ReadAt(buffer, offset)
	r.observe(err)
	return n, err
}

func (r observedReader) ReadPart(ctx context.Context, buffer []byte, offset int64, part objstore.Range) (int, error) {
	n, err := objstore.ReadPart(ctx, r.Reader, buffer, offset, part)
	r.observe(err)
	return n, err
}
