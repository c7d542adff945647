/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spool

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

// maxExtensions caps how many CloudEvents extension attributes count toward a record's memory size, so that a segment's
// memory can be bounded before it is read. It leaves room for the sidecar's built-in attributes, plus
// metadata.MaxAttributes with fixed values, plus as many again from request headers.
const maxExtensions = 96

// Record is an event with its sequence number and the time of its creation.
type Record struct {
	Sequence  uint64
	CreatedAt time.Time
	// RefusedAt is when the sink refused the event, or zero. Only Write reads it: see Segment.RefusedAt.
	RefusedAt time.Time
	Event     *event.Event
	Origin    event.Origin
}

// Bytes returns the memory, in bytes, to reserve for a record that was read from disk. Such a record shares no
// strings with other events.
func (r Record) Bytes() int64 {
	size := event.Overhead(min(len(r.Event.Extensions()), maxExtensions))
	size += int64(len(r.Event.Data()))
	for name, value := range event.Attributes(r.Event) {
		size += int64(len(name) + len(value))
	}
	size += int64(len(r.Origin.Headers))
	for _, name := range r.Origin.Attributes {
		size += int64(len(name))
	}
	return size
}

// storedRecord is the on-disk form of a Record. A segment is a stream of these in encoding/gob format, which matches
// fields by name, so renaming a field changes the format.
//
// The CloudEvents JSON format is not used because it would enlarge binary data by a third, and because the SDK
// (v2.16.2) normalizes some attributes when it decodes them.
type storedRecord struct {
	Sequence        uint64
	CreatedAt       time.Time
	Attributes      []event.Attribute
	DataContentType string
	Data            []byte
	Origin          event.Origin
}

func (r Record) toStored() storedRecord {
	stored := storedRecord{
		Sequence:        r.Sequence,
		CreatedAt:       r.CreatedAt,
		DataContentType: r.Event.DataContentType(),
		Data:            r.Event.Data(),
		Origin:          r.Origin,
	}
	for name, value := range event.Attributes(r.Event) {
		stored.Attributes = append(stored.Attributes, event.Attribute{Name: name, Value: value})
	}
	return stored
}

func (s storedRecord) toRecord() Record {
	e := event.New(s.Attributes, s.DataContentType, s.Data)
	return Record{Sequence: s.Sequence, CreatedAt: s.CreatedAt, Event: e, Origin: s.Origin}
}
