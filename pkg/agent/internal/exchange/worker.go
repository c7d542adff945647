/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"context"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/internal/paniclog"
)

// Above promptJobsPerSecond, Run waits for collectDelay whenever it has emptied the queue. Events that are built and
// sent together share their wakeups and find the CPU's caches warm. At a lower rate, few would join a waiting one.
const (
	promptJobsPerSecond, promptJobsBurst = 500, 50
	collectDelay                         = 2 * time.Millisecond
)

// worker builds the events of the queued jobs, and hands them to the Sender in the order of the queue. It owns a job
// from the moment that it takes it, including the jobs that wait for the end of a pause (pause.go).
type worker struct {
	sender      Sender
	limiter     *memory.Limiter
	panics      *paniclog.Logger
	configs     *configStore
	shedder     *shedder
	registry    *registry
	largeBodies *largeBodyLimits
	queue       *jobQueue
	ledger      *ledger

	omittedAttributes, keptExchanges atomic.Uint64
	// mu guards omittedByReason.
	mu              sync.Mutex
	omittedByReason map[string]uint64
}

// run implements [Recorder.Run].
func (w *worker) run(ctx context.Context) {
	earlyJobs := w.waitForResume(ctx)
	resumedAt := w.queue.now()
	processQueued := func(batch ...*eventJob) {
		w.queue.setOldest(max(batch[0].queuedAt, resumedAt)) // The pause is not treated as a slow build.
		var size int64
		for _, job := range batch {
			size += job.reservation.Bytes()
		}
		w.ledger.countEarlyWithoutUsage()
		w.processBatch(batch)
		w.queue.add(-int64(len(batch)), -size)
		if len(w.queue.jobs) == 0 {
			w.queue.setOldest(0)
		}
	}

	for i, job := range earlyJobs {
		earlyJobs[i] = nil
		processQueued(job)
	}
	promptJobs := rate.NewLimiter(promptJobsPerSecond, promptJobsBurst)
	for {
		select {
		case job := <-w.queue.jobs:
			processQueued(w.queue.takeBatch(job)...)
			if !promptJobs.Allow() && len(w.queue.jobs) == 0 {
				select {
				case <-time.After(collectDelay):
				case <-ctx.Done():
				}
			}
		case <-ctx.Done():
			for len(w.queue.jobs) > 0 {
				processQueued(w.queue.takeBatch(<-w.queue.jobs)...)
			}
			w.ledger.countEarlyWithoutUsage()
			return
		}
	}
}

// processBatch builds the events in parallel, and hands them to the Sender, which numbers them, in the order of the
// batch. One goroutine takes all jobs of an exchange, because its events depend on each other.
func (w *worker) processBatch(batch []*eventJob) {
	if len(batch) == 1 {
		w.process(batch[0])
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
	builders.SetLimit(procs - procs/3) // The other threads remain free for requests.
	for _, jobs := range byExchange {
		builders.Go(func() error {
			for _, job := range jobs {
				w.processAmongOthers(job, &turns)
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
func (w *worker) processAmongOthers(job *eventJob, turns *sync.RWMutex) {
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
	w.process(job)
}

// process builds the events of a job and hands them to the Sender.
func (w *worker) process(job *eventJob) {
	w.processBody(job)
	if job.response != nil {
		w.processHeldRequest(job, job.info.IsSelected())
		w.sendUsage(job)
	}
}

// processBody sends the event for the job's own body, unless that is skipped. A panic loses only this event.
func (w *worker) processBody(job *eventJob) {
	defer job.streamReservation.Release()
	defer func() {
		if recover() != nil {
			w.panics.Log("recovered from a panic while building an event; the event is lost")
			w.ledger.skip(job, event.LostPanic)
		}
	}()

	if job.response != nil {
		job.takeEarlyRequest()
	}
	if job.heldRequest != nil && job.heldRequest.skipReason == "" {
		job.response.BeforeEvent = func() { w.processHeldRequest(job, true) }
	}
	if job.early != nil {
		job.skipReason = cmp.Or(job.skipReason, w.settle(job))
		if w.holdEarlyRequest(job) {
			return
		}
	}

	var e *event.Event
	var reason string
	switch {
	case job.skipReason == "":
		w.readHeldRequest(job)
		w.prepareBody(job)
		e, reason = job.buildEvent()
	case job.info.HasUsageEvent:
		w.prepareBody(job)
		job.builder.ReadForUsage(job.info, job.body, job.response)
	}
	if e == nil || reason == event.OmittedSampling {
		memory.PutBuffer(job.body.Data) // The attributes are copies.
		job.body.Data = nil
	}

	switch {
	case e == nil:
		w.ledger.skip(job, reason)
	case job.info.IsShed:
		job.reservation.Release()
		w.shedder.recordShedEvent(job.info)
	default:
		if reason != "" {
			w.recordOmitted(reason)
		}
		if job.response != nil && job.info.IsKept() {
			w.keptExchanges.Add(1)
		}
		job.reservation.Resize(job.info.BuiltEventOverhead(e) + int64(cap(e.Data())))
		w.send(e, job, job.reservation)
	}
}

func (w *worker) send(e *event.Event, job *eventJob, reservation *memory.Reservation) {
	w.omittedAttributes.Add(uint64(event.OmittedAttributeCount(e)))
	if job.outbox == nil {
		w.sender.Enqueue(e, job.info.Origin(), reservation)
		return
	}
	*job.outbox = append(*job.outbox, func() { w.sender.Enqueue(e, job.info.Origin(), reservation) })
}

// sendUsage sends the usage event of a response's job, if it has one. Both bodies must have been processed.
func (w *worker) sendUsage(job *eventJob) {
	reservation := job.usageReservation
	if !job.info.HasUsageEvent {
		reservation.Release()
		return
	}
	if reservation == nil {
		reservation = w.limiter.Reserve(0) // The setting has arrived after the exchange.
	}
	lose := func(reason string) {
		reservation.Release()
		w.sender.RecordLostUsage(reason, 1)
	}
	defer func() {
		if recover() != nil {
			w.panics.Log("recovered from a panic while building a usage event; the event is lost")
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
		w.send(e, job, reservation)
	}
}

func (w *worker) recordOmitted(reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.omittedByReason[reason]++
}

func (w *worker) omittedCounts() map[string]uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.omittedByReason)
}

// prepareBody makes the body of a job ready to be decoded.
func (w *worker) prepareBody(job *eventJob) {
	job.packed.unpack(job.body, job.reservation, func(tryReserve func() bool) bool {
		fitsAlone := job.body.AwaitTurn != nil && job.body.AwaitTurn() && tryReserve()
		return fitsAlone || (job.info.Sampled && w.registry.reclaimFrames(tryReserve))
	})
	// Decompressing or merging a body needs additional memory.
	if job.body.IsCompressed() || job.body.MessageEncoding != "" {
		job.body.RoomBytes = w.largeBodies.availableBytes()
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
		return w.registry.reclaimFrames(tryReserve)
	}
}
