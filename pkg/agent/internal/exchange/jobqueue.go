/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// maxQueuedJobs caps the queue of events to build, however large the memory limit is. Every job reserves at least
// event.MinOverhead bytes, so a smaller memory limit bounds the queue first.
const maxQueuedJobs = 1 << 16

// parallelDelay is how long a job must have waited before events are built in parallel, which costs more CPU time.
const parallelDelay = 10 * time.Millisecond

// jobQueue passes jobs from the exchanges to the worker, which is its only consumer. It counts each job from its entry
// until its events are handed over. It is safe for concurrent use.
type jobQueue struct {
	limiter *memory.Limiter
	ledger  *ledger
	jobs    chan *eventJob

	events, bytes atomic.Int64
	// oldest is when the job at the head of the queue was queued, as the time since epoch, or 0 if there is none.
	oldest atomic.Int64
	epoch  time.Time
}

func (q *jobQueue) now() time.Duration { return max(time.Since(q.epoch), 1) }

func (q *jobQueue) setOldest(queuedAt time.Duration) { q.oldest.Store(int64(queuedAt)) }

func (q *jobQueue) add(events, bytes int64) {
	q.events.Add(events)
	q.bytes.Add(bytes)
}

// unbuilt returns the number of jobs, and the age of the oldest.
func (q *jobQueue) unbuilt() (events int, oldestAge time.Duration) {
	events = int(q.events.Load())
	if queuedAt := time.Duration(q.oldest.Load()); queuedAt > 0 && events > 0 {
		oldestAge = q.now() - queuedAt
	}
	return events, oldestAge
}

// enqueue queues a job without blocking. The memory for the event, apart from its body, comes from eventsReservation as
// far as possible. If the memory limit is reached or the queue is full, the event is lost.
func (q *jobQueue) enqueue(job *eventJob, eventsReservation *memory.Reservation) (isQueued bool) {
	if job.reserve(eventsReservation) {
		job.queuedAt = q.now()
		q.add(1, job.reservation.Bytes())
		select {
		case q.jobs <- job:
			return true
		default:
			q.add(-1, -job.reservation.Bytes())
		}
	}
	job.streamReservation.Release()
	job.usageReservation.Release()
	q.ledger.dropHeldRequest(job.heldRequest, event.LostMemory)
	q.ledger.skip(job, event.LostMemory)
	return false
}

// takeBatch returns first, and the jobs behind it in the queue that should be built at the same time. Builders reserve
// their working memory, so too large a batch would cost bodies. A compressed body may need any amount, and ends it.
func (q *jobQueue) takeBatch(first *eventJob) []*eventJob {
	const maxJobs = 256
	batch := []*eventJob{first}
	remainingBytes := min(
		q.limiter.Limit()/memory.BuildBatchDivisor, q.limiter.FreeWithHeadroom()/memory.BuildBatchFreeDivisor)
	isParallel := q.now()-first.queuedAt >= parallelDelay && runtime.GOMAXPROCS(0) > 1
	for isParallel && len(batch) < maxJobs && len(q.jobs) > 0 {
		for job := batch[len(batch)-1]; job != nil; job = job.heldRequest {
			remainingBytes -= job.reservation.Bytes() + job.streamReservation.Bytes() + job.body.PackedBytes
			if remainingBytes <= 0 || job.body.IsCompressed() || job.body.MessageEncoding != "" {
				return batch
			}
		}
		batch = append(batch, <-q.jobs)
	}
	return batch
}
