/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"context"
	"errors"
	"time"
)

const (
	// maxReceivingBytes bounds the events that are being received or stored, apart from the one with the overdraft.
	// Until it is durable, an event takes a small multiple of its size in memory.
	maxReceivingBytes = 64 << 20
	// chunkBytes is the unit of a reservation. The first chunk of an event is free, so most events never wait.
	chunkBytes = 32 << 10
	// maxBudgetWait is how long an event waits for a chunk.
	maxBudgetWait = 30 * time.Second
)

var errBudgetExhausted = errors.New("too many concurrent events: the receive buffer is full")

// memoryBudget bounds the memory for events. Both channels are semaphores: a send acquires, a receive releases.
type memoryBudget struct {
	chunks chan struct{}
	// overdraft lets one event exceed the budget. Without it, events that each hold a part of the budget would wait
	// for each other.
	overdraft chan struct{}
}

func newMemoryBudget(sizeBytes int) *memoryBudget {
	return &memoryBudget{
		chunks:    make(chan struct{}, sizeBytes/chunkBytes),
		overdraft: make(chan struct{}, 1),
	}
}

// reservation is one event's share of a budget. It grows with the bytes that arrive, not with the announced length, so
// a sender cannot hold memory without sending.
type reservation struct {
	budget       *memoryBudget
	chunks       int
	hasOverdraft bool
}

// sizeBytes returns how much of the event may be read.
func (r *reservation) sizeBytes() int {
	return (1 + r.chunks) * chunkBytes
}

// covers reports whether an event of the given size needs no further chunk.
func (r *reservation) covers(sizeBytes int) bool {
	return r.hasOverdraft || sizeBytes <= r.sizeBytes()
}

// grow waits for another chunk or for the overdraft. Its only error is errBudgetExhausted.
func (r *reservation) grow(ctx context.Context) error {
	select {
	case r.budget.chunks <- struct{}{}:
		r.chunks++
		return nil
	default:
	}

	ctx, cancel := context.WithTimeout(ctx, maxBudgetWait)
	defer cancel()
	select {
	case r.budget.chunks <- struct{}{}:
		r.chunks++
	case r.budget.overdraft <- struct{}{}:
		r.hasOverdraft = true
	case <-ctx.Done():
		return errBudgetExhausted
	}
	return nil
}

func (r *reservation) release() {
	for range r.chunks {
		<-r.budget.chunks
	}
	if r.hasOverdraft {
		<-r.budget.overdraft
	}
}
