/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"
	"encoding/binary"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

// maxUploadTime is how long a client is assumed to take to send a request's body.
const maxUploadTime = time.Minute

// eventKind is the kind of event that a receipt records. The values are stored.
type eventKind byte

const (
	// kindResponse is a response, or the failure of a request.
	kindResponse eventKind = 0
	kindRequest  eventKind = 1
	kindReport   eventKind = 2
	// kindFinalReport announces that the sidecar sends no more events.
	kindFinalReport eventKind = 3
)

// arrivalStatus says how an event relates to the events that arrived before it. The values are stored.
type arrivalStatus byte

const (
	statusNew arrivalStatus = 0
	// statusConflict is a new event that reuses the sequence number of a different event.
	statusConflict arrivalStatus = 1
	// statusDuplicate is a redelivery of a stored event.
	statusDuplicate arrivalStatus = 2
	// statusCorrupt is an event whose record in the log has become corrupt.
	statusCorrupt arrivalStatus = 3
)

// The flags of a stored receipt.
const (
	flagUnsplit = 1 << iota
	// flagMissingRequests announces that field, which format version 3 has added.
	flagMissingRequests
)

// receipt records the arrival of one event. A receipt contains no personal data.
type receipt struct {
	kind   eventKind
	status arrivalStatus
	// eventID is a hash of the event's ID and tenant, so that tenants cannot suppress each other's events.
	eventID table.Digest
	// sender identifies a sidecar process, or all senders of a service that do not number their events.
	sender     table.Digest
	namespace  string
	service    string
	sequence   uint64
	sentAt     table.Timestamp
	receivedAt table.Timestamp

	// isUnsplit means that the event mentions a WebSocket or gRPC stream whose messages were not logged one by one.
	isUnsplit bool
	// bodyLoss is why the event lost its body, or empty.
	bodyLoss completeness.LossReason
	// shedEvents counts the events that the sidecar dropped under overload, and requestsWhileOff its unlogged requests.
	shedEvents       uint64
	requestsWhileOff uint64
	// missingRequests is [table.Event.MissingRequests].
	missingRequests [2]uint64
}

func newReceipt(tenant table.Digest, event *table.Event) *receipt {
	x := &event.Exchange
	r := &receipt{
		eventID:          table.NewDigest(string(tenant[:]), string(event.ID[:])),
		namespace:        x.Namespace,
		service:          x.Service,
		sequence:         event.Sequence,
		sentAt:           table.NewTimestamp(event.Time),
		receivedAt:       table.NewTimestamp(event.ReceivedAt),
		isUnsplit:        event.ReportsUnsplit || x.Unsplit != "",
		bodyLoss:         completeness.BodyLoss(cmp.Or(x.RequestOmitted, x.ResponseOmitted)),
		shedEvents:       event.ShedEvents,
		requestsWhileOff: event.RequestsWhileOff,
		missingRequests:  event.MissingRequests,
	}
	switch {
	case event.Kind == table.KindRequest:
		r.kind = kindRequest
	case event.Kind == table.KindReport && event.IsFinal:
		r.kind = kindFinalReport
	case event.Kind == table.KindReport:
		r.kind = kindReport
	}
	if event.HasScopedID {
		r.eventID = event.ID
	}
	if event.Sequence == 0 {
		r.sender = table.NewDigest("service", x.Namespace, x.Service)
	} else {
		// Identify the sender without the team, because a sidecar uses one sequence of numbers for all teams.
		r.sender = table.NewDigest("agent", x.Namespace, x.AgentInstance)
	}
	return r
}

func (r *receipt) isReport() bool {
	return r.kind == kindReport || r.kind == kindFinalReport
}

func (r *receipt) hasMissingRequests() bool {
	return r.missingRequests != [2]uint64{}
}

// ownsSequence reports whether the sequence number identifies the event. Other events are deduplicated by their IDs.
func (r *receipt) ownsSequence() bool {
	return r.sequence != 0 && r.status != statusConflict
}

// numberedBy returns a time by which the sidecar had numbered the event. A request carries the time of its first byte,
// but is numbered only after its body was read.
func (r *receipt) numberedBy() time.Time {
	if r.kind == kindRequest {
		return r.sentAt.Time().Add(maxUploadTime)
	}
	return r.sentAt.Time()
}

// eventIdentity is a map key that identifies an event across its redeliveries.
type eventIdentity struct {
	sender   table.Digest
	sequence uint64
	id       table.Digest
}

// identity returns a key for the event. It keeps only the start of a numbered event's ID, as the journal does.
func (r *receipt) identity() eventIdentity {
	identity := eventIdentity{sender: r.sender, sequence: r.sequence, id: r.eventID}
	if r.sequence != 0 {
		clear(identity.id[fingerprintBytes:])
	}
	return identity
}

func appendReceipt(buf []byte, r *receipt) []byte {
	buf = append(buf, byte(r.kind), byte(r.status), boolByte(r.isUnsplit)*flagUnsplit)
	if r.hasMissingRequests() {
		buf[len(buf)-1] |= flagMissingRequests
		buf = binary.AppendUvarint(binary.AppendUvarint(buf, r.missingRequests[0]), r.missingRequests[1])
	}
	buf = appendString(buf, string(r.bodyLoss))
	buf = binary.AppendUvarint(buf, r.shedEvents)
	buf = binary.AppendUvarint(buf, r.requestsWhileOff)
	buf = append(buf, r.eventID[:]...)
	buf = append(buf, r.sender[:]...)
	buf = binary.AppendUvarint(buf, r.sequence)
	buf = binary.AppendVarint(buf, int64(r.sentAt))
	buf = binary.AppendVarint(buf, int64(r.receivedAt))
	buf = appendString(buf, r.namespace)
	return appendString(buf, r.service)
}

func (d *decoder) receipt() *receipt {
	r := new(receipt)
	r.kind = eventKind(d.byte())
	r.status = arrivalStatus(d.byte())
	flags := d.byte()
	r.isUnsplit = flags&flagUnsplit != 0
	if flags&flagMissingRequests != 0 {
		r.missingRequests = [2]uint64{d.uint(), d.uint()}
	}
	r.bodyLoss = completeness.LossReason(strings.Clone(d.string()))
	r.shedEvents = d.uint()
	r.requestsWhileOff = d.uint()
	d.fill(r.eventID[:])
	d.fill(r.sender[:])
	r.sequence = d.uint()
	r.sentAt = table.Timestamp(d.int())
	r.receivedAt = table.Timestamp(d.int())
	r.namespace = d.string()
	r.service = d.string()
	return r
}

// decodeReceipts reverses a series of calls of appendReceipt. The receipts must come from a record with a valid
// checksum, so decoding cannot fail.
func decodeReceipts(encoded string) (receipts []*receipt) {
	d := decoder{rest: encoded}
	for d.rest != "" {
		receipts = append(receipts, d.receipt())
	}
	return receipts
}
