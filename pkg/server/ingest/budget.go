/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"context"
	"errors"
	"sync"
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

// memoryBudget bounds the memory for events. All channels are semaphores: a send acquires, a receive releases.
type memoryBudget struct {
	chunks chan struct{}
	// overdraft lets one event exceed the budget. Without it, events that each hold a part of the budget would wait
	// for each other.
	overdraft chan struct{}

	// mu guards shares, which limits each route or subject to half of the chunks. One that stalls then leaves room for
	// the largest event of another.
	mu     sync.Mutex
	shares map[string]chan struct{}
}

func newMemoryBudget(sizeBytes int) *memoryBudget {
	return &memoryBudget{
		chunks:    make(chan struct{}, sizeBytes/chunkBytes),
		overdraft: make(chan struct{}, 1),
		shares:    make(map[string]chan struct{}),
	}
}

// newReservation returns an empty reservation for an event of a sender.
func (b *memoryBudget) newReservation(sender grant) reservation {
	b.mu.Lock()
	defer b.mu.Unlock()
	share, exists := b.shares[sender.holder]
	if !exists {
		size := cap(b.chunks) / 2
		if sender.holder == unrestricted.holder {
			size = cap(b.chunks) // It stands for all senders.
		}
		share = make(chan struct{}, size)
		b.shares[sender.holder] = share
	}
	return reservation{budget: b, share: share}
}

// reservation is one event's part of a budget. It grows with the bytes that arrive, not with the announced length, so
// a sender cannot hold memory without sending.
type reservation struct {
	budget       *memoryBudget
	share        chan struct{}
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
	if err := r.acquire(ctx, r.share); err != nil || r.hasOverdraft {
		return err
	}
	if err := r.acquire(ctx, r.budget.chunks); err != nil || r.hasOverdraft {
		<-r.share
		return err
	}
	r.chunks++
	return nil
}

// acquire takes a unit of a semaphore, or else the overdraft.
func (r *reservation) acquire(ctx context.Context, semaphore chan<- struct{}) error {
	select {
	case semaphore <- struct{}{}:
		return nil
	default:
	}

	ctx, cancel := context.WithTimeout(ctx, maxBudgetWait)
	defer cancel()
	select {
	case semaphore <- struct{}{}:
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
		<-r.share
	}
	if r.hasOverdraft {
		<-r.budget.overdraft
	}
}
