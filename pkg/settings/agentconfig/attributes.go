/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// MappedAttribute is an attribute whose value comes from each request, or from its response.
type MappedAttribute struct {
	Name string
	metadata.Source
}

// MappedAttributes returns Headers, Fields and then Sources as one list, each sorted by name.
func (s Settings) MappedAttributes() []MappedAttribute {
	var attributes []MappedAttribute
	for _, name := range slices.Sorted(maps.Keys(s.Headers)) {
		attributes = append(attributes, MappedAttribute{Name: name, Header: s.Headers[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
		attributes = append(attributes, MappedAttribute{Name: name, Field: s.Fields[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(s.Sources)) {
		attributes = append(attributes, MappedAttribute{Name: name, Source: s.Sources[name]})
	}
	return attributes
}

// Source returns the source of the named attribute, if that is one of MappedAttributes.
func (s *Settings) Source(name string) (source metadata.Source, exists bool) {
	source = cmp.Or(s.Sources[name], metadata.Source{Header: s.Headers[name], Field: s.Fields[name]})
	return source, source != metadata.Source{}
}

// AddSource adds one of MappedAttributes. It uses the short forms if it can, because every sidecar knows them.
func (s *Settings) AddSource(name string, source metadata.Source) {
	switch source {
	case metadata.Source{Header: source.Header}:
		put(&s.Headers, name, http.CanonicalHeaderKey(source.Header))
	case metadata.Source{Field: source.Field}:
		put(&s.Fields, name, source.Field)
	default:
		put(&s.Sources, name, source)
	}
}

// RemoveSource removes one of MappedAttributes.
func (s *Settings) RemoveSource(name string) {
	delete(s.Headers, name)
	delete(s.Fields, name)
	delete(s.Sources, name)
}

func put[V any](values *map[string]V, name string, value V) {
	if *values == nil {
		*values = make(map[string]V)
	}
	(*values)[name] = value
}

// SentAttributes returns the MappedAttributes that events can carry. A field needs bodies, and a client cannot override
// Metadata.
func (s Settings) SentAttributes() []MappedAttribute {
	hasBodies := s.Payload == "" || s.Payload == PayloadAll
	return slices.DeleteFunc(s.MappedAttributes(), func(attribute MappedAttribute) bool {
		_, isFixed := s.Metadata[attribute.Name]
		return isFixed || (attribute.Path() != "" && !hasBodies)
	})
}

// SentAttributeNames returns the names of SentAttributes.
func (s Settings) SentAttributeNames() (names []string) {
	for _, attribute := range s.SentAttributes() {
		names = append(names, attribute.Name)
	}
	return names
}

// SamplingSources returns the request headers that can provide the value of Sampling.By, in order of precedence, or nil
// if By is empty. It returns an error if no header provides the attribute.
//
// The result does not depend on Payload, Profile or the deny lists, which can keep the attribute out of events. The
// sidecars along a request's path must make the same sampling decision, even if they differ in those settings.
func (s Settings) SamplingSources() (sources []metadata.Source, _ error) {
	attribute := s.Sampling.By
	if attribute == "" {
		return nil, nil
	}

	for _, header := range metadata.BuiltInHeaders(attribute) {
		sources = append(sources, metadata.Source{Header: header})
	}
	source, isMapped := s.Source(attribute)
	if isMapped {
		source.Header = http.CanonicalHeaderKey(source.Header)
		sources = []metadata.Source{source}
	}
	_, isFixed := s.Metadata[attribute]
	if isFixed || source.Field != "" || source.IsResponse() || len(sources) == 0 {
		return nil, errors.New("the attribute must come from a request header, because a request is sampled on arrival: " +
			"map a header to it, or use sessionid, threadid, requestid, clientrequestid or traceparent")
	}
	return sources, nil
}
