/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"context"
	"slices"
	"sort"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// A body of up to maxKeptBodyBytes is never dropped, because the rest of its event takes about as much memory.
const maxKeptBodyBytes = minBufferBytes

// pause is the time in which a Recorder does not know its settings yet. It costs no exchange: the bodies of the waiting
// events are dropped as the memory fills, and the pause ends if the events fill it even so.
type pause struct {
	// arguments are the settings that the pod has started with, and config records whatever later ones may ask for.
	arguments, config *configSnapshot
	// withUnsampled is config, but also records what later settings may need of unsampled exchanges.
	withUnsampled *configSnapshot
	startedAt     time.Time
	onFull        func()
	// resumed is closed when the pause ends.
	resumed chan struct{}

	// The fields below belong to the goroutine of Recorder.Run.

	jobs []*eventJob
	// forbidden and allowed are the jobs with a body that can be dropped, by what the arguments say about it. Both are
	// sorted by size.
	forbidden, allowed []*eventJob
}

// keepsBodies reports whether the waiting events must keep their bodies, because their format has no event without one.
func (p *pause) keepsBodies() bool {
	return p.arguments.Profile == agentconfig.ProfileKServe
}

// endsWhenFull reports whether an early end saves exchanges. It is false if that would lose every waiting event, which
// is worse than shedding. p may be nil.
func (p *pause) endsWhenFull() bool {
	return p != nil && (!p.keepsBodies() || p.arguments.Payload != agentconfig.PayloadAll)
}

// waitForResume collects the jobs of a pause, and returns them when it ends or ctx is done.
func (w *worker) waitForResume(ctx context.Context) []*eventJob {
	p := w.configs.pause.Load()
	if p == nil {
		return nil
	}
	for {
		select {
		case <-p.resumed:
			return p.takeJobs()
		case <-ctx.Done():
			return p.takeJobs()
		case job := <-w.queue.jobs:
			if len(p.jobs) == 0 {
				w.queue.setOldest(job.queuedAt)
			}
			p.add(job)
			for len(w.queue.jobs) > 0 {
				p.add(<-w.queue.jobs)
			}
			w.relievePause(p)
		}
	}
}

func (p *pause) add(job *eventJob) {
	p.jobs = append(p.jobs, job)
	if job.heldRequest != nil {
		job.heldRequest.reservation.Commit() // Only the request of an open exchange can be reclaimed.
	}
	size := job.releasableBytes()
	if p.keepsBodies() || size == 0 {
		return
	}
	list := &p.allowed
	if p.forbidsBody(job) {
		list = &p.forbidden
	}
	index := sort.Search(len(*list), func(i int) bool { return (*list)[i].releasableBytes() > size })
	*list = slices.Insert(*list, index, job)
}

// releasableBytes returns the memory that releaseBody would free.
func (j *eventJob) releasableBytes() (size int64) {
	if j.bodyBytes() > maxKeptBodyBytes {
		size = j.bodyBytes()
	}
	if j.heldRequest != nil {
		size += j.heldRequest.releasableBytes()
	}
	return size
}

// forbidsBody reports whether the body of a job would not leave the pod if the settings were those of the arguments.
func (p *pause) forbidsBody(job *eventJob) bool {
	request := job.early.request
	config := p.arguments.forRequest(request)
	return config.Off || config.Payload != agentconfig.PayloadAll || config.excludesByMode(job) || !job.info.Sampled ||
		filterRequest(request, &config.Settings) == skipRequest
}

// takeLargest returns the next job whose body is to be dropped, or nil if there is none.
func (p *pause) takeLargest() *eventJob {
	for _, list := range []*[]*eventJob{&p.forbidden, &p.allowed} {
		if last := len(*list) - 1; last >= 0 {
			job := (*list)[last]
			*list = slices.Delete(*list, last, last+1)
			return job
		}
	}
	return nil
}

func (p *pause) takeJobs() []*eventJob {
	jobs := p.jobs
	p.jobs, p.forbidden, p.allowed = nil, nil, nil
	return jobs
}

// relievePause drops as few bodies as it must, and ends the pause if that is not enough.
func (w *worker) relievePause(p *pause) {
	for w.limiter.Exceeds(memory.PausedBodyUsage) && w.configs.pause.Load() != nil {
		job := p.takeLargest()
		if job == nil {
			break
		}
		before := job.reservation.Bytes()
		w.releaseBody(job)
		w.queue.add(0, job.reservation.Bytes()-before)
	}

	isFull := w.limiter.Backlog() > memory.EndPauseBacklog || w.limiter.Exceeds(memory.EndPauseUsage)
	if isFull && p.endsWhenFull() && len(w.queue.jobs) == 0 { // A further job may have a body to drop.
		p.onFull()
	}
}

// releaseBody frees the bodies of a job, and keeps what its events need of them.
func (w *worker) releaseBody(job *eventJob) {
	defer func() {
		if recover() != nil {
			w.panics.Log("recovered from a panic while omitting a body")
		}
	}()

	if job.heldRequest != nil {
		w.releaseBody(job.heldRequest)
	}
	if job.bodyBytes() <= maxKeptBodyBytes {
		return
	}
	w.prepareBody(job)
	var retainedBytes int64
	if job.response == nil {
		retainedBytes = job.builder.ReleaseRequest(job.info, job.body)
	} else {
		retainedBytes = job.builder.ReleaseResponse(job.info, job.response)
	}
	job.streamReservation.Release()
	job.reservation.Resize(job.info.EventOverhead(job.body) + retainedBytes)
}
