/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package memory_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// Callers reserve BufferCapacity bytes, so GetBuffer must return exactly that, whatever is in the pools.
func TestGetBufferLengthAndCapacity(t *testing.T) {
	for size := int64(0); size < 1<<20; size += 1 + size/100 {
		capacity := memory.BufferCapacity(size)
		if maxCapacity := size + size/8; capacity < size || capacity > maxCapacity {
			t.Fatalf("BufferCapacity(%d): got %d, want %d to %d", size, capacity, size, maxCapacity)
		}

		memory.PutBuffer(make([]byte, size))
		buffer := memory.GetBuffer(size)
		if len(buffer) != 0 || int64(cap(buffer)) != capacity {
			t.Fatalf("GetBuffer(%d): got length %d and capacity %d, want 0 and %d",
				size, len(buffer), cap(buffer), capacity)
		}
		memory.PutBuffer(buffer[:size])
	}
}
