/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package memory_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
)

// TestABufferIsEmptyAndAsLargeAsItsReservation, whatever was given back before.
func TestABufferIsEmptyAndAsLargeAsItsReservation(t *testing.T) {
	for bytes := int64(0); bytes < 1<<20; bytes += 1 + bytes/100 {
		memory.PutBuffer(make([]byte, bytes))
		buffer, capacity := memory.GetBuffer(bytes), memory.BufferCapacity(bytes)
		if len(buffer) > 0 || int64(cap(buffer)) != capacity || capacity < bytes || capacity > bytes+bytes/8 {
			t.Fatalf("for %d bytes: a capacity of %d, and a buffer with %d of %d", bytes, capacity, len(buffer), cap(buffer))
		}
		memory.PutBuffer(buffer[:bytes])
	}
}
