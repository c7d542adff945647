/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// maxQueuedJobs caps the queue of events to build, however large the memory limit is. Every job reserves at least
// event.MinOverhead bytes, so a smaller memory limit bounds the queue first.
const maxQueuedJobs = 1 << 16

// eventJob is a finished request or response that is waiting to be turned into an event.
type eventJob struct {
	info    *event.Exchange
	builder *event.Builder
	body    *event.Body
	// packed is unpacked only when the event is built, so that streams which end together do not all expand at once.
	packed packedFrames
	// reservation accounts for body and packed.
	reservation *memory.Reservation
	// response is set only for a response or failure event.
	response *event.Response
	// streamReservation accounts for response.Stream, and may be nil.
	streamReservation *memory.Reservation
	// usageReservation is the memory for the usage event that follows a response. It may be nil.
	usageReservation *memory.Reservation
	// heldRequest is the request that has waited for this response, or nil.
	heldRequest *eventJob
	// skipReason is the event.Filtered* or event.Lost* reason why the body has no event, if that is known.
	skipReason string
	// early is nil unless the exchange began during a pause.
	early *earlyExchange
	// queuedAt is a result of unbuiltCounter.now.
	queuedAt time.Duration
}

// Run builds events until ctx is done. It then processes the jobs that are still queued and returns.
func (r *Recorder) Run(ctx context.Context) {
	earlyJobs := r.waitForResume(ctx)
	resumedAt := r.unbuilt.now()
	processQueued := func(job *eventJob) {
		r.unbuilt.setOldest(max(job.queuedAt, resumedAt)) // The pause does not count as a slow build.
		size := job.reservation.Bytes()
		r.countEarlyWithoutUsage()
		r.process(job)
		r.unbuilt.add(-1, -size)
		if len(r.jobs) == 0 {
			r.unbuilt.setOldest(0)
		}
	}

	for i, job := range earlyJobs {
		earlyJobs[i] = nil
		processQueued(job)
	}
	for {
		select {
		case job := <-r.jobs:
			processQueued(job)
		case <-ctx.Done():
			for len(r.jobs) > 0 {
				processQueued(<-r.jobs)
			}
			r.countEarlyWithoutUsage()
			return
		}
	}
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

// skip releases a job that has no event, and counts that under its skipReason, or else under reason.
func (r *Recorder) skip(job *eventJob, reason string) {
	job.reservation.Release()
	switch reason = cmp.Or(job.skipReason, reason); {
	case reason == event.LostShed: // It was counted when its exchange began, together with its weight.
	case slices.Contains(event.LostReasons, reason):
		r.sender.RecordLost(reason)
	default:
		r.sender.RecordFiltered(reason)
	}
}

// process builds the events of a job and hands them to the Sender.
func (r *Recorder) process(job *eventJob) {
	r.processBody(job)
	if job.response != nil {
		r.processHeldRequest(job, job.info.IsSelected())
		r.sendUsage(job)
	}
}

// processBody sends the event for the job's own body, unless that is skipped. A panic loses only this event.
func (r *Recorder) processBody(job *eventJob) {
	defer job.streamReservation.Release()
	defer func() {
		if recover() != nil {
			r.panics.Log("recovered from a panic while building an event; the event is lost")
			r.skip(job, event.LostPanic)
		}
	}()

	if job.heldRequest != nil && job.heldRequest.skipReason == "" {
		job.response.BeforeEvent = func() { r.processHeldRequest(job, true) }
	}
	if job.early != nil {
		job.skipReason = cmp.Or(job.skipReason, r.settle(job))
	}

	var e *event.Event
	var reason string
	switch {
	case job.skipReason == "":
		r.prepareBody(job)
		e, reason = job.buildEvent()
	case job.info.HasUsageEvent:
		r.prepareBody(job)
		job.builder.ReadForUsage(job.info, job.body, job.response)
	}
	if e == nil || reason == event.OmittedSampling {
		memory.PutBuffer(job.body.Data) // The attributes are copies.
		job.body.Data = nil
	}

	switch {
	case e == nil:
		r.skip(job, reason)
	case job.info.IsShed:
		job.reservation.Release()
		r.recordShedEvent(job.info)
	default:
		if reason != "" {
			r.recordOmitted(reason)
		}
		job.reservation.Resize(job.info.BuiltEventOverhead(e) + int64(cap(e.Data())))
		r.send(e, job.info, job.reservation)
	}
}

func (r *Recorder) send(e *event.Event, info *event.Exchange, reservation *memory.Reservation) {
	r.omittedAttributes.Add(uint64(event.OmittedAttributeCount(e)))
	r.sender.Enqueue(e, info.Origin(), reservation)
}

// prepareBody makes the body of a job ready to be decoded.
func (r *Recorder) prepareBody(job *eventJob) {
	job.packed.unpack(job.body, job.reservation, func(tryReserve func() bool) bool {
		return job.info.Sampled && r.reclaimFrames(tryReserve)
	})
	// Decompressing or merging a body needs additional memory.
	if job.body.IsCompressed() || job.body.MessageEncoding != "" {
		job.body.RoomBytes = r.roomForLargeBody()
	}
	reservedBytes := job.reservation.Bytes()
	job.body.TryReserve = func(extraBytes int64) bool {
		tryReserve := func() bool { return job.reservation.ResizeWithHeadroom(reservedBytes + extraBytes) }
		if tryReserve() {
			return true
		}
		if job.streamReservation == nil {
			return false
		}
		return r.reclaimFrames(tryReserve)
	}
}

// bodyBytes returns the memory that the job's body takes, in all its forms.
func (j *eventJob) bodyBytes() int64 {
	return j.packed.memoryBytes + int64(cap(j.body.Data)) + j.streamReservation.Bytes()
}

// reserve reserves memory for the job's event, counts it toward the delivery backlog, and reports whether it fits. It
// first draws on eventsReservation, the memory set aside when the exchange began, which may be nil.
func (j *eventJob) reserve(eventsReservation *memory.Reservation) bool {
	overhead := j.info.EventOverhead(j.body)
	j.reservation.Take(eventsReservation, overhead)
	j.reservation.MarkUndelivered()
	return j.reservation.Resize(overhead + j.packed.memoryBytes + int64(cap(j.body.Data)))
}

// buildEvent builds the job's event. The results are as for event.Builder.Request.
func (j *eventJob) buildEvent() (e *event.Event, reason string) {
	// Without the pool, a long chat with one redacted value would cause a garbage collection every few requests.
	var redacted []byte
	j.body.NewBuffer = func(size int) []byte {
		redacted = memory.GetBuffer(int64(size))
		return redacted
	}
	if j.response != nil {
		e, reason = j.builder.Response(j.info, j.response)
	} else {
		e, reason = j.builder.Request(j.info, j.body)
	}
	// The Sender recycles only the buffer of the event.
	if e != nil && len(e.Data()) > 0 && cap(redacted) > 0 && &e.Data()[0] == &redacted[:1][0] {
		memory.PutBuffer(j.body.Data)
		j.body.Data = nil
	}
	return e, reason
}
