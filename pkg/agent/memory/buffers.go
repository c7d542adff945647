/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package memory

import (
	"math/bits"
	"sync"
)

// leastReused is the capacity from which it is cheaper to keep a buffer than to have it collected.
const leastReused = 1 << 10

// free has the buffers that nobody uses, by their capacities. The collector empties it.
var free [64 * 8]sync.Pool

// BufferCapacity returns the capacity of a buffer for so many bytes. There are eight in each doubling, so it is at most an eighth
// more, as that of any allocation is.
func BufferCapacity(bytes int64) int64 {
	capacity, _ := classOf(bytes)
	return capacity
}

func classOf(bytes int64) (capacity int64, pool *sync.Pool) {
	if bytes < leastReused {
		return bytes, nil
	}
	shift := bits.Len64(uint64(bytes-1)) - 4
	steps := (bytes-1)>>shift + 1 // From 9 to 16.
	return steps << shift, &free[8*shift+int(steps)-9]
}

// GetBuffer returns an empty buffer with the Capacity for so many bytes. Behind its length there may be an earlier body.
func GetBuffer(bytes int64) []byte {
	capacity, pool := classOf(bytes)
	if pool != nil {
		if buffer, found := pool.Get().(*[]byte); found {
			return (*buffer)[:0]
		}
	}
	return make([]byte, 0, capacity)
}

// PutBuffer gives a buffer to a later call of Buffer. Nothing may read or write it any more. Where that isn't certain, leave
// the buffer to the collector.
func PutBuffer(buffer []byte) {
	if capacity, pool := classOf(int64(cap(buffer))); pool != nil && capacity == int64(cap(buffer)) {
		pool.Put(&buffer)
	}
}
