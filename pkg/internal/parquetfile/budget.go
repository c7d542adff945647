/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package parquetfile

import (
	"context"
	"math/bits"
	"sync"
)

const (
	// maxPageBytes bounds a page, before and after decoding. Sidenote's pages have at most 16 MiB or one value, and
	// DuckDB ends a page once it has 100 MiB.
	maxPageBytes = 128 << 20
	// maxHeldBytes bounds all pages of a Budget. Only one Budget of the process at a time holds more than sharedBytes.
	maxHeldBytes = 320 << 20
	sharedBytes  = 48 << 20

	// The sizes of the buffers that are reused are the powers of two up to 1<<maxPooledBits.
	minPooledBits = 12
	maxPooledBits = 24
	// paddingBytes follow each buffer, because decoders are faster if they may overshoot.
	paddingBytes = 64
)

const (
	errLargePage LimitError = "a page or dictionary exceeds 128 MiB: write the file with smaller pages, or delete it"
	errLargeRow  LimitError = "the pages of a row exceed 320 MiB: write the file with smaller pages, or delete it"
)

var (
	// largeReader has an element while a Budget exceeds sharedBytes. Callers cannot plan for that, because the size of a
	// page is unknown until it is read.
	largeReader = make(chan struct{}, 1)
	pools       [maxPooledBits + 1]sync.Pool
)

// Budget bounds the memory of the [Pages] that one goroutine reads side by side. While these are open, the goroutine
// must not use another Budget, or it can wait for itself. The zero value is ready to use.
type Budget struct {
	// Reserve is optional. It is called with the memory that the pages are about to need, and may wait or refuse.
	Reserve func(ctx context.Context, totalBytes int64) error

	heldBytes int
	isLarge   bool
}

func (b *Budget) reserve(ctx context.Context, heldBytes int) error {
	switch {
	case b.Reserve == nil:
		return nil
	case heldBytes > sharedBytes:
		// Others wait for the large reader, so it should not have to wait again.
		return b.Reserve(ctx, maxHeldBytes)
	default:
		// Buffers are rounded up to a power of two.
		return b.Reserve(ctx, 2*int64(heldBytes))
	}
}

// buffers are the memory of one page.
type buffers struct {
	budget *Budget
	pooled []*[]byte
	bytes  int
}

// get returns a buffer with arbitrary content, which is valid until release.
func (b *buffers) get(ctx context.Context, size int) ([]byte, error) {
	budget := b.budget
	switch {
	case size < 0:
		return nil, errCorrupt
	case size > maxPageBytes:
		return nil, errLargePage
	case budget.heldBytes+size > maxHeldBytes:
		return nil, errLargeRow
	}
	if err := budget.reserve(ctx, budget.heldBytes+size); err != nil {
		return nil, err
	}
	if budget.heldBytes+size > sharedBytes && !budget.isLarge {
		select {
		case largeReader <- struct{}{}:
			budget.isLarge = true
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	budget.heldBytes += size
	b.bytes += size

	class := max(bits.Len(uint(max(size, 1)-1)), minPooledBits)
	if class > maxPooledBits {
		return make([]byte, size, size+paddingBytes), nil
	}
	buffer, isPooled := pools[class].Get().(*[]byte)
	if !isPooled {
		buffer = new(make([]byte, 1<<class+paddingBytes))
	}
	b.pooled = append(b.pooled, buffer)
	return (*buffer)[: size : size+paddingBytes], nil
}

func (b *buffers) release() {
	for _, buffer := range b.pooled {
		pools[bits.Len(uint(len(*buffer)))-1].Put(buffer)
	}
	b.budget.heldBytes -= b.bytes
	b.pooled, b.bytes = nil, 0
	if b.budget.isLarge && b.budget.heldBytes <= sharedBytes {
		b.budget.isLarge = false
		<-largeReader
	}
}
