/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"fmt"
	"io"

	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

// ChunkBytes is how much of a remote object one request reads. The columns that a filter needs mostly share one chunk.
const ChunkBytes = 1 << 20

// Chunked is a [Bucket] whose readers download remote objects in chunks, and keep those in a cache.
type Chunked struct {
	Bucket
	Chunks *membudget.Cache
	// Tails caches the last chunk of each object, which Open fetches. A scan of many files needs little more than these
	// chunks, and only briefly, so a small separate cache keeps it from filling Chunks.
	//
	// If Tails is set, all readers of an object share their chunks. Open can then succeed for a version that no longer
	// exists, so set it only for queries. If Tails is nil, each reader downloads its own chunks, and drops them at Close.
	Tails *membudget.Cache
}

// IsRemote reports whether an object is read in chunks.
func (c Chunked) IsRemote(object Object) bool {
	_, isRemote := c.Bucket.(Remote)
	return isRemote && object.Size > 0
}

// Open implements [Bucket]. It fetches the last chunk of a remote object.
func (c Chunked) Open(ctx context.Context, object Object) (Reader, error) {
	if !c.IsRemote(object) {
		return c.Bucket.Open(ctx, object)
	}
	r := &chunkReader{bucket: c, object: object}
	if c.Tails == nil {
		r.owner = r
		r.bucket.Tails = c.Chunks
	}
	if _, err := r.chunk(ctx, object.Size, r.bucket.Tails); err != nil {
		return nil, err
	}
	return r, nil
}

// chunkReader reads a remote object in cached chunks. Chunk boundaries are counted from the end of the object, so that
// one download usually gets both the Parquet footer and the search index.
type chunkReader struct {
	bucket Chunked
	object Object
	// owner makes the cache keys private to this reader. It is nil if readers share their chunks.
	owner *chunkReader
}

type chunkKey struct {
	object Object
	owner  *chunkReader
	end    int64
}

func (r *chunkReader) Size() int64 { return r.object.Size }

func (r *chunkReader) Close() error {
	for end := r.Size(); end > 0 && r.owner != nil; end -= ChunkBytes {
		r.bucket.Chunks.Remove(chunkKey{r.object, r.owner, end})
	}
	return nil
}

func (r *chunkReader) ReadAt(buffer []byte, offset int64) (int, error) {
	if offset < 0 {
		return 0, fmt.Errorf("read %s: negative offset %d", r.object.Name, offset)
	}
	n := 0
	for n < len(buffer) {
		position := offset + int64(n)
		if position >= r.Size() {
			return n, io.EOF
		}
		laterChunks := (r.Size() - 1 - position) / ChunkBytes
		end := r.Size() - laterChunks*ChunkBytes
		// The background context is safe, because the bucket applies its own deadline.
		chunk, err := r.chunk(context.Background(), end, r.bucket.Chunks)
		if err != nil {
			return n, err
		}
		start := end - int64(len(chunk))
		n += copy(buffer[n:], chunk[position-start:])
	}
	return n, nil
}

// chunk returns the chunk that ends before an offset. If no cache holds the chunk, it is downloaded into target.
func (r *chunkReader) chunk(ctx context.Context, end int64, target *membudget.Cache) ([]byte, error) {
	var key any = chunkKey{r.object, r.owner, end}
	for _, cache := range []*membudget.Cache{r.bucket.Tails, r.bucket.Chunks} {
		if chunk, isCached := cache.Get(key); isCached {
			return chunk.([]byte), nil
		}
	}
	return membudget.Load(ctx, target, key, func() ([]byte, int64, error) {
		length := min(end, ChunkBytes)
		chunk := make([]byte, length)
		return chunk, length, r.bucket.Bucket.(Remote).Download(ctx, r.object, end-length, chunk)
	})
}
