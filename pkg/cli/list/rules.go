/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package list

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// SourceRules are the restrictions that one object puts on a model, and the attributes that it adds as an amendment, in
// the fields of a logger.
type SourceRules struct {
	// Source names the object, as in "ClusterLoggerBinding privacy".
	Source string `json:"source"`

	Payload             agentconfig.Payload `json:"payload,omitempty"`
	PayloadOptOutHeader string              `json:"payloadOptOutHeader,omitempty"`
	Redact              *loggerspec.Redact  `json:"redact,omitempty"`

	MetadataAnnotations []string                    `json:"metadataAnnotations,omitempty"`
	Metadata            []loggerspec.MetadataSource `json:"metadata,omitempty"`

	// Unreadable names the fields that the object sets according to a status, if the user may not read the object.
	Unreadable []agentconfig.RestrictionField `json:"unreadable,omitempty"`
}

// describeRuleSources groups restrictions and amended attributes by their source.
func describeRuleSources(restrictions selection.Restrictions, amendments loggerspec.Amendments) (sources []SourceRules) {
	entry := func(source string) *SourceRules {
		i := slices.IndexFunc(sources, func(rules SourceRules) bool { return rules.Source == source })
		if i < 0 {
			i, sources = len(sources), append(sources, SourceRules{Source: source})
		}
		return &sources[i]
	}
	for _, r := range restrictions {
		switch rules := entry(r.Source); {
		case r.Value.IsZero():
			rules.Unreadable = append(rules.Unreadable, r.Field)
		case r.Field == agentconfig.FieldPayload:
			rules.Payload = agentconfig.PayloadNone
		case r.Field == agentconfig.FieldOptOutHeader:
			rules.PayloadOptOutHeader = r.Value.OptOutHeaders[0]
		case r.Field == agentconfig.FieldRedact:
			rules.Redact = new(loggerspec.Redact(r.Value.Redact[0]))
		}
	}
	for _, amendment := range slices.Concat(amendments.Cluster, amendments.Team) {
		rules := entry(amendment.Source)
		rules.MetadataAnnotations, rules.Metadata = amendment.MetadataAnnotations, amendment.Metadata
	}
	return sources
}
