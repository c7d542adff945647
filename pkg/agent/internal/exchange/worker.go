/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// maxQueuedJobs caps the queue of events to build, however large the memory limit is. Every job reserves at least
// event.MinOverhead bytes, so a smaller memory limit bounds the queue first.
const maxQueuedJobs = 1 << 16

// parallelDelay is how long a job must have waited before events are built in parallel, which costs more CPU time.
const parallelDelay = 10 * time.Millisecond

// Above promptJobsPerSecond, Run waits for collectDelay whenever it has emptied the queue. Events that are built and
// sent together share their wakeups and find the CPU's caches warm. At a lower rate, few would join a waiting one.
const (
	promptJobsPerSecond, promptJobsBurst = 500, 50
	collectDelay                         = 2 * time.Millisecond
)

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
	// isHeld is true for such a request.
	isHeld bool
	// skipReason is the event.Filtered* or event.Lost* reason why the body has no event, if that is known.
	skipReason string
	// early is nil unless the exchange began during a pause.
	early *earlyExchange
	// outbox is not nil if the job's events must wait for those of earlier jobs. It collects the calls that send them.
	outbox *[]func()
	// queuedAt is a result of unbuiltCounter.now.
	queuedAt time.Duration
}

// Run builds events until ctx is done. It then processes the jobs that are still queued and returns.
func (r *Recorder) Run(ctx context.Context) {
	earlyJobs := r.waitForResume(ctx)
	resumedAt := r.unbuilt.now()
	processQueued := func(batch ...*eventJob) {
		r.unbuilt.setOldest(max(batch[0].queuedAt, resumedAt)) // The pause does not count as a slow build.
		var size int64
		for _, job := range batch {
			size += job.reservation.Bytes()
		}
		r.countEarlyWithoutUsage()
		r.processBatch(batch)
		r.unbuilt.add(-int64(len(batch)), -size)
		if len(r.jobs) == 0 {
			r.unbuilt.setOldest(0)
		}
	}

	for i, job := range earlyJobs {
		earlyJobs[i] = nil
		processQueued(job)
	}
	promptJobs := rate.NewLimiter(promptJobsPerSecond, promptJobsBurst)
	for {
		select {
		case job := <-r.jobs:
			processQueued(r.takeBatch(job)...)
			if !promptJobs.Allow() && len(r.jobs) == 0 {
				select {
				case <-time.After(collectDelay):
				case <-ctx.Done():
				}
			}
		case <-ctx.Done():
			for len(r.jobs) > 0 {
				processQueued(r.takeBatch(<-r.jobs)...)
			}
			r.countEarlyWithoutUsage()
			return
		}
	}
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

// processBatch builds the events in parallel, and hands them to the Sender, which numbers them, in the order of the
// batch. One goroutine takes all jobs of an exchange, because its events depend on each other.
func (r *Recorder) processBatch(batch []*eventJob) {
	if len(batch) == 1 {
		r.process(batch[0])
		return
	}
	byExchange := map[*event.Exchange][]*eventJob{}
	for _, job := range batch {
		job.outbox = new([]func())
		if job.heldRequest != nil {
			job.heldRequest.outbox = job.outbox
		}
		byExchange[job.info] = append(byExchange[job.info], job)
	}
	var builders errgroup.Group
	var turns sync.RWMutex
	procs := runtime.GOMAXPROCS(0)
	builders.SetLimit(procs - procs/3) // The other threads stay free for requests.
	for _, jobs := range byExchange {
		builders.Go(func() error {
			for _, job := range jobs {
				r.processAmongOthers(job, &turns)
			}
			return nil
		})
	}
	_ = builders.Wait()
	for _, job := range batch {
		for _, send := range *job.outbox {
			send()
		}
	}
}

// processAmongOthers is process for a job of a parallel batch. Builders share turns, until one of them gets no working
// memory. It then takes turns for itself, because the others may hold that memory.
func (r *Recorder) processAmongOthers(job *eventJob, turns *sync.RWMutex) {
	turns.RLock()
	isAlone, unlock := false, turns.RUnlock
	defer func() { unlock() }()
	awaitTurn := func() bool {
		if isAlone {
			return false
		}
		turns.RUnlock()
		turns.Lock()
		isAlone, unlock = true, turns.Unlock
		return true
	}
	for j := job; j != nil; j = j.heldRequest {
		j.body.AwaitTurn = awaitTurn
	}
	r.process(job)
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

	if job.response != nil {
		job.takeEarlyRequest()
	}
	if job.heldRequest != nil && job.heldRequest.skipReason == "" {
		job.response.BeforeEvent = func() { r.processHeldRequest(job, true) }
	}
	if job.early != nil {
		job.skipReason = cmp.Or(job.skipReason, r.settle(job))
		if r.holdEarlyRequest(job) {
			return
		}
	}

	var e *event.Event
	var reason string
	switch {
	case job.skipReason == "":
		r.readHeldRequest(job)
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
		if job.response != nil && job.info.IsKept() {
			r.keptExchanges.Add(1)
		}
		job.reservation.Resize(job.info.BuiltEventOverhead(e) + int64(cap(e.Data())))
		r.send(e, job, job.reservation)
	}
}

func (r *Recorder) send(e *event.Event, job *eventJob, reservation *memory.Reservation) {
	r.omittedAttributes.Add(uint64(event.OmittedAttributeCount(e)))
	if job.outbox == nil {
		r.sender.Enqueue(e, job.info.Origin(), reservation)
		return
	}
	*job.outbox = append(*job.outbox, func() { r.sender.Enqueue(e, job.info.Origin(), reservation) })
}

// prepareBody makes the body of a job ready to be decoded.
func (r *Recorder) prepareBody(job *eventJob) {
	job.packed.unpack(job.body, job.reservation, func(tryReserve func() bool) bool {
		fitsAlone := job.body.AwaitTurn != nil && job.body.AwaitTurn() && tryReserve()
		return fitsAlone || (job.info.Sampled && r.reclaimFrames(tryReserve))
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
