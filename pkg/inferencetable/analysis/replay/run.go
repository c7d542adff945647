/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

// Results are returned in order, so those behind a slow request have to wait. These limits bound them.
const (
	maxWaitingResults = 1000
	maxWaitingBytes   = 64 << 20
)

// job is one request of a run. Its result is valid once done is closed.
type job struct {
	recorded *table.Exchange
	// started is when a worker took the job. Only the dispatcher uses it.
	started time.Time
	result  Result
	done    chan struct{}
	// consumed is closed once the consumer has had the result.
	consumed chan struct{}
	// reservation holds the job's part of the table server's memory budget until its result is consumed.
	reservation *membudget.Scope
}

func (j *job) isDone() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// weight estimates the memory of the job. The new response is about as large as the recorded one.
func (j *job) weight() int64 {
	requestBytes := len(j.recorded.Request) + len(j.recorded.RequestBinary)
	responseBytes := len(j.recorded.Response) + len(j.recorded.ResponseBinary)
	return min(int64(requestBytes+2*responseBytes), maxWaitingBytes)
}

// exceedsWeight reports whether the new response is much larger than the recorded one, so that job.weight has
// underestimated the job's memory.
func (j *job) exceedsWeight() bool {
	const toleratedBytes = 256 << 10

	return len(j.result.Replayed.ResponseBody().Data) > len(j.recorded.ResponseBody().Data)+toleratedBytes
}

// run is the state of one call of [Replayer.Run].
type run struct {
	// work feeds the workers. ordered passes the same jobs to the consumer in their original order.
	work    chan *job
	ordered chan *job
	memory  *semaphore.Weighted

	keepsConcurrency bool
	// running lists the jobs that may be unfinished, if keepsConcurrency is set.
	running []*job
}

// Run replays exchanges concurrently, and yields the results in the same order. If exchanges yields an error or ctx is
// done, the results that have arrived are followed by that error, so a partial run never looks complete.
//
// exchanges is read in another goroutine, which has ended when the loop over the results ends.
func (r *Replayer) Run(ctx context.Context, exchanges iter.Seq2[*table.Exchange, error]) iter.Seq2[Result, error] {
	return func(yield func(Result, error) bool) {
		var goroutines sync.WaitGroup
		defer goroutines.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		state := run{
			work:    make(chan *job),
			ordered: make(chan *job, maxWaitingResults),
			memory:  semaphore.NewWeighted(maxWaitingBytes),

			keepsConcurrency: r.options.KeepConcurrency,
		}
		for range r.options.Concurrency {
			goroutines.Go(func() {
				for next := range state.work {
					next.result = r.Send(ctx, next.recorded)
					// A request that was canceled is not a failure of the model.
					if ctx.Err() != nil && (next.result.Failure != nil || next.result.EvaluationError != nil) {
						return
					}
					if r.options.OnResult != nil {
						r.options.OnResult(next.result)
					}
					exceedsWeight := next.exceedsWeight()
					close(next.done)
					// Wait until an oversized result is consumed, so that such results cannot pile up behind a slow request.
					if exceedsWeight {
						select {
						case <-next.consumed:
						case <-ctx.Done():
						}
					}
				}
			})
		}
		var dispatchErr error
		goroutines.Go(func() {
			defer close(state.ordered)
			defer close(state.work)
			dispatchErr = state.dispatch(ctx, exchanges, pacer{rate: r.options.Rate, keepTiming: r.options.KeepTiming})
		})

		for next := range state.ordered {
			select {
			case <-next.done:
			case <-ctx.Done():
				goroutines.Wait()
			}
			if !next.isDone() {
				continue
			}
			if err := next.result.budgetErr; err != nil {
				yield(Result{}, err)
				return
			}
			state.memory.Release(next.weight())
			if !yield(next.result, nil) {
				return
			}
			next.reservation.Release()
			close(next.consumed)
		}
		if err := cmp.Or(ctx.Err(), dispatchErr); err != nil {
			yield(Result{}, err)
		}
	}
}

// dispatch starts a job for each exchange when it is due.
func (r *run) dispatch(ctx context.Context, exchanges iter.Seq2[*table.Exchange, error], pacer pacer) error {
	for recorded, err := range exchanges {
		if err != nil {
			return err
		}
		if err := retry.Sleep(ctx, pacer.delay(time.Now(), recorded.Time)); err != nil {
			return err
		}
		if err := r.awaitTurn(ctx, recorded); err != nil {
			return err
		}
		next := &job{recorded: recorded, done: make(chan struct{}), consumed: make(chan struct{})}
		if err := r.memory.Acquire(ctx, next.weight()); err != nil {
			return err
		}
		next.reservation = membudget.NewScope(ctx)
		if err := next.reservation.Reserve(ctx, recorded.SizeBytes()+next.weight()); err != nil {
			return err
		}
		for _, queue := range []chan *job{r.ordered, r.work} {
			select {
			case queue <- next:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if r.keepsConcurrency {
			next.started = time.Now()
			r.running = append(r.running, next)
		}
	}
	return ctx.Err()
}

// awaitTurn delays a request so that it overlaps with earlier requests only as it did when it was recorded. If an
// earlier request had already ended then, or has no recorded duration, awaitTurn waits for its replay to finish.
// Otherwise it waits at most until that replay has run for the recorded gap between the two start times.
func (r *run) awaitTurn(ctx context.Context, recorded *table.Exchange) error {
	for _, earlier := range r.running {
		offset := recorded.Time.Time().Sub(earlier.recorded.Time.Time())
		var overlapBegins <-chan time.Time
		if duration := earlier.recorded.DurationMS; duration != nil && offset.Milliseconds() < *duration {
			overlapBegins = time.After(offset - time.Since(earlier.started))
		}
		select {
		case <-earlier.done:
		case <-overlapBegins:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r.running = slices.DeleteFunc(r.running, (*job).isDone)
	return nil
}

// pacer schedules the requests of a run, relative to the first one.
type pacer struct {
	rate       float64
	keepTiming bool

	scheduled     int
	start         time.Time
	firstRecorded table.Timestamp
}

// delay returns how long the next request has to wait. It is negative if the request is overdue.
func (p *pacer) delay(now time.Time, recorded table.Timestamp) time.Duration {
	if p.scheduled == 0 {
		p.start = now
		p.firstRecorded = recorded
	}
	var offset time.Duration
	switch {
	case p.keepTiming:
		offset = recorded.Time().Sub(p.firstRecorded.Time())
	case p.rate > 0:
		offset = time.Duration(float64(p.scheduled) / p.rate * float64(time.Second))
	}
	p.scheduled++
	return offset - now.Sub(p.start)
}
