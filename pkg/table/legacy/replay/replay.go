/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package replay sends recorded requests to another model, and says how its answers differ.
package replay

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/url"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// Options say how to replay.
type Options struct {
	// To is the new model. The recorded paths follow its own.
	To *url.URL
	// AsModel is the name that the new model has there, or empty if it is the recorded one.
	AsModel string
	// Concurrency bounds the open requests.
	Concurrency int
	// Rate is how many requests are sent in a second. 0: as fast as they are answered.
	Rate float64
	// AsRecorded sends each request at its recorded distance from the first one.
	AsRecorded bool
	// Timeout bounds a request, with the pauses that the model asks for.
	Timeout time.Duration
	// Header is sent with each request, such as Authorization: the table has no headers.
	Header map[string]string
	Rules
	// Baseline is the recorded model, or nil. It is asked again, so that its own noise is known. It has headers of its own.
	Baseline       *url.URL
	BaselineHeader map[string]string
	// Judge says which of two answers of language models is better, or is nil.
	Judge *Judge
}

// What came of a request. They are in the column outcome.
const (
	Same    = "same"
	Changed = "changed"
	// Better, Worse and Tie are changed answers that a judge has seen.
	Better = "better"
	Worse  = "worse"
	Tie    = "tie"
	// Failed requests have no usable answer, and had one. Those that FailedBefore had none, either.
	Failed       = "failed"
	FailedBefore = "failed before"
	// New answers have none to be compared with.
	New = "new"
)

// Answer is what came of one request.
type Answer struct {
	// Before is the recorded exchange, and Now the new one. It has the same time and correlation id, and the outcome.
	Before, Now *table.Exchange
	// Why says why there is no usable answer.
	Why error
	Difference
	// Problem says why the baseline or the judge didn't help.
	Problem error
	// Chance says that the baseline's answer is farther from the other two than they are from each other.
	Chance bool
}

// worker has the connections for one request at a time.
type worker struct {
	*Options
	to, baseline *caller
}

func (o *Options) worker() *worker {
	w := &worker{Options: o, to: o.caller(o.To)}
	if o.Baseline != nil {
		old := *o
		old.AsModel, old.Header = "", o.BaselineHeader
		w.baseline = old.caller(o.Baseline)
	}
	return w
}

func (w *worker) close() {
	w.to.client.CloseIdleConnections()
	if w.baseline != nil {
		w.baseline.client.CloseIdleConnections()
	}
}

// do sends a request, and compares the answers.
func (w *worker) do(ctx context.Context, before *table.Exchange) (a Answer) {
	a.Before = before
	a.Now, a.Why = w.to.call(ctx, before)
	switch failed := before.Failed != nil && *before.Failed; {
	case a.Why != nil && failed:
		a.Now.Outcome = FailedBefore
	case a.Why != nil:
		a.Now.Outcome = Failed
	case failed || before.ResponseBytes == nil:
		a.Now.Outcome = New
	default:
		a.Difference = w.Compare(before, a.Now)
		speaks := generatesText(before.Decoder().Operation())
		if speaks && w.baseline != nil {
			a.Difference, a.Chance, a.Problem = w.withoutNoise(ctx, a)
		}
		a.Now.Outcome = Same
		if a.Changed > 0 {
			a.Now.Outcome = Changed
		} else if a.Hidden {
			a.Now.Outcome = New
		}
		if a.Changed > 0 && speaks && w.Judge != nil {
			ctx, cancel := context.WithTimeout(ctx, w.Timeout)
			defer cancel()
			if outcome, err := w.Judge.judge(ctx, a); err == nil {
				a.Now.Outcome = outcome
			} else {
				a.Problem = err
			}
		}
	}
	return a
}

// withoutNoise asks a language model that was recorded once more. The new answer is the same if it is no farther from the recorded
// model's answers than these are from each other. Of three answers that one model gives, each is the odd one equally often.
func (w *worker) withoutNoise(ctx context.Context, a Answer) (difference Difference, chance bool, err error) {
	difference = a.Difference
	again, err := w.baseline.call(ctx, a.Before)
	if err != nil {
		return difference, false, fmt.Errorf("call the baseline: %w", err)
	}
	other, noise := w.Compare(again, a.Now), w.Compare(a.Before, again).Changed
	chance = min(other.Changed, noise) > difference.Changed
	if other.Changed < difference.Changed {
		difference = other
	}
	if difference.Changed <= noise {
		difference = Difference{}
	}
	return difference, chance, nil
}

// job is a request on its way. Its answer goes to a place that keeps the order.
type job struct {
	request *table.Exchange
	answer  chan<- result
}

type result struct {
	Answer
	err error
}

// Run replays requests, and gives the answers in the same order.
func Run(ctx context.Context, requests iter.Seq2[*table.Exchange, error], o Options) iter.Seq2[Answer, error] {
	return func(yield func(Answer, error) bool) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		jobs := make(chan job)
		for range o.Concurrency {
			go func() {
				w := o.worker()
				defer w.close()
				for j := range jobs {
					j.answer <- result{Answer: w.do(ctx, j.request)}
				}
			}()
		}
		// A slow request holds up the results of as many others as there is room for.
		const most, mostBytes = 1000, 64 << 20
		results, room := make(chan chan result, most), semaphore.NewWeighted(mostBytes)
		// The new answer is about as long as the recorded one.
		sizeOf := func(x *table.Exchange) int64 {
			return min(int64(len(x.Request)+len(x.RequestBinary)+2*len(x.Response)+2*len(x.ResponseBinary)), mostBytes)
		}
		ended := make(chan struct{})
		defer func() {
			stop()
			<-ended // The caller may read what requests has noted.
		}()
		go func() {
			defer close(ended)
			defer close(results)
			defer close(jobs)
			pace := pace{Options: &o, start: time.Now()}
			for x, err := range requests {
				if err == nil {
					err = cmp.Or(pace.wait(ctx, x), room.Acquire(ctx, sizeOf(x)))
				}
				answer := make(chan result, 1)
				if err != nil {
					answer <- result{err: err}
				}
				select {
				case results <- answer:
				case <-ctx.Done():
					return
				}
				if err != nil {
					return
				}
				select {
				case jobs <- job{x, answer}:
				case <-ctx.Done():
					return
				}
			}
		}()
		for next := range results {
			var r result
			select {
			case r = <-next:
			case <-ctx.Done():
				r.err = ctx.Err()
			}
			if r.err == nil {
				room.Release(sizeOf(r.Before))
			}
			if !yield(r.Answer, r.err) || r.err != nil {
				return
			}
		}
		if err := ctx.Err(); err != nil {
			// Without it, half a replay would look like a whole one.
			yield(Answer{}, err)
		}
	}
}

// Once sends the request of one exchange, and compares the answer with the recorded one.
func Once(ctx context.Context, x *table.Exchange, o Options) Answer {
	w := o.worker()
	defer w.close()
	return w.do(ctx, x)
}

// pace says when to send the next request.
type pace struct {
	*Options
	start time.Time
	sent  int
	first table.Micros
}

func (p *pace) wait(ctx context.Context, x *table.Exchange) error {
	due := p.start
	switch {
	case p.AsRecorded:
		p.first = cmp.Or(p.first, x.Time)
		due = due.Add(x.Time.Time().Sub(p.first.Time()))
	case p.Rate > 0:
		due = due.Add(time.Duration(float64(p.sent) / p.Rate * float64(time.Second)))
	}
	p.sent++
	if wait := time.Until(due); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
