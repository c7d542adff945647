/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"fmt"
	"io"

	lru "github.com/hashicorp/golang-lru/v2"
)

const (
	// chunkBytes is large because each read is a request. The columns that a filter needs mostly share one chunk.
	chunkBytes      = 1 << 20
	maxCachedChunks = 128
)

// Cache holds up to 128 MiB of recently read chunks. Several buckets can share it.
type Cache struct {
	chunks *lru.Cache[chunkKey, []byte]
}

type chunkKey struct {
	bucket  string
	key     string
	version string
	offset  int64
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	chunks, _ := lru.New[chunkKey, []byte](maxCachedChunks) // It fails only if the size is not positive.
	return &Cache{chunks: chunks}
}

// reader reads one version of an object. It holds no connection.
type reader struct {
	bucket     *Bucket
	name       string
	attributes attributes
}

func (r *reader) Size() int64 { return r.attributes.size }

func (r *reader) Close() error { return nil }

func (r *reader) ReadAt(p []byte, offset int64) (int, error) {
	if offset < 0 {
		return 0, fmt.Errorf("read %s: negative offset %d", r.name, offset)
	}
	n := 0
	for n < len(p) {
		position := offset + int64(n)
		if position >= r.Size() {
			return n, io.EOF
		}
		chunk, err := r.chunk(context.Background(), position-position%chunkBytes)
		if err != nil {
			return n, err
		}
		n += copy(p[n:], chunk[position%chunkBytes:])
	}
	return n, nil
}

func (r *reader) key(offset int64) chunkKey {
	return chunkKey{bucket: r.bucket.name, key: r.bucket.prefix + r.name, version: r.attributes.version(), offset: offset}
}

func (r *reader) chunk(ctx context.Context, offset int64) ([]byte, error) {
	key := r.key(offset)
	if chunk, isCached := r.bucket.cache.chunks.Get(key); isCached {
		return chunk, nil
	}
	chunk, err := r.download(ctx, offset)
	if err != nil {
		return nil, err
	}
	r.bucket.cache.chunks.Add(key, chunk)
	return chunk, nil
}

func (r *reader) download(ctx context.Context, offset int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	length := min(chunkBytes, r.Size()-offset)
	response, err := r.bucket.client.Load().NewRangeReader(ctx, r.name, offset, length, nil)
	if err != nil {
		// A range beyond the end of a shorter replacement is refused, with an error that differs between services.
		if current, err := r.bucket.stat(ctx, r.name); err == nil && current.version() != r.attributes.version() {
			return nil, replacedError(r.name)
		}
		return nil, readError(err)
	}
	defer response.Close()
	if !r.attributes.describes(response) {
		return nil, replacedError(r.name)
	}

	chunk := make([]byte, length)
	if _, err := io.ReadFull(response, chunk); err != nil {
		return nil, unavailable(err)
	}
	return chunk, nil
}
