/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// Above promptJobsPerSecond, Run waits for collectDelay whenever it has emptied the queue. Events that are built and
// sent together share their wakeups and find the CPU's caches warm. At a lower rate, few would join a waiting one.
const (
	promptJobsPerSecond, promptJobsBurst = 500, 50
	collectDelay                         = 2 * time.Millisecond
)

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

// sendUsage sends the usage event of a response's job, if it has one. Both bodies must have been processed.
func (r *Recorder) sendUsage(job *eventJob) {
	reservation := job.usageReservation
	if !job.info.HasUsageEvent {
		reservation.Release()
		return
	}
	if reservation == nil {
		reservation = r.limiter.Reserve(0) // The setting has arrived after the exchange.
	}
	lose := func(reason string) {
		reservation.Release()
		r.sender.RecordLostUsage(reason, 1)
	}
	defer func() {
		if recover() != nil {
			r.panics.Log("recovered from a panic while building a usage event; the event is lost")
			lose(event.LostPanic)
		}
	}()

	switch e := job.builder.Usage(job.info, job.response); {
	case e == nil:
		lose(event.LostPanic) // Nothing else leaves a response unread.
	case !reservation.Resize(job.info.BuiltEventOverhead(e) + int64(cap(e.Data()))):
		lose(event.LostMemory)
	default:
		reservation.MarkUndelivered()
		r.send(e, job, reservation)
	}
}

func (r *Recorder) recordOmitted(reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.omittedCounts[reason]++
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
