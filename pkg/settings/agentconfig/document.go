/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Document is the wire format of Settings: the YAML of the settings server, of --settings, of a settings file and of the
// fragment in KServe's URL. Only this package reads its fields. Revisions store it, so the order of the fields must not
// change, and a new one must be omitted while it is empty.
//
// The tag url says whether the URL of KServe's logger may set a field. It is "no" for the fields that identify the
// model and its sink, or protect secrets.
type Document struct {
	TemplateID string            `yaml:"templateID,omitempty" url:"no"`
	Metadata   map[string]string `yaml:"metadata,omitempty" url:"yes"`
	Older      *Older            `yaml:"older,omitempty" url:"no"`
	// Headers and Fields are short forms of Sources.
	Headers             map[string]string          `yaml:"headers,omitempty" url:"yes"`
	Fields              map[string]string          `yaml:"fields,omitempty" url:"yes"`
	Sources             map[string]metadata.Source `yaml:"sources,omitempty" url:"yes"`
	ExtendedSources     map[string]metadata.Source `yaml:"extendedSources,omitempty" url:"no"`
	ReservedAttributes  []string                   `yaml:"reservedAttributes,omitempty" url:"no"`
	DeniedValues        []string                   `yaml:"deniedValues,omitempty" url:"no"`
	DeniedHeaders       []string                   `yaml:"deniedHeaders,omitempty" url:"no"`
	Service             string                     `yaml:"service,omitempty" url:"no"`
	InferenceService    string                     `yaml:"inferenceService,omitempty" url:"no"`
	Namespace           string                     `yaml:"namespace,omitempty" url:"no"`
	Component           string                     `yaml:"component,omitempty" url:"no"`
	Sink                Destination                `yaml:"sink,omitempty" url:"no"`
	Off                 bool                       `yaml:"off,omitempty" url:"yes"`
	SinkRefused         bool                       `yaml:"sinkRefused,omitempty" url:"no"`
	Mode                Mode                       `yaml:"mode,omitempty" url:"yes"`
	Paths               PathFilter                 `yaml:"paths,omitempty" url:"yes"`
	Payload             Payload                    `yaml:"payload,omitempty" url:"yes"`
	PayloadOptOutHeader string                     `yaml:"payloadOptOutHeader,omitempty" url:"yes"`
	MoreOptOutHeaders   []string                   `yaml:"moreOptOutHeaders,omitempty" url:"no"`
	// Redact has the rules of all sources. RedactSources repeats them by their source, if any has exceptions.
	Redact           Redact        `yaml:"redact,omitempty" url:"yes"`
	RedactSources    RedactSources `yaml:"redactSources,omitempty" url:"no"`
	MaxPayloadBytes  int64         `yaml:"maxPayloadBytes,omitempty" url:"yes"`
	Sampling         Sampling      `yaml:"sampling,omitempty" url:"yes"`
	SamplingBySource string        `yaml:"samplingBySource,omitempty" url:"no"`
	UsageEvents      bool          `yaml:"usageEvents,omitempty" url:"yes"`
	Streams          Streams       `yaml:"streams,omitempty" url:"yes"`
	Profile          Profile       `yaml:"profile,omitempty" url:"yes"`
	Delivery         Delivery      `yaml:"delivery,omitempty" url:"yes"`
}

// document returns the settings as a person would write them. The attributes in longForms go under sources, even if
// they have a short form.
func (s Settings) document(longForms []string) Document {
	d := Document{
		TemplateID: s.TemplateID, Metadata: maps.Clone(s.Metadata), Older: s.Older,
		DeniedValues: s.DeniedValues, DeniedHeaders: s.DeniedHeaders,
		Service: s.Service, InferenceService: s.InferenceService, Namespace: s.Namespace, Component: s.Component,
		Sink: s.Sink, Off: s.Off, SinkRefused: s.SinkRefused, Mode: s.Mode, Paths: s.Paths, Payload: s.Payload,
		MaxPayloadBytes: s.MaxPayloadBytes, Sampling: s.Sampling, UsageEvents: s.UsageEvents, Streams: s.Streams,
		Profile: s.Profile, Delivery: s.Delivery,
	}
	for _, attribute := range s.Attributes {
		if slices.Contains(longForms, attribute.Name) {
			put(&d.Sources, attribute.Name, attribute.Source)
		} else {
			d.addSource(attribute.Name, attribute.Source)
		}
		if attribute.IsReserved {
			d.ReservedAttributes = append(d.ReservedAttributes, attribute.Name)
		}
	}
	if len(s.OptOutHeaders) > 0 {
		d.PayloadOptOutHeader, d.MoreOptOutHeaders = s.OptOutHeaders[0], s.OptOutHeaders[1:]
	}
	if len(s.Redact) == 1 {
		d.Redact = s.Redact[0]
	} else {
		d.setRedact(s.Redact)
	}
	return d
}

// applyTo is the inverse of Settings.document. It returns s with every field that a Document has.
func (d Document) applyTo(s Settings) Settings {
	s.TemplateID, s.Metadata, s.Older = d.TemplateID, d.Metadata, d.Older
	s.DeniedValues, s.DeniedHeaders = d.DeniedValues, d.DeniedHeaders
	s.Service, s.InferenceService, s.Namespace, s.Component = d.Service, d.InferenceService, d.Namespace, d.Component
	s.Sink, s.Off, s.SinkRefused, s.Mode, s.Paths, s.Payload = d.Sink, d.Off, d.SinkRefused, d.Mode, d.Paths, d.Payload
	s.MaxPayloadBytes, s.Sampling, s.UsageEvents, s.Streams = d.MaxPayloadBytes, d.Sampling, d.UsageEvents, d.Streams
	s.Profile, s.Delivery = d.Profile, d.Delivery

	s.Attributes = nil
	add := func(name string, source metadata.Source) {
		s.Attributes = append(s.Attributes, MappedAttribute{name, source, slices.Contains(d.ReservedAttributes, name)})
	}
	for _, name := range slices.Sorted(maps.Keys(d.Headers)) {
		add(name, metadata.Source{Header: d.Headers[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(d.Fields)) {
		add(name, metadata.Source{Field: d.Fields[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(d.Sources)) {
		add(name, d.Sources[name])
	}

	s.OptOutHeaders, s.Redact = d.MoreOptOutHeaders, d.RedactSources
	if d.PayloadOptOutHeader != "" {
		s.OptOutHeaders = slices.Concat([]string{d.PayloadOptOutHeader}, d.MoreOptOutHeaders)
	}
	if len(s.Redact) == 0 && (!d.Redact.IsZero() || len(d.Redact.Keep) > 0) {
		s.Redact = RedactSources{d.Redact}
	}
	return s
}

// addSource uses the short forms if it can, because every sidecar knows them.
func (d *Document) addSource(name string, source metadata.Source) {
	switch formOf(source) {
	case headerForm:
		put(&d.Headers, name, source.Header)
	case fieldForm:
		put(&d.Fields, name, source.Field)
	default:
		put(&d.Sources, name, source)
	}
}

func put[V any](values *map[string]V, name string, value V) {
	if *values == nil {
		*values = make(map[string]V)
	}
	(*values)[name] = value
}
