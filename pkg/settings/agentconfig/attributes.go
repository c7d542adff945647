/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// MappedAttribute is an attribute whose value comes from each request, or from its response.
type MappedAttribute struct {
	Name string
	metadata.Source
	// IsReserved means that the other attributes leave metadata.ReservedBytes free for it.
	IsReserved bool
}

// The forms of a source, in the order of Settings.Attributes.
const (
	headerForm = iota
	fieldForm
	longForm
)

func formOf(source metadata.Source) int {
	switch source {
	case metadata.Source{Header: source.Header}:
		return headerForm
	case metadata.Source{Field: source.Field}:
		return fieldForm
	default:
		return longForm
	}
}

// Source returns the source of the named attribute, if that is one of Attributes.
func (s *Settings) Source(name string) (source metadata.Source, exists bool) {
	for i := range s.Attributes {
		if s.Attributes[i].Name == name {
			return s.Attributes[i].Source, true
		}
	}
	return source, false
}

// SetSource adds or replaces one of Attributes. Plain headers come first, then plain fields, each sorted by name.
func (s *Settings) SetSource(name string, source metadata.Source) {
	if formOf(source) == headerForm {
		source.Header = http.CanonicalHeaderKey(source.Header)
	}
	others := slices.DeleteFunc(slices.Clone(s.Attributes), func(a MappedAttribute) bool { return a.Name == name })
	s.Attributes = append(others, MappedAttribute{Name: name, Source: source})
	slices.SortFunc(s.Attributes, func(a, b MappedAttribute) int {
		return cmp.Or(formOf(a.Source)-formOf(b.Source), cmp.Compare(a.Name, b.Name))
	})
}

// SentAttributes returns the Attributes that events can carry. A field needs bodies, and a client cannot override
// Metadata.
func (s Settings) SentAttributes() []MappedAttribute {
	hasBodies := s.Payload == "" || s.Payload == PayloadAll
	return slices.DeleteFunc(slices.Clone(s.Attributes), func(attribute MappedAttribute) bool {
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
