/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// holdsRequest reports whether an unsampled request is kept in memory, so that it can be logged if the exchange fails.
func (c *configSnapshot) holdsRequest(info *event.Exchange) bool {
	logsBothSides := c.Mode != agentconfig.ModeRequest && c.Mode != agentconfig.ModeResponse
	return !info.Sampled && !info.IsShed && logsBothSides && c.Profile != agentconfig.ProfileKServe
}

// reserveForRequest returns an empty reservation for the body of a request, or for its scanner.
func (r *Recorder) reserveForRequest(config *configSnapshot, info *event.Exchange) *memory.Reservation {
	if config.holdsRequest(info) {
		return r.limiter.ReserveSpare()
	}
	return r.limiter.Reserve(0)
}

// sendHeldRequest sends the request event of an unsampled exchange that has failed, before its failure event.
func (r *Recorder) sendHeldRequest(job *eventJob) {
	request := job.heldRequest
	job.heldRequest = nil
	request.reservation.Commit()
	if request.reserve(nil) {
		r.process(request)
		return
	}
	request.reservation.Release()
	r.sender.RecordLost(event.LostMemory)
}

// dropHeldRequest frees an unsampled request that was kept in case it fails, and counts it as filtered. It accepts nil.
func (r *Recorder) dropHeldRequest(request *eventJob) {
	if request != nil {
		memory.PutBuffer(request.body.Data)
		request.reservation.Release()
		r.sender.RecordFiltered(event.FilteredSampling)
	}
}

// takeHeldRequestLocked hands over the unsampled request that was kept in case it fails, or nil if there is none.
func (x *exchange) takeHeldRequestLocked() *eventJob {
	if !x.isRequestHeld {
		return nil
	}
	x.isRequestHeld = false
	return x.takeRequestLocked()
}

// reclaimHeldRequests frees the bodies of unsampled requests until tryReserve succeeds, and reports whether it did.
func (r *Recorder) reclaimHeldRequests(tryReserve func() bool) bool {
	for _, x := range r.findInFlight(func(x *exchange) bool { return x.config.holdsRequest(x.info) }) {
		x.releaseHeldBody()
		if tryReserve() {
			return true
		}
	}
	return false
}

// releaseHeldBody frees the body of an unsampled request, and keeps only what a requestScanner finds in it. It skips
// an exchange that is locked, because the caller may be the one that holds the lock.
func (x *exchange) releaseHeldBody() {
	if !x.mu.TryLock() {
		return
	}
	defer x.recoverAndUnlock()
	body := &x.requestBody
	if len(body.Data) == 0 {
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
		x.scanLocked(nil)
	}
}
