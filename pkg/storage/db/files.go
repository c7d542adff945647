/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// minCachedFiles is the length from which a listing is reused. A shorter one takes a single request.
	minCachedFiles = 1000
	// These bound how long a large table's queries can overlook the changes of others. Its own are visible at once.
	maxSharedListingAge = 10 * time.Second
	maxSoleListingAge   = 2 * backgroundInterval
)

// file is a version of a block.
type file struct {
	name   block.Name
	object objstore.Object
}

// fileList is sorted by name. It is shared, and must not be modified.
type fileList []file

func (l fileList) find(name string) (file, bool) {
	index, exists := slices.BinarySearchFunc(l, name, func(f file, name string) int {
		return strings.Compare(f.object.Name, name)
	})
	if !exists {
		return file{}, false
	}
	return l[index], true
}

func (l fileList) hasSegment(id uuid.UUID) bool {
	return slices.ContainsFunc(l, func(f file) bool { return f.name.Segment() == id })
}

// fileStore is the bucket with its caches. All changes go through it, which keeps the caches valid. It is safe for
// concurrent use.
type fileStore struct {
	bucket        objstore.Bucket
	cache         *blockCache
	maxListingAge time.Duration

	// changes counts the attempts to change the bucket. It is incremented after each.
	changes atomic.Uint64
	listing atomic.Pointer[listing]
	// listingLock lets concurrent queries share one listing of a large table.
	listingLock *semaphore.Weighted
}

// listing is a list of all blocks, with the time and the value of fileStore.changes at its start.
type listing struct {
	blocks    fileList
	startedAt time.Time
	changes   uint64
}

func newFileStore(bucket objstore.Bucket, maxListingAge time.Duration, maxBlocks int) *fileStore {
	return &fileStore{
		bucket:        bucket,
		cache:         newBlockCache(bucket, maxBlocks, maxFilterBytes),
		maxListingAge: maxListingAge,
		listingLock:   semaphore.NewWeighted(1),
	}
}

// listBlocks returns all blocks as they are now.
func (s *fileStore) listBlocks(ctx context.Context) (fileList, error) {
	fresh := &listing{startedAt: time.Now(), changes: s.changes.Load()}
	objects, err := s.bucket.List(ctx, block.DayPrefix)
	if err != nil {
		return nil, fmt.Errorf("list the bucket: %w", err)
	}
	for _, object := range objects {
		// ParseName accepts every Parquet file that has the prefix.
		if name, err := block.ParseName(object.Name); err == nil {
			fresh.blocks = append(fresh.blocks, file{name: name, object: object})
		}
	}
	s.listing.Store(fresh)
	return fresh.blocks, nil
}

// recentBlocks is like listBlocks, but may lack what others have changed within maxListingAge.
func (s *fileStore) recentBlocks(ctx context.Context) (fileList, error) {
	last := s.listing.Load()
	if last == nil || len(last.blocks) < minCachedFiles {
		return s.listBlocks(ctx)
	}
	if s.isReusable(last) {
		return last.blocks, nil
	}

	if err := s.listingLock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.listingLock.Release(1)
	if last := s.listing.Load(); s.isReusable(last) {
		return last.blocks, nil
	}
	return s.listBlocks(ctx)
}

func (s *fileStore) isReusable(l *listing) bool {
	return l.changes == s.changes.Load() && time.Since(l.startedAt) < s.maxListingAge
}

// refreshCaches lists the bucket, closes the blocks that are gone from it, and loads the conversation filters of as
// many of the latest blocks as fit. Otherwise the first list of conversations would have to open every block.
func (s *fileStore) refreshCaches(ctx context.Context) error {
	cached := s.cache.objects()
	blocks, err := s.listBlocks(ctx)
	if err != nil {
		return err
	}
	for _, object := range cached {
		if current, _ := blocks.find(object.Name); current.object != object {
			s.cache.evict(object)
		}
	}

	// The rest of the cache is for the older blocks that queries ask for.
	remainingBytes := s.cache.maxFilterBytes * 3 / 4
	for _, f := range slices.Backward(blocks) {
		filter, err := s.cache.conversationFilter(ctx, f.object)
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable || errors.Is(err, table.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		if remainingBytes -= filter.SizeBytes(); remainingBytes <= 0 {
			break
		}
	}
	return nil
}

func (s *fileStore) create(ctx context.Context, name block.Name, write func(io.Writer) error) error {
	defer s.changes.Add(1)
	return s.bucket.Create(ctx, name.String(), write)
}

func (s *fileStore) replace(ctx context.Context, f file, write func(io.Writer) error) error {
	defer s.forget(f)
	return s.bucket.Replace(ctx, f.object, write)
}

func (s *fileStore) delete(ctx context.Context, f file) error {
	defer s.forget(f)
	return s.bucket.Delete(ctx, f.object)
}

// forget drops what is cached about a version that may no longer exist.
func (s *fileStore) forget(f file) {
	s.changes.Add(1)
	s.cache.evict(f.object)
}
