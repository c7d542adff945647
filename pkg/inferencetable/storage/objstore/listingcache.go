/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// listingLifetime is how long a listing is cached, and so how long a query can miss other processes' changes.
const listingLifetime = time.Minute

// ListingCache caches a cloud bucket's listings, which are expensive. Only calls with a context from Attach use it, so
// code that changes files gets fresh listings. It is safe for concurrent use.
type ListingCache struct {
	cache *membudget.Cache
	now   func() time.Time

	mu        sync.Mutex
	expiredAt time.Time
}

// NewListingCache returns a ListingCache. cache must not be shared, because it is purged as a whole. now may jump.
func NewListingCache(cache *membudget.Cache, now func() time.Time) *ListingCache {
	return &ListingCache{cache: cache, now: now}
}

type listingCacheKey struct{}

// Attach returns a context in which listings are up to a minute old, but newer than the last call of Invalidate.
func (c *ListingCache) Attach(ctx context.Context) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.now(); now.Sub(c.expiredAt).Abs() >= listingLifetime {
		c.cache.Purge()
		c.expiredAt = now
	}
	return context.WithValue(ctx, listingCacheKey{}, c.cache)
}

// Invalidate drops all listings, including those in flight. Call it after each change of the bucket, even a failed one.
func (c *ListingCache) Invalidate() {
	c.cache.Purge()
}

// ListCached calls list, unless the context's [ListingCache] holds a result for key. It is for implementations of [Bucket].
func ListCached[T Object | string](ctx context.Context, key string, list func() ([]T, error)) ([]T, error) {
	// The estimated memory of an Object, including its name and version.
	const objectBytes = 320

	cache, isAttached := ctx.Value(listingCacheKey{}).(*membudget.Cache)
	if !isAttached {
		return list()
	}
	listed, err := membudget.Load(ctx, cache, key, func() ([]T, int64, error) {
		listed, err := list()
		return listed, int64(len(listed)) * objectBytes, err
	})
	return slices.Clone(listed), err
}
