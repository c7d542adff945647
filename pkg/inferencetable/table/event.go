/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Event is a CloudEvent of an agent or of KServe's logger, after it was validated, redacted and decoded.
type Event struct {
	Kind EventKind
	// ID is the same for all deliveries of one event.
	ID Digest
	// HasScopedID is true if ID is already unique across tenants. Otherwise deduplication combines ID with the tenant of
	// Exchange.
	HasScopedID bool
	// Sequence is the sequence number that Exchange.AgentInstance gave the event, starting at 1. It is 0 if the event
	// has none, and then Exchange.AgentInstance is empty.
	Sequence uint64
	// Time is when the event was sent, or ReceivedAt if the sender's clock is implausible.
	Time time.Time
	// ReceivedAt is when the event reached the table server.
	ReceivedAt time.Time
	// IsFinal is true for the last report of an agent.
	IsFinal bool
	// ReportsUnsplit is true for a report which says that, since the previous one, a connection was open whose messages
	// were not logged one by one.
	ReportsUnsplit bool
	// RequestsWhileOff is a report's count of the requests that the agent has served while logging was off, since the
	// agent started.
	RequestsWhileOff uint64
	// MissingRequests is a report's count of the shed requests that no sampling weight includes, for the report's UTC day
	// and for the day before. A later report replaces both.
	MissingRequests [2]uint64
	// ShedEvents counts the earlier events that the sidecar dropped under overload. The sampling weight of this event's
	// exchange was raised to make up for them.
	ShedEvents uint64
	// IsUnpaired is true if the sender says that the exchange has no other event, as when it logs only responses.
	IsUnpaired bool
	// Exchange holds the columns that this event supplies. A report supplies only the identity of its sender.
	Exchange Exchange
}

// EventKind is the last part of an event's type.
type EventKind string

// Values of EventKind.
const (
	KindRequest  EventKind = "request"
	KindResponse EventKind = "response"
	KindFailure  EventKind = "failure"
	KindReport   EventKind = "report"
)

// MaxEventBytes bounds an event as it arrives over HTTP, and so also a body. It fits a payload of 16 MiB in base64.
const MaxEventBytes = 32 << 20

// MaxSearchTextBytes bounds what one event adds to SearchText, which can be five times the size of a crafted body. An
// erasure by text reports a row with a truncated SearchText as not fully searchable.
const MaxSearchTextBytes = MaxEventBytes

// Values of the columns request_omitted and response_omitted that the table itself acts on.
const (
	// OmittedSize means that a body was too large.
	OmittedSize = "size"
	// OmittedMedia means that the body is stored, but without its long runs of base64 or its log probabilities.
	OmittedMedia = "media"
	// OmittedHistory means that a chat request is stored without its media, and without one run of messages between its
	// opening and its newest messages. Nothing in the body marks that gap.
	OmittedHistory = "history"
	// OmittedRedaction means that the event had a body, which could not be redacted.
	OmittedRedaction = "redaction"
	// OmittedVolume means that a large body arrived while the table server's volume was nearly full.
	OmittedVolume = "volume"
	// OmittedSampling means that the logger samples bodies, and has logged this exchange without them.
	OmittedSampling = "sampling"
	// OmittedExpired means that the row had a body until it was older than the body retention.
	OmittedExpired = "expired"
)

// IsShortened reports whether a body with this reason for an omission is stored, and lacks only a part.
func IsShortened(omitted string) bool {
	return omitted == OmittedMedia || omitted == OmittedHistory
}

// Appender stores events.
type Appender interface {
	// Append returns nil once the event is durable, or if it is a duplicate of one that is. After an error the sender
	// may retry. Append takes ownership of the event.
	Append(ctx context.Context, event *Event) error
}

// Digest is a truncated SHA-256 hash, for use as a key of fixed size.
type Digest [16]byte

// NewDigest hashes a list of strings, separated by NUL bytes. So only the last string, or one of a fixed length, may
// contain a NUL: otherwise ("a\x00b", "c") and ("a", "b\x00c") would have the same digest.
func NewDigest(parts ...string) Digest {
	// Join the parts in a buffer that usually stays on the stack, because each exchange needs about twenty digests.
	joined := make([]byte, 0, 256)
	for i, part := range parts {
		if i > 0 {
			joined = append(joined, 0)
		}
		joined = append(joined, part...)
	}
	checksum := sha256.Sum256(joined)
	return Digest(checksum[:])
}

// Join merges a request and its response into one row. If both set a column, the response wins, because the sampling
// rate can depend on the outcome. But Time is the request's, SearchText and Metadata combine both, and
// Model is the request's if it has one, because an error response names no model.
func Join(request, response *Exchange) *Exchange {
	row := *response
	fillNulls(&row, request)
	row.Time = request.Time
	row.Model = cmp.Or(request.Model, response.Model)
	row.SearchText = strutil.JoinLines(request.SearchText, response.SearchText)
	if len(request.Metadata) > 0 && !maps.Equal(request.Metadata, row.Metadata) {
		row.Metadata = maps.Clone(request.Metadata)
		maps.Copy(row.Metadata, response.Metadata)
	}
	return &row
}

// fillNulls copies the columns that are not set in x from another exchange.
func fillNulls(x, from *Exchange) {
	for _, column := range Columns {
		if !isSet(column, x) {
			column.StoredValues(from, func(value Value) { column.Set(x, value) })
		}
	}
}

func isSet(column *Column, x *Exchange) bool {
	hasValue := false
	column.StoredValues(x, func(Value) { hasValue = true })
	return hasValue
}
