/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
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
	// isHeld is true for a held request.
	isHeld bool
	// skipReason is the event.Filtered* or event.Lost* reason why the body has no event, if that is known.
	skipReason string
	// early is nil unless the exchange began during a pause.
	early *earlyExchange
	// outbox is not nil if the job's events must wait for those of earlier jobs. It collects the calls that send them.
	outbox *[]func()
	// queuedAt is a result of jobQueue.now.
	queuedAt time.Duration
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
