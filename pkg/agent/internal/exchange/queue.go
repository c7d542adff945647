/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"bytes"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

const (
	// batchDelay is how long the queue collects chunks before it hands them over, unless they reach flushBytes first.
	// Batching saves goroutine wakeups, which cost more than parsing a small exchange.
	batchDelay = 50 * time.Millisecond
	flushBytes = 64 << 10
	// chunkOverheadBytes is the memory of a queued chunk, apart from its data.
	chunkOverheadBytes = 128
	// minQueueBytes is each queue's minimum reservation, so that small messages still fit when memory is exhausted.
	minQueueBytes = 8 << 10
)

// chunk is a copy of bytes that the proxy forwarded on a connection, with the time and the settings of that moment.
type chunk struct {
	direction multiplex.Direction
	data      []byte
	passedAt  time.Time
	config    *configSnapshot
}

// chunkQueue hands the chunks of both directions of a connection to one consumer, in batches. Producers never wait: a
// chunk that does not fit the memory limit closes the queue. It is safe for concurrent use.
type chunkQueue struct {
	// The consumer takes the queued chunks when the batchDue timer fires or the flushed channel is signaled.
	batchDue *time.Timer
	flushed  chan struct{}

	// mu guards the fields below.
	mu     sync.Mutex
	chunks []chunk
	// waitingBytes is the memory of the queued chunks. takenBytes is the memory of the batch being processed.
	waitingBytes, takenBytes int64
	reservation              *memory.Reservation
	// end says why the queue was closed. It is nil while the queue is open.
	end *connectionEnd
}

func newChunkQueue(limiter *memory.Limiter) *chunkQueue {
	q := &chunkQueue{
		batchDue:    time.NewTimer(batchDelay),
		flushed:     make(chan struct{}, 1),
		reservation: limiter.Reserve(0),
	}
	q.reserveLocked(0)
	return q
}

// push queues a copy of c.data. It has no effect on a closed queue.
func (q *chunkQueue) push(c chunk) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.end != nil {
		return
	}

	before := q.waitingBytes
	after := before + int64(len(c.data)) + chunkOverheadBytes
	if !q.reserveLocked(q.takenBytes + after) {
		q.closeLocked(connectionEnd{err: multiplex.ErrMemoryLimit, endedAt: c.passedAt})
		return
	}
	c.data = bytes.Clone(c.data)
	q.chunks = append(q.chunks, c)
	q.waitingBytes = after

	if before == 0 {
		q.batchDue.Reset(batchDelay)
	}
	if after >= flushBytes {
		q.flush()
	}
}

// flush lets the consumer take the chunks without waiting for more.
func (q *chunkQueue) flush() {
	select {
	case q.flushed <- struct{}{}:
	default:
	}
}

// close says that no chunk follows. Only the first call has an effect.
func (q *chunkQueue) close(end connectionEnd) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.end == nil {
		q.closeLocked(end)
	}
}

func (q *chunkQueue) closeLocked(end connectionEnd) {
	q.end = &end
	q.flush()
}

// take releases the previous batch, and waits for the next one. end is not nil for the last batch.
func (q *chunkQueue) take() (batch []chunk, end *connectionEnd) {
	q.mu.Lock()
	q.takenBytes = 0
	q.reserveLocked(q.waitingBytes)
	q.mu.Unlock()

	select {
	case <-q.batchDue.C:
	case <-q.flushed:
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	batch, q.chunks = q.chunks, nil
	q.takenBytes, q.waitingBytes = q.waitingBytes, 0
	return batch, q.end
}

// discard closes the queue, and releases all its memory. take must not be called afterwards.
func (q *chunkQueue) discard() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.end = &connectionEnd{}
	q.chunks = nil
	q.batchDue.Stop()
	q.reservation.Release()
}

func (q *chunkQueue) reserveLocked(size int64) bool {
	return q.reservation.Resize(max(size, minQueueBytes))
}
