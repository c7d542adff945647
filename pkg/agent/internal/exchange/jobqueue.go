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

// unbuiltCounter counts the jobs from their entry into the queue until their events are handed over. It is safe for
// concurrent use.
type unbuiltCounter struct {
	events, bytes atomic.Int64
	// oldest is when the job at the head of the queue was queued, as the time since epoch, or 0 if there is none.
	oldest atomic.Int64
	epoch  time.Time
}

func (c *unbuiltCounter) now() time.Duration { return max(time.Since(c.epoch), 1) }

func (c *unbuiltCounter) setOldest(queuedAt time.Duration) { c.oldest.Store(int64(queuedAt)) }

func (c *unbuiltCounter) add(events, bytes int64) {
	c.events.Add(events)
	c.bytes.Add(bytes)
}

// enqueue queues a job without blocking. The memory for the event, apart from its body, comes from eventsReservation as
// far as possible. If the memory limit is reached or the queue is full, the event is lost.
func (r *Recorder) enqueue(job *eventJob, eventsReservation *memory.Reservation) (isQueued bool) {
	if job.reserve(eventsReservation) {
		job.queuedAt = r.unbuilt.now()
		r.unbuilt.add(1, job.reservation.Bytes())
		select {
		case r.jobs <- job:
			return true
		default:
			r.unbuilt.add(-1, -job.reservation.Bytes())
		}
	}
	job.streamReservation.Release()
	job.usageReservation.Release()
	r.dropHeldRequest(job.heldRequest, event.LostMemory)
	r.skip(job, event.LostMemory)
	return false
}

// takeBatch returns first, and the jobs behind it in the queue that should be built at the same time. Builders reserve
// their working memory, so too large a batch would cost bodies. A compressed body may need any amount, and ends it.
func (r *Recorder) takeBatch(first *eventJob) []*eventJob {
	const maxJobs = 256
	batch := []*eventJob{first}
	room := min(r.limiter.Limit()/memory.BuildBatchDivisor, r.limiter.FreeWithHeadroom()/memory.BuildBatchFreeDivisor)
	isParallel := r.unbuilt.now()-first.queuedAt >= parallelDelay && runtime.GOMAXPROCS(0) > 1
	for isParallel && len(batch) < maxJobs && len(r.jobs) > 0 {
		for job := batch[len(batch)-1]; job != nil; job = job.heldRequest {
			room -= job.reservation.Bytes() + job.streamReservation.Bytes() + job.body.PackedBytes
			if room <= 0 || job.body.IsCompressed() || job.body.MessageEncoding != "" {
				return batch
			}
		}
		batch = append(batch, <-r.jobs)
	}
	return batch
}
