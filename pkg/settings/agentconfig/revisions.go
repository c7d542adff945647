/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Older holds the metadata of the Revisions that are no longer the latest one. Only the controller sets it.
type Older struct {
	// Metadata maps the TemplateID of a Revision to the last metadata that it had as the latest one.
	Metadata map[string]map[string]string `yaml:"metadata,omitempty"`
	// Attributes are the names that the logger lists. A Revision without an entry in Metadata takes these attributes
	// from its arguments.
	Attributes []string `yaml:"attributes,omitempty"`
	// Shared holds the current values of Listing.Shared, which a Revision without an entry in Metadata adds to them.
	Shared map[string]string `yaml:"shared,omitempty"`
}

// LastValues is the last metadata of a template, in the form of Settings.MetadataToStore. An entry exists only if that
// differs from the arguments of the template's agent.
type LastValues struct {
	TemplateID string            `json:"id"`
	Metadata   map[string]string `json:"metadata"`
}

// ParseLastValues returns the entries of a JSON list, or none if it is invalid.
func ParseLastValues(record string) (entries []LastValues) {
	_ = json.Unmarshal([]byte(record), &entries)
	return entries
}

// ScopeMetadata restricts Metadata to the agents with templateID. The others get their entries in record.
func (s *Settings) ScopeMetadata(templateID string, record []LastValues) {
	listed := slices.DeleteFunc(s.ListedAttributes(), func(name string) bool {
		return slices.Contains(s.Listing.Shared, name)
	})
	s.TemplateID = templateID
	s.Older = &Older{Attributes: listed, Metadata: map[string]map[string]string{}}
	if len(s.Listing.Shared) > 0 {
		s.Older.Shared = s.FilterMetadata(nil, nil)
	}
	for _, last := range record {
		s.Older.Metadata[last.TemplateID] = s.FilterMetadata(last.Metadata, listed)
	}
}

// Listing describes what a logger lists beyond the service's current values. An older Revision may have a value for an
// annotation that the service no longer has.
type Listing struct {
	// Missing are the listed attributes that have no usable value.
	Missing []string
	// Shared are the listed attributes that come from the namespace, or are fixed values of a ClusterLoggerBinding.
	// Every Revision has their current values.
	Shared []string
	// MatchedKeys maps each attribute that comes from a pattern, such as example.com/*, to its annotation key.
	MatchedKeys map[string]string
	// MatchesKey reports whether a pattern would turn an annotation into an attribute. It is nil without patterns.
	MatchesKey func(key string) bool
}

// ListedAttributes returns the names of the attributes that the logger lists for Metadata, with or without a value.
func (s Settings) ListedAttributes() []string {
	return append(slices.Sorted(maps.Keys(s.Metadata)), s.Listing.Missing...)
}

// MetadataToStore returns Metadata, but with the annotation key in place of the name of each attribute that comes from
// a pattern. Only that key can tell later whether the logger still lists the attribute.
func (s Settings) MetadataToStore() map[string]string {
	stored := make(map[string]string)
	for name, value := range s.Metadata {
		stored[cmp.Or(s.Listing.MatchedKeys[name], name)] = value
	}
	return stored
}

// FilterMetadata returns the attributes of an older Revision: the result of FilterStored, keyed by attribute name, with
// the current values of Listing.Shared.
func (s Settings) FilterMetadata(stored map[string]string, listed []string) map[string]string {
	attributes := make(map[string]string)
	for key, value := range s.FilterStored(stored, listed) {
		attributes[metadata.DefaultName(key)] = value
	}
	shared := make(map[string]string)
	for _, name := range s.Listing.Shared {
		delete(attributes, name)
		if value, exists := s.Metadata[name]; exists {
			shared[name] = value
		}
	}
	return withShared(attributes, shared)
}

// withShared returns a Revision's own attributes together with the shared ones, which count first towards the limits.
func withShared(own, shared map[string]string) map[string]string {
	if len(shared) == 0 {
		return own
	}
	attributes := metadata.Set(maps.Clone(shared))
	for _, name := range slices.Sorted(maps.Keys(own)) {
		_ = attributes.Add(name, own[name]) // The condition MetadataReady names what does not fit.
	}
	return attributes
}

// FilterStored returns the entries that are in listed or match a pattern, and whose values are not denied. stored comes
// from a Revision's arguments or from MetadataToStore.
func (s Settings) FilterStored(stored map[string]string, listed []string) map[string]string {
	deniedValues := metadata.DefaultDeniedValues()
	if len(s.DeniedValues) > 0 {
		deniedValues, _ = metadata.ParseDeniedValues(s.DeniedValues) // Validate reports the error.
	}

	attributes := make(map[string]string)
	for key, value := range stored {
		name := metadata.DefaultName(key)
		matchesListing := s.Listing.MatchesKey != nil && s.Listing.MatchesKey(key)
		isListed := slices.Contains(listed, name) || matchesListing
		if _, isDenied := deniedValues.Match(value); isListed && !isDenied {
			attributes[key] = value
		}
	}
	return attributes
}
