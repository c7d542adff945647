/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/llm"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

const (
	typePrefix       = "io.kubeflow.serving.inference."
	kserveTypePrefix = "org.kubeflow.serving.inference."
)

// Builder makes the events of exchanges, by one document of settings. It does no I/O, and is safe for concurrent use.
// The event of a request comes before that of its response, which says what was called.
type Builder struct {
	settings agentconfig.Settings
	// identity says which agent it is and what it stands before, and owner has the owner's metadata.
	identity, owner []Attribute
	// headers are the names of attributes and those of the headers that give their values, in all at most
	// headerBytes.
	headers     []Attribute
	headerBytes int
	denied      metadata.DeniedValues
	counted     counted
}

// NewBuilder returns the Maker of an agent of a Revision. Instance names one start of the agent. The settings
// are valid.
func NewBuilder(settings agentconfig.Settings, revision, instance string) *Builder {
	m := &Builder{settings: settings, headerBytes: metadata.MaxTotalBytes, denied: metadata.DefaultDeniedValues()}
	if len(settings.DeniedValues) > 0 {
		m.denied, _ = metadata.ParseDeniedValues(settings.DeniedValues)
	}
	for _, a := range []Attribute{
		{"inferenceservicename", settings.InferenceService},
		{"namespace", settings.Namespace},
		{"component", settings.Component},
		{"revision", revision},
		{"agentinstance", instance},
	} {
		m.identity = add(m.identity, a.Name, a.Value)
	}
	for _, name := range slices.Sorted(maps.Keys(settings.Metadata)) {
		if _, isDenied := m.denied.Match(settings.Metadata[name]); isDenied {
			// It was allowed when the container was created.
			continue
		}
		m.owner = add(m.owner, name, settings.Metadata[name])
		m.headerBytes -= len(name) + len(settings.Metadata[name])
	}
	for _, name := range slices.Sorted(maps.Keys(settings.Headers)) {
		if _, fixed := settings.Metadata[name]; !fixed {
			m.headers = append(m.headers, Attribute{name, http.CanonicalHeaderKey(settings.Headers[name])})
		}
	}
	return m
}

// Request makes the event of a request. Why says why there is none, or why it has no body.
func (m *Builder) Request(x *Exchange, b *Body) (e *Event, why string) {
	c := m.read("", b)
	if m.kserve() && c.omitted != "" {
		return nil, FilteredProfile
	}
	var about []Attribute
	if !m.kserve() {
		about = add(about, "httpmethod", x.Method)
		about = add(about, "urlquery", queryOf(x.query))
	}
	about = addFacts(about, llm.ReadRequest(x.Path, c.data))
	if IsMCPPath(x.Path) {
		x.call = callOf(c.data)
		about = append(about, x.call...)
	}
	e = m.event(x, "request", x.ReceivedAt, x.SampledRate, &c, about)
	return e, c.omitted
}

// Response makes the event of a response, or of the failure in its place, as Request does.
func (m *Builder) Response(x *Exchange, r *Response) (e *Event, why string) {
	c := m.read(x.Path, &r.Body)
	m.counted.once(&c.facts)
	kind, rate := "response", x.SampledRate
	switch failed := !c.ended || c.facts.Error != "" || r.failed(); {
	case failed && m.kserve():
		return nil, FilteredProfile
	case failed:
		kind = "failure"
		c.keepPart()
		if rate > 0 {
			rate = 1 // Every failure is sent.
		}
	case !x.Sampled:
		return nil, FilteredSampling
	case m.kserve() && (c.omitted != "" || c.stream):
		return nil, FilteredProfile
	}
	about := []Attribute{{"durationms", milliseconds(r.EndedAt.Sub(x.ReceivedAt))}}
	about = add(about, "statuscode", number(r.Status))
	about = add(about, "grpcstatus", r.GRPCStatus)
	about = append(addFacts(about, c.facts), x.call...)
	if IsMCPPath(x.Path) && metadata.ValidateValue(c.facts.Error) == nil {
		about = add(about, "genaierrortype", c.facts.Error)
	}
	if c.facts.Operation != "" && c.facts.Stream && !r.FirstByteAt.IsZero() {
		about = append(about, Attribute{"genaifirstchunkms", milliseconds(r.FirstByteAt.Sub(x.ReceivedAt))})
	}
	if c.facts.Stream && kind == "response" && c.omitted == "" {
		m.mergeFrames(x, &r.Body, &c)
	}
	e = m.event(x, kind, r.EndedAt, rate, &c, about)
	return e, c.omitted
}

// HasSuccessStatus reports whether the response to a path is a success, whatever its body says. That of a language
// model or a tool may be an error.
func (r *Response) HasSuccessStatus(path string) bool {
	return r.Complete && !r.failed() && !DecodesBodies(path) && mediaTypeOf(r.ContentType) != eventStream
}

// failed reports whether the head of a response says so, or its absence.
func (r *Response) failed() bool {
	if isGRPC(r.ContentType) && r.GRPCStatus != "0" {
		return true
	}
	return (r.Status < 200 || r.Status > 299) && r.Status != http.StatusSwitchingProtocols
}

// content is a body without its codings: all of it, or none and why.
type content struct {
	data        []byte
	contentType string
	// jsonBytes is Body.JSONBytes.
	jsonBytes string
	omitted   string
	// part is what there is of a body that is omitted, and partial is true if a failure has it.
	part    []byte
	partial string
	// ended says that the body didn't break off.
	ended, stream bool
	// facts are those of the answer of a language model.
	facts llm.Facts
}

// read reads the response to a path, or a request if there is none.
func (m *Builder) read(path string, b *Body) content {
	data, contentType, err := b.plain(m.settings.MaxPayloadBytes)
	c := content{data: data, contentType: contentType, jsonBytes: b.InferenceHeaderLength, ended: b.Complete}
	switch {
	case path == "":
	case len(b.Tail) > 0:
		c.facts = llm.Read(path, b.Tail) // A long stream says the most at its end.
	default:
		c.facts = llm.Read(path, data)
	}
	if IsMCPPath(path) {
		c.facts.Complete, c.facts.Error = outcomeOf(data)
	}
	c.stream = c.facts.Stream || mediaTypeOf(contentType) == eventStream
	if !c.ended && (c.facts.Complete || c.facts.Operation == "" && b.isWhole(data)) {
		c.ended = true
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = nil // The end of the coding is all that is missing.
		}
	}
	switch {
	case b.Omitted != "":
		c.omitted = b.Omitted
	case b.Size > int64(len(b.Data)), errors.Is(err, errTooLarge):
		c.omitted = OmittedSize
	case errors.Is(err, errNoRoom):
		c.omitted = OmittedMemory
	case !c.ended:
		c.omitted = OmittedIncomplete
	case err != nil:
		c.omitted = OmittedEncoding
	}
	if c.omitted != "" {
		c.data, c.part = nil, data
	}
	return c
}

// keepPart gives a failure what arrived. It isn't called by its own type, so that nobody takes it for
// whole.
func (c *content) keepPart() {
	switch {
	case len(c.part) > 0:
		c.data, c.contentType, c.omitted, c.partial = c.part, octetStream, "", "true"
	case c.omitted == OmittedIncomplete:
		c.omitted = "" // Nothing arrived.
	}
}

// event puts an event together. About are the attributes of its own.
func (m *Builder) event(x *Exchange, kind string, at time.Time, rate int, c *content, about []Attribute) *Event {
	if m.settings.Payload != agentconfig.PayloadAll && (len(c.data) > 0 || c.omitted != "") {
		c.data, c.omitted, c.partial = nil, OmittedPolicy, ""
	}
	id, eventType := x.ID+"-"+kind, typePrefix+kind
	if m.kserve() {
		id, eventType = cmp.Or(x.clientEventID, x.ID), kserveTypePrefix+kind
	}
	attributes := make([]Attribute, 0, 11+len(m.identity)+len(m.owner)+len(x.header)+len(about))
	attributes = append(attributes,
		Attribute{"id", id},
		Attribute{"source", m.settings.Service},
		Attribute{"type", eventType},
		Attribute{"subject", x.Path},
		Attribute{"time", at.UTC().Format(time.RFC3339Nano)},
		Attribute{"correlationid", x.ID})
	attributes = append(attributes, x.header...)
	attributes = append(attributes, m.identity...)
	attributes = append(attributes, about...)
	attributes = add(attributes, HopsAttribute, number(x.Hops))
	attributes = add(attributes, "sampledrate", number(rate))
	attributes = add(attributes, "partial", c.partial)
	attributes = add(attributes, "omitted", c.omitted)
	if length, err := strconv.Atoi(c.jsonBytes); err == nil && length > 0 && length <= len(c.data) {
		attributes = append(attributes, Attribute{"inferenceheaderlen", strconv.Itoa(length)})
		if length < len(c.data) {
			c.contentType = octetStream // Some clients call it JSON, which no subscriber could parse.
		}
	}
	attributes = append(attributes, m.owner...)
	if m.kserve() {
		attributes = m.addKServe(attributes, x, at)
	}
	if len(c.data) == 0 {
		return New(attributes, "", nil)
	}
	return New(attributes, dataContentType(c.contentType), c.data)
}

// Report makes the event that counts the others. It has nothing of the owner's metadata: it is for whoever
// audits the events, not for those that they are routed to.
func (m *Builder) Report(counts []byte, id string, at time.Time) *Event {
	return New(append([]Attribute{
		{"id", id + "-report"},
		{"source", m.settings.Service},
		{"type", typePrefix + "report"},
		{"time", at.UTC().Format(time.RFC3339Nano)},
	}, m.identity...), "application/json", counts)
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(max(d.Milliseconds(), 0), 10) }
