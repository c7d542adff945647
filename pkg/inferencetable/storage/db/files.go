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
	"math"
	"slices"
	"strings"
	"uuid"

	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxParallelListings is how many directories are listed at once, to hide the latency of a bucket.
	maxParallelListings = 32
	// maxListAttempts bounds how often a listing starts over because a listed merged block has been replaced.
	maxListAttempts = 20
)

// allTimes is the period of a listing of the whole table.
var allTimes = table.TimeRange{Min: math.MinInt64, Max: math.MaxInt64}

// file is one version of a block in the bucket.
type file struct {
	name   block.Name
	object objstore.Object
}

// fileList is a list of blocks, sorted by name. It is shared, and must not be modified.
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

// fileStore is the bucket with its caches. All changes go through it, which keeps the caches valid. It is safe for
// concurrent use.
type fileStore struct {
	kind   table.FileKind
	bucket objstore.Bucket
	caches *caches
	// cached reads the bucket through the caches, and can return outdated files. Queries use it.
	cached cachedBucket
}

func newFileStore(kind table.FileKind, bucket objstore.Bucket, caches *caches) *fileStore {
	shared := objstore.Chunked{Bucket: bucket, Chunks: caches.chunks, Tails: caches.tails, SmallChunks: caches.smallChunks}
	return &fileStore{kind: kind, bucket: bucket, caches: caches, cached: cachedBucket{Chunked: shared, caches: caches}}
}

// access says how much of a file its reader needs.
type access bool

const someColumns, mostColumns access = false, true

// fresh reads the bucket without using anything that was read before.
func (s *fileStore) fresh(needed access) objstore.Chunked {
	return objstore.Chunked{Bucket: s.bucket, Chunks: s.caches.chunks, ReadsAll: needed == mostColumns}
}

// openFresh opens a file through fresh. The caller must close the block.
func (s *fileStore) openFresh(ctx context.Context, f file, needed access) (*block.Block, error) {
	return block.Open(ctx, s.fresh(needed), f.object)
}

// invalidate makes the next listing show what other processes have changed, also for a query.
func (s *fileStore) invalidate() {
	invalidate(s.bucket)
	s.caches.listings.Invalidate()
}

type listing struct {
	// blocks are the current files, which together contain each row exactly once.
	blocks fileList
	// superseded are the inputs of a merge that have not been deleted yet.
	superseded fileList
}

// listBlocks returns the blocks that may have rows of a period, going by their names.
func (s *fileStore) listBlocks(ctx context.Context, period table.TimeRange) (fileList, error) {
	listed, err := s.list(ctx, period)
	return listed.blocks, err
}

// listForQuery is like listBlocks, but can miss what other processes have changed in the last minute.
func (s *fileStore) listForQuery(ctx context.Context, period table.TimeRange) (fileList, error) {
	return s.listBlocks(s.caches.listings.Attach(ctx), period)
}

// list is like listBlocks, and also returns the superseded files.
func (s *fileStore) list(ctx context.Context, period table.TimeRange) (listing, error) {
	for range maxListAttempts {
		files, err := s.listFiles(ctx, period)
		if err != nil {
			return listing{}, fmt.Errorf("list the bucket: %w", err)
		}
		names := make([]block.Name, len(files))
		for i, f := range files {
			names[i] = f.name
		}
		isSuperseded, err := block.Superseded(names, func(i int) ([]block.FlushID, error) {
			return s.readFlushIDs(ctx, files[i])
		})
		if errors.Is(err, table.ErrNotFound) {
			continue
		}
		if err != nil {
			return listing{}, fmt.Errorf("find the inputs of merged files: %w", err)
		}

		var listed listing
		for _, f := range files {
			if isSuperseded[f.name] {
				listed.superseded = append(listed.superseded, f)
			} else {
				listed.blocks = append(listed.blocks, f)
			}
		}
		return listed, nil
	}
	return listing{}, fmt.Errorf("list the bucket: merged files keep changing: %w", table.ErrConflict)
}

func (s *fileStore) listFiles(ctx context.Context, period table.TimeRange) (fileList, error) {
	prefixes := []string{block.MonthPrefix}
	if period != allTimes {
		directories, err := s.bucket.ListDirectories(ctx, block.MonthPrefix)
		if err != nil {
			return nil, err
		}
		prefixes = slices.DeleteFunc(directories, func(directory string) bool {
			return !block.DirectoryTimes(directory).Overlaps(period)
		})
	}

	parts := make([]fileList, len(prefixes))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelListings)
	for i, prefix := range prefixes {
		group.Go(func() error {
			objects, err := s.listObjects(ctx, prefix, period)
			for _, object := range objects {
				// Compare the directory too. For a stray file such as "month=x.parquet", the prefix is the file's own name,
				// which other names can begin with.
				name, err := block.ParseName(object.Name)
				isInDirectory := period == allTimes || name.Directory() == prefix
				if err == nil && isInDirectory && name.TimeRange().Overlaps(period) {
					parts[i] = append(parts[i], file{name: name, object: object})
				}
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(parts...), nil
}

// listObjects lists a prefix. It may omit the files outside a period, which are most of a month for a page of one day.
func (s *fileStore) listObjects(ctx context.Context, prefix string, period table.TimeRange) ([]objstore.Object, error) {
	lister, canFilter := s.bucket.(objstore.FilteredLister)
	if !canFilter {
		return s.bucket.List(ctx, prefix)
	}
	return lister.ListFiltered(ctx, prefix, func(text string) bool {
		name, err := block.ParseName(text)
		return err == nil && name.TimeRange().Overlaps(period)
	})
}

// months returns the time range of each month=YYYY-MM directory, oldest first.
func (s *fileStore) months(ctx context.Context) ([]table.TimeRange, error) {
	directories, err := s.bucket.ListDirectories(ctx, block.MonthPrefix)
	if err != nil {
		return nil, fmt.Errorf("list the bucket: %w", err)
	}
	var months []table.TimeRange
	for _, directory := range directories {
		if times := block.DirectoryTimes(directory); times != allTimes {
			months = append(months, times)
		}
	}
	return months, nil
}

func (s *fileStore) readFlushIDs(ctx context.Context, f file) ([]block.FlushID, error) {
	opened, err := s.cached.acquire(ctx, f.object)
	if err != nil {
		return nil, err
	}
	defer opened.Release()
	return opened.FlushIDs()
}

// findMerged returns the segments whose rows are in a merged block among blocks. Such a segment was flushed completely,
// because compaction waits until a segment has left its head.
func (s *fileStore) findMerged(
	ctx context.Context, blocks fileList, segments []uuid.UUID, isEqual func(a, b uuid.UUID) bool,
) ([]uuid.UUID, error) {
	var merged []uuid.UUID
	for _, f := range blocks {
		mayHave := func(id uuid.UUID) bool {
			newest := f.name.Segment()
			isEarlierOfOrigin := block.HaveSameOrigin(id, newest) && block.CompareSegments(id, newest) <= 0
			return isEarlierOfOrigin || isEqual(id, newest)
		}
		if f.name.Kind() != block.KindMerged || !slices.ContainsFunc(segments, mayHave) {
			continue
		}
		flushes, err := s.readFlushIDs(ctx, f)
		if _, isUnreadable := table.AsUnreadable(err); err != nil && !isUnreadable {
			return nil, err
		}
		for _, flush := range flushes {
			merged = append(merged, flush.Segment)
		}
	}
	return slices.DeleteFunc(slices.Clone(segments), func(id uuid.UUID) bool {
		return !slices.ContainsFunc(merged, func(input uuid.UUID) bool { return isEqual(id, input) })
	}), nil
}

// add stores the blocks of a flush.
func (s *fileStore) add(ctx context.Context, uploads []objstore.Upload) error {
	defer s.caches.listings.Invalidate()
	return objstore.Add(ctx, s.bucket, uploads)
}

// swap replaces the inputs of a merge with the merged block.
func (s *fileStore) swap(ctx context.Context, inputs []file, merged block.Name, write func(io.Writer) error) error {
	var old []objstore.Object
	for _, input := range inputs {
		defer s.caches.evict(input.object)
		old = append(old, input.object)
	}
	return objstore.Swap(ctx, s.bucket, old, merged.String(), write)
}

func (s *fileStore) replace(ctx context.Context, f file, write func(io.Writer) error) error {
	defer s.caches.evict(f.object)
	return s.bucket.Replace(ctx, f.object, write)
}

func (s *fileStore) delete(ctx context.Context, f file) error {
	defer s.caches.evict(f.object)
	return s.bucket.Delete(ctx, f.object)
}

func invalidate(bucket objstore.Bucket) {
	if catalog, isCatalog := bucket.(objstore.Catalog); isCatalog {
		catalog.Invalidate()
	}
}
