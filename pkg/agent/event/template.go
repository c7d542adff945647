/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/logger/metadata"
)

// The attributes whose value, or presence, is not known from the settings.
var (
	varyingInAll = []string{
		"id", "time", "datacontenttype", "revision", "agentinstance", sequenceAttribute, metadata.EncodedAttributes,
	}
	varyingInExchanges = []string{
		"subject", "correlationid", "requestid", "traceparent", "sampledrate", "inferenceheaderlen", "omitted",
		metadata.OmittedAttributes, HopsAttribute, ChainAttribute, "genaioperation", "genaitool", "mcpmethod",
		metadata.Unsplit, "clientrequestid", metadata.ClientTraceParent, metadata.ShedEvents, metadata.DerivedFrom,
	}
	varyingInRequests  = []string{"httpmethod", "urlquery", "urlquerypartial", "genairequestmodel"}
	varyingInResponses = []string{
		"statuscode", "grpcstatus", "durationms", "partial", mergedAttribute, "genaifirstchunkms", "genaifirsttokenms",
		"genairequestmodel", "genairesponsemodel", "genaifinishreasons", "genaierrortype",
		"genaiinputtokens", "genaicachedtokens", "genaicachewritetokens", "genaioutputtokens", "genaireasoningtokens",
	}
)

// Template is what all events of one type have in common, as a Broker receives them.
type Template struct {
	// Kind is the last part of the type, such as "request".
	Kind string
	// Fixed holds the attributes that have the same value in every event.
	Fixed map[string]string
	// Varying names the other attributes that an event can have.
	Varying []string
}

// ExchangeTemplates returns a Template for each type of event that an exchange can produce with the settings.
func (b *Builder) ExchangeTemplates() []Template {
	var templates []Template
	if b.settings.Mode != agentconfig.ModeResponse {
		templates = append(templates, b.exchangeTemplate(kindRequest, varyingInRequests))
	}
	if b.settings.Mode == agentconfig.ModeRequest {
		return templates
	}

	templates = append(templates, b.exchangeTemplate(kindResponse, varyingInResponses))
	if !b.usesKServeProfile() {
		templates = append(templates, b.exchangeTemplate(kindFailure, varyingInResponses))
	}
	return templates
}

// ReportTemplate returns the Template of reports. ok is false for the kserve profile, which has none.
func (b *Builder) ReportTemplate() (template Template, ok bool) {
	return b.newTemplate(kindReport, typePrefix), !b.usesKServeProfile()
}

func (b *Builder) exchangeTemplate(kind string, varying []string) Template {
	prefix := typePrefix
	if b.usesKServeProfile() {
		prefix = kserveTypePrefix
	}
	template := b.newTemplate(kind, prefix)
	template.Varying = slices.Concat(template.Varying, varyingInExchanges, varying)

	for _, mapping := range b.headerMappings {
		template.Varying = append(template.Varying, mapping.attribute)
	}
	for _, header := range b.sessionHeaders {
		if !slices.Contains(template.Varying, header.Attribute) {
			template.Varying = append(template.Varying, header.Attribute)
		}
	}
	if kind == kindRequest && b.settings.Payload == agentconfig.PayloadAll && !b.usesKServeProfile() {
		for _, name := range []string{metadata.UserID, metadata.SessionID, metadata.BodyAttributes} {
			if !b.isConfigured(name) && !slices.Contains(template.Varying, name) {
				template.Varying = append(template.Varying, name)
			}
		}
	}
	for _, attribute := range b.metadataAttributes {
		template.Fixed[attribute.Name] = attribute.Value
	}
	if b.isAlwaysUnpaired() {
		template.Fixed[metadata.Unpaired] = "true"
	} else if kind == kindFailure {
		template.Varying = append(template.Varying, metadata.Unpaired)
	}
	if !b.usesKServeProfile() {
		return template
	}

	template.Varying = append(template.Varying, "recordedtime", "metadata")
	if b.kserveAnnotations != "" {
		template.Fixed["annotations"] = b.kserveAnnotations
	}
	for name, value := range template.Fixed {
		template.Fixed[name] = strings.Trim(escapeUnprintable(value), " ")
	}
	return template
}

func (b *Builder) newTemplate(kind, prefix string) Template {
	template := Template{
		Kind:    kind,
		Fixed:   map[string]string{"type": prefix + kind, "source": b.settings.Service},
		Varying: slices.Clone(varyingInAll),
	}
	for _, attribute := range b.identityAttributes {
		template.Fixed[attribute.Name] = attribute.Value
	}
	template.Varying = slices.DeleteFunc(template.Varying, func(name string) bool { return template.Fixed[name] != "" })
	return template
}
