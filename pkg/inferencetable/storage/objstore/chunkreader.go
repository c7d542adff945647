/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const (
	// ChunkBytes is the most that one request reads of a remote object.
	ChunkBytes = 1 << 20
	// TailBytes is the size of an object's last chunk. That usually holds the Parquet footer, and the words of the search
	// index unless the file is large.
	TailBytes = 64 << 10
	// maxSmallChunkBytes is the size of a chunk that holds the short columns of a small file.
	maxSmallChunkBytes = 256 << 10
)

// Range is the bytes of an object from Start up to, but not including, End.
type Range struct {
	Start, End int64
}

// PartReader is a [Reader] that downloads less if it knows what else its caller needs.
type PartReader interface {
	// ReadPart is like ReadAt for bytes within part, a range that the caller expects to read, such as a column.
	ReadPart(ctx context.Context, buffer []byte, offset int64, part Range) (int, error)
}

// ReadPart calls [PartReader.ReadPart] if the reader has that method, and otherwise ReadAt.
func ReadPart(ctx context.Context, reader Reader, buffer []byte, offset int64, part Range) (int, error) {
	if partReader, isPartReader := reader.(PartReader); isPartReader {
		return partReader.ReadPart(ctx, buffer, offset, part)
	}
	return reader.ReadAt(buffer, offset)
}

// Chunked is a [Bucket] whose readers download remote objects in chunks, and keep those in a cache. A chunk is an
// object's tail, or up to [ChunkBytes] of a part that is given to [PartReader.ReadPart].
type Chunked struct {
	Bucket
	Chunks *membudget.Cache
	// Tails caches the last chunk of each object. A scan of many files needs little more than these chunks, and only
	// briefly, so a small separate cache keeps it from filling Chunks.
	//
	// If Tails is set, all readers of an object share their chunks. A read can then succeed for a version that no longer
	// exists, so set it only for queries. If Tails is nil, each reader downloads its own chunks, and drops them at Close.
	Tails *membudget.Cache
	// SmallChunks, if set, caches the other chunks of up to 256 KiB, for the same reason. It requires Tails.
	SmallChunks *membudget.Cache
	// ReadsAll ignores the parts, and makes the tail a full chunk. That saves requests if most of each object is needed.
	ReadsAll bool
}

// IsRemote reports whether an object is read in chunks.
func (c Chunked) IsRemote(object Object) bool {
	_, isRemote := c.Bucket.(Remote)
	return isRemote && object.Size > 0
}

// TailBytes returns the size of the last chunk of a remote object.
func (c Chunked) TailBytes(object Object) int64 {
	if c.ReadsAll {
		return min(object.Size, ChunkBytes)
	}
	return min(object.Size, TailBytes)
}

// Open implements [Bucket]. It sends no request for a remote object, so only a read can tell that the object is gone.
func (c Chunked) Open(ctx context.Context, object Object) (Reader, error) {
	if !c.IsRemote(object) {
		return c.Bucket.Open(ctx, object)
	}
	r := &chunkReader{bucket: c, object: object}
	if c.Tails == nil {
		r.ownChunks = new(sync.Map)
		r.bucket.Tails = c.Chunks
	}
	return r, nil
}

// chunkReader reads a remote object in cached chunks.
type chunkReader struct {
	bucket Chunked
	object Object
	// ownChunks holds the chunkKey of each chunk that is private to this reader. It is nil if readers share their chunks.
	ownChunks *sync.Map
}

type chunkKey struct {
	object Object
	owner  *sync.Map
	bytes  Range
}

func (r *chunkReader) Size() int64 { return r.object.Size }

func (r *chunkReader) Close() error {
	if r.ownChunks != nil {
		for key := range r.ownChunks.Range {
			r.bucket.Chunks.Remove(key)
		}
	}
	return nil
}

func (r *chunkReader) ReadAt(buffer []byte, offset int64) (int, error) {
	// The background context is safe, because the bucket applies its own deadline.
	return r.ReadPart(context.Background(), buffer, offset, Range{End: r.Size()})
}

func (r *chunkReader) ReadPart(ctx context.Context, buffer []byte, offset int64, part Range) (int, error) {
	if offset < 0 {
		return 0, fmt.Errorf("read %s: negative offset %d", r.object.Name, offset)
	}
	isInPart := 0 <= part.Start && part.Start <= offset && offset+int64(len(buffer)) <= part.End
	if r.bucket.ReadsAll || !isInPart {
		part = Range{End: r.Size()}
	}
	tail := Range{Start: r.Size() - r.bucket.TailBytes(r.object), End: r.Size()}

	n := 0
	for n < len(buffer) {
		position := offset + int64(n)
		if position >= r.Size() {
			return n, io.EOF
		}
		bytes, target := tail, r.bucket.Tails
		if position < tail.Start {
			start := position - (position-part.Start)%ChunkBytes
			bytes, target = Range{Start: start, End: min(start+ChunkBytes, part.End, tail.Start)}, r.bucket.Chunks
		}
		chunk, err := r.load(ctx, bytes, target)
		if err != nil {
			return n, err
		}
		n += copy(buffer[n:], chunk[position-bytes.Start:])
	}
	return n, nil
}

// load returns a chunk from the target cache, into which it downloads the chunk if necessary.
func (r *chunkReader) load(ctx context.Context, bytes Range, target *membudget.Cache) ([]byte, error) {
	var key any = chunkKey{r.object, r.ownChunks, bytes}
	isSmallChunk := target != r.bucket.Tails && bytes.End-bytes.Start <= maxSmallChunkBytes
	if isSmallChunk && r.bucket.SmallChunks != nil {
		// A reader without SmallChunks may have downloaded the chunk.
		if _, isCached := target.Get(key); !isCached {
			target = r.bucket.SmallChunks
		}
	}
	return membudget.Load(ctx, target, key, func() ([]byte, int64, error) {
		if r.ownChunks != nil {
			r.ownChunks.Store(key, true)
		}
		chunk := make([]byte, bytes.End-bytes.Start)
		return chunk, int64(len(chunk)), r.bucket.Bucket.(Remote).Download(ctx, r.object, bytes.Start, chunk)
	})
}
