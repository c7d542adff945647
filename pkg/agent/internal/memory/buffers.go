/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package memory

import (
	"math/bits"
	"sync"
)

const (
	// minPooledBytes is the smallest buffer for which pooling is cheaper than garbage collection.
	minPooledBytes = 1 << 10
	// classesPerDoubling is the number of size classes between one power of two and the next.
	classesPerDoubling = 8
)

// bufferPools holds unused buffers, indexed by size class. The garbage collector drains the pools.
var bufferPools [64 * classesPerDoubling]sync.Pool

// BufferCapacity returns the capacity of the buffer that GetBuffer returns for size bytes. The capacity exceeds size by
// at most 1/8, which is similar to the rounding of Go's allocator.
func BufferCapacity(size int64) int64 {
	capacity, _ := sizeClass(size)
	return capacity
}

// sizeClass rounds size up to its size class. The pool is nil if the size is too small to be pooled.
func sizeClass(size int64) (capacity int64, pool *sync.Pool) {
	if size < minPooledBytes {
		return size, nil
	}

	// Keep the four most significant bits, rounding up. The capacity is then 9 to 16 units of 1<<shift bytes.
	shift := bits.Len64(uint64(size-1)) - 4
	units := (size-1)>>shift + 1
	index := classesPerDoubling*shift + int(units) - (classesPerDoubling + 1)
	return units << shift, &bufferPools[index]
}

// GetBuffer returns an empty buffer with a capacity of BufferCapacity(size). The buffer is not zeroed: its capacity
// may still contain an earlier body.
func GetBuffer(size int64) []byte {
	capacity, pool := sizeClass(size)
	if pool != nil {
		if buffer, ok := pool.Get().(*[]byte); ok {
			return (*buffer)[:0]
		}
	}
	return make([]byte, 0, capacity)
}

// PutBuffer makes a buffer available to GetBuffer, if its capacity matches a size class. Nothing may read or write
// the buffer afterwards. When in doubt, leave the buffer to the garbage collector.
func PutBuffer(buffer []byte) {
	capacity, pool := sizeClass(int64(cap(buffer)))
	if pool != nil && capacity == int64(cap(buffer)) {
		pool.Put(new(buffer)) // With &buffer, each call would allocate.
	}
}
