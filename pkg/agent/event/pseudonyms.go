/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// newPseudonymizer returns nil if the settings ask for no pseudonyms.
func newPseudonymizer(settings *agentconfig.Settings, pod Pod) *redaction.Pseudonymizer {
	names := settings.Redact.Pseudonymized()
	if len(names) == 0 {
		return nil
	}
	return redaction.NewPseudonymizer(pod.PseudonymKey, names, func(name string) string {
		source, _ := settings.Source(name)
		return source.Path()
	})
}

// pseudonymize applies redact.pseudonyms to an event, whose body source describes. The results are as for
// Builder.redact.
func (b *Builder) pseudonymize(
	e *Event, source rewrite.Source, request *redactedRequest,
) (_ *Event, omittedReason string) {
	body, changed, err := b.pseudonymizer.Body(source, int(b.settings.LargestBody()))
	if err != nil {
		if e, omittedReason = b.omitUnsafeBody(e, err); e == nil {
			return nil, omittedReason
		}
		body = payload.Body{}
	}

	attributes, omitted := splitAttributes(e)
	if len(changed) > 0 {
		changed = append(changed, cloudevent.RedactedData)
		attributes = setBodySizes(attributes, e, body)
	}
	fields, kept := bodyFields(e), attributes[:0]
	for _, attribute := range attributes {
		name, value := attribute.Name, attribute.Value
		if name == cloudevent.KServeMetadata {
			value = b.withoutPseudonymizedHeaders(value)
		} else if isFixed := value == b.settings.Metadata[name]; !isFixed {
			path := strings.TrimPrefix(fields.Get(name), cloudevent.ResponseFieldPrefix)
			value = b.pseudonymizer.Attribute(payload.StandsFor(name), cmp.Or(path, bodyTexts[name]), value)
		}
		if value != attribute.Value {
			changed = append(changed, payload.StandsFor(name))
		}
		if value != payload.Mask || value == attribute.Value { // A mask would make all users one.
			kept = appendAttribute(kept, name, value)
		}
	}
	if len(changed) == 0 {
		return e, omittedReason
	}

	request.isPseudonymized = true
	slices.Sort(changed)
	changed = slices.Compact(changed)
	for i := 0; i < len(changed) && b.countRule != nil; i++ {
		b.countRule(b.pseudonymizer.Rule(changed[i]))
	}
	kept = addToList(kept, e, cloudevent.Pseudonyms, changed)
	return New(b.limitAttributes(kept, omitted, e.DataContentType()), e.DataContentType(), body.Data), omittedReason
}

// withoutPseudonymizedHeaders removes the headers of the named attributes from the metadata extension.
func (b *Builder) withoutPseudonymizedHeaders(encoded string) string {
	var header http.Header
	_ = json.Unmarshal([]byte(encoded), &header) // This package has encoded it.
	for _, name := range b.settings.Redact.Pseudonymized() {
		source, _ := b.settings.Source(name)
		for _, headerName := range append(metadata.BuiltInHeaders(name), source.Header) {
			header.Del(headerName)
		}
		if source.Baggage != "" {
			header.Del(metadata.BaggageHeader)
		}
	}
	return metadata.MarshalASCIIJSON(header)
}
