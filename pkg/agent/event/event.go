/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"iter"
	"net/url"
	"strconv"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// Event is the CloudEvents SDK's event. All extension values are strings, including numbers.
//
// An event must not be modified after SetSequence: at shutdown, a delivery attempt and the spool may read it
// concurrently.
type Event = cloudevents.Event

// Attribute is a context attribute or an extension, with its value in the canonical string encoding of CloudEvents.
type Attribute struct {
	Name  string
	Value string
}

// Kind has the properties that decide how the sidecar treats an event once it is built.
type Kind struct {
	Sequence    string // The attribute that numbers the events. Each attribute has its own series.
	HasBody     bool   // The data is a request or a response, which can be shortened or omitted.
	IsSummary   bool   // The data is built from the attributes.
	IsStatus    bool   // The event is about the sidecar, so no restriction applies, and it is no backlog.
	IsBilled    bool   // The event is not shed, and is dropped last when the buffer is full.
	ShowsHealth bool   // Its acceptance ends an outage. A Broker accepts other kinds if no Trigger matches them.
}

// KindOf returns the properties of a type of event.
func KindOf(eventType string) Kind {
	switch eventType {
	case cloudevent.TypeUsage:
		return Kind{Sequence: cloudevent.UsageSequence, IsSummary: true, IsBilled: true}
	case cloudevent.TypeReport:
		return Kind{Sequence: cloudevent.AgentSequence, IsStatus: true}
	}
	return Kind{Sequence: cloudevent.AgentSequence, HasBody: true, ShowsHealth: true}
}

const (
	// HopsHeader is the HTTP header for cloudevent.AgentHops. It is sent in both content modes.
	HopsHeader = "Ce-Agenthops"
	// ChainHeader is the HTTP header for cloudevent.AgentChain. It is sent in both content modes.
	ChainHeader = "Ce-Agentchain"

	// sequencePadding pads sequence numbers to 12 digits.
	sequencePadding = "000000000000"
)

// New returns a CloudEvents 1.0 event. The attributes id, source, type, subject and time (RFC 3339) become context
// attributes, and all others become extensions. The event references data without copying it. Empty data is the
// same as no data.
//
// Values are stored verbatim and are not validated. New avoids the SDK's setters because they alter values that
// Triggers filter on: SetSource percent-encodes or rejects them, and SetSubject trims Unicode white space.
func New(attributes []Attribute, dataContentType string, data []byte) *Event {
	// Size the map: id, source, type and time are not extensions, and the sequence number is added later.
	extensionCount := max(len(attributes)-4, 0) + 1
	eventContext := &cloudevents.EventContextV1{Extensions: make(map[string]any, extensionCount)}

	for _, attribute := range attributes {
		switch attribute.Name {
		case cloudevent.ID:
			eventContext.ID = attribute.Value
		case cloudevent.Source:
			// url.URL prints an opaque reference unchanged.
			eventContext.Source = types.URIRef{URL: url.URL{Opaque: attribute.Value}}
		case cloudevent.Type:
			eventContext.Type = attribute.Value
		case cloudevent.Subject:
			eventContext.Subject = optionalString(attribute.Value)
		case cloudevent.Time:
			if timestamp, err := types.ParseTimestamp(attribute.Value); err == nil {
				eventContext.Time = timestamp
			}
		default:
			eventContext.Extensions[attribute.Name] = attribute.Value
		}
	}
	eventContext.DataContentType = optionalString(dataContentType)

	e := &Event{Context: eventContext}
	if len(data) > 0 {
		e.DataEncoded = data
	}
	return e
}

// extensions returns the extensions of an event from New, which the caller must not modify. The SDK's Extensions copies
// the map.
func extensions(e *Event) map[string]any {
	return e.Context.(*cloudevents.EventContextV1).Extensions
}

// optionalString returns nil for an empty string, which is how the SDK represents an absent attribute.
func optionalString(value string) *string {
	if value == "" {
		return nil
	}
	return &value
}

// Attributes iterates over the names and values that New needs to recreate e: all attributes except specversion
// and datacontenttype. The order of the extensions is unspecified.
func Attributes(e *Event) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		timestamp := ""
		if !e.Time().IsZero() {
			timestamp = types.FormatTime(e.Time())
		}
		contextAttributes := [...]Attribute{
			{Name: cloudevent.ID, Value: e.ID()},
			{Name: cloudevent.Source, Value: e.Source()},
			{Name: cloudevent.Type, Value: e.Type()},
			{Name: cloudevent.Subject, Value: e.Subject()},
			{Name: cloudevent.Time, Value: timestamp},
		}
		for _, attribute := range contextAttributes {
			if attribute.Value != "" && !yield(attribute.Name, attribute.Value) {
				return
			}
		}

		for name, value := range extensions(e) {
			// Format fails only for types that the SDK's SetExtension rejects.
			formatted, _ := types.Format(value)
			if !yield(name, formatted) {
				return
			}
		}
	}
}

// SetSequence sets the attribute Kind.Sequence. It pads the number with zeros, so that strings sort like numbers.
func SetSequence(e *Event, sequence uint64) {
	digits := strconv.FormatUint(sequence, 10)
	padding := sequencePadding[min(len(digits), len(sequencePadding)):]
	e.SetExtension(KindOf(e.Type()).Sequence, padding+digits)
}

// Position returns the agentinstance and agentsequence extensions. Both are empty in KServe's format.
func Position(e *Event) (instance, sequence string) {
	instance, _ = extensions(e)[cloudevent.AgentInstance].(string)
	if instance != "" {
		sequence, _ = extensions(e)[cloudevent.AgentSequence].(string)
	}
	return instance, sequence
}

// ShallowClone returns an event whose attributes can be modified independently of e's. Unlike the SDK's
// Clone, it shares the data with e.
func ShallowClone(e *Event) *Event {
	return &Event{Context: e.Context.Clone(), DataEncoded: e.DataEncoded}
}

// OmitData returns a copy of e without its data and the attributes that describe the data. reason is one of the
// Omitted* reasons. ok is false for the kserve profile, whose subscribers expect every event to have its body.
func OmitData(e *Event, reason string) (withoutData *Event, ok bool) {
	if hasKServeProfile(e) {
		return nil, false
	}

	attributes := []Attribute{{Name: cloudevent.Omitted, Value: reason}}
	if _, hasSize := extensions(e)[cloudevent.BodyBytes]; !hasSize {
		attributes = appendNonZero(attributes, cloudevent.BodyBytes, len(e.Data()))
	}
	for name, value := range Attributes(e) {
		switch name {
		case cloudevent.Omitted, cloudevent.Partial, cloudevent.InferenceHeaderLen, cloudevent.Merged:
		default:
			attributes = append(attributes, Attribute{Name: name, Value: value})
		}
	}
	return New(attributes, "", nil), true
}

const (
	// MinOverhead is the memory, in bytes, to reserve for an event with up to baseExtensions extensions, in addition
	// to its data. It covers the SDK's structs, the extension map, short values and the delivery queue's entry.
	MinOverhead = 2 << 10

	// baseExtensions is the most extensions that an event has without user metadata, request headers, LLM or MCP
	// attributes, and the kserve profile.
	baseExtensions = 14
	// extensionOverhead is the memory, in bytes, for each extension beyond baseExtensions: its boxed value, and its slot
	// in a map that may have just doubled in size.
	extensionOverhead = 128
)

// Overhead returns the memory, in bytes, to reserve for an event with the given number of extensions, in addition to
// its data and to long attribute values.
func Overhead(extensions int) int64 {
	return MinOverhead + int64(max(extensions-baseExtensions, 0))*extensionOverhead
}
