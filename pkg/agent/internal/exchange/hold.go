/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// holdsRequest reports whether a request is kept in memory until its exchange ends: an unsampled one, so that its
// body can be logged if the exchange fails or matches a condition, and a skipped one if it must still be read.
func (c *configSnapshot) holdsRequest(info *event.Exchange) bool {
	if c.requestSkipReason(info) != "" {
		return c.UsageEvents || c.judgesRequest(info)
	}
	return !info.Sampled && c.Mode != agentconfig.ModeRequest
}

// isRequestSpare reports whether the body of a held request is dropped when memory is short. A compressed one cannot be
// scanned instead, so it is kept if an event is certain to need its user and its model.
func (x *exchange) isRequestSpare() bool {
	isNeeded := x.config.UsageEvents || x.info.SamplesBodies
	return x.config.holdsRequest(x.info) && (!isNeeded || !x.requestBody.IsCompressed())
}

// reserveForRequest returns an empty reservation for the body of the request, or for its scanner.
func (x *exchange) reserveForRequest() *memory.Reservation {
	if x.isRequestSpare() {
		return x.recorder.limiter.ReserveSpare()
	}
	return x.recorder.limiter.Reserve(0)
}

// readHeldRequest decodes the held request of a candidate for the conditions. job is that of the response.
func (w *worker) readHeldRequest(job *eventJob) {
	request := job.heldRequest
	if request == nil || !job.info.IsCandidate {
		return
	}
	if request.early != nil {
		request.skipReason = cmp.Or(request.skipReason, w.settle(request))
	}
	if request.skipReason == "" || (job.info.IsShed && request.skipReason == event.FilteredSampling) {
		request.reservation.Commit()
		w.prepareBody(request)
		request.builder.ReadHeldRequest(request.info, request.body)
	}
}

// processHeldRequest processes the held request of a response's job, if it still has one. isLogged is false if sampling
// leaves the exchange no events.
func (w *worker) processHeldRequest(job *eventJob, isLogged bool) {
	request := job.heldRequest
	if request == nil {
		return
	}
	job.heldRequest = nil
	request.reservation.Commit()
	switch {
	case request.skipReason != "":
	case !isLogged:
		request.skipReason = event.FilteredSampling
	case request.queuedAt > 0: // It was reserved when it was queued. See holdEarlyRequest.
	case !request.reserve(nil):
		request.skipReason = event.LostMemory
	}
	w.process(request)
}

// takeHeldRequestLocked hands over the held request, or nil if there is none.
func (x *exchange) takeHeldRequestLocked() *eventJob {
	if !x.isRequestHeld {
		return nil
	}
	x.isRequestHeld = false
	request := x.takeRequestLocked()
	request.isHeld = true
	return request
}

// releaseHeldBody frees the body of an unsampled request, and keeps only what a bodyScanner finds in it. It skips
// an exchange that is locked, because the caller may be the one that holds the lock.
func (x *exchange) releaseHeldBody() {
	if !x.mu.TryLock() {
		return
	}
	defer x.recoverAndUnlock()
	body := &x.requestBody
	if len(body.Data) == 0 || !x.isRequestSpare() {
		return
	}
	if x.requestScanner.scanner == nil && body.ScannedMetadata == nil {
		x.startScanningLocked(body.Data)
	}
	body.discard()
	body.Omitted = event.OmittedMemory
	if x.requestDone {
		x.finishScanningLocked()
	} else {
		x.requestScanner.write(nil)
	}
}
