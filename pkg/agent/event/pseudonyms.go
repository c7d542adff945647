/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// newPseudonymizer returns nil if the settings ask for no pseudonyms.
func newPseudonymizer(settings *agentconfig.Settings, pod Pod) *redaction.Pseudonymizer {
	names := settings.Redact.Pseudonymized()
	if len(names) == 0 {
		return nil
	}
	return redaction.NewPseudonymizer(pod.PseudonymKey, names, func(name string) (path, member string) {
		source, _ := settings.Source(name)
		return source.Path(), source.Baggage
	})
}

// pseudonymize applies redact.pseudonyms to an event, whose body source describes. The results are as for
// eventRedactor.redact.
func (r *eventRedactor) pseudonymize(
	e *Event, source rewrite.Source, request *redactedRequest,
) (_ *Event, omittedReason string) {
	recording := *r
	recording.pseudonymizer = r.pseudonymizer.Recording(&request.ids)
	r = &recording
	r.recordIDs(e, request)
	replaced, err := r.pseudonymizer.Body(source, int(r.settings.LargestBody()))
	body, changed := replaced.Body, replaced.Attributes
	if err != nil {
		if e, omittedReason = r.omitUnsafeBody(e, err); e == nil {
			return nil, omittedReason
		}
		body = payload.Body{}
	}

	attributes, omitted := splitAttributes(e)
	if source.IsRequest {
		isNamed := func(name string) bool { return slices.Contains(r.pseudonymizer.Attributes(), name) }
		request.hasAllIDs = (OmittedReason(e) == "" || isShortened(OmittedReason(e))) && !slices.ContainsFunc(omitted, isNamed)
	}
	if replaced.IsMasked {
		attributes = addToList(attributes, e, cloudevent.Redacted, []string{cloudevent.RedactedData})
	}
	if len(changed) > 0 {
		changed = append(changed, cloudevent.RedactedData)
		attributes = setBodySizes(attributes, e, body)
	}
	fields, kept := bodyFields(e), attributes[:0]
	for _, attribute := range attributes {
		name, value := attribute.Name, attribute.Value
		path, isFromResponse := strings.CutPrefix(fields.Get(name), cloudevent.ResponseFieldPrefix)
		if payload.HasWildcard(path) && r.pseudonymizer.Covers(name, path) { // Its pseudonym would name nobody.
			omitted, changed = append(omitted, name), append(changed, name)
			continue
		}
		if name == cloudevent.KServeMetadata {
			value = r.withoutPseudonymizedHeaders(value)
		} else if isFromResponse {
			value = r.pseudonymizer.ResponseField(name, path, value, request.responseField(e, path))
		} else if isFixed := value == r.settings.Metadata[name]; !isFixed {
			value = r.pseudonymizer.Attribute(payload.StandsFor(name), cmp.Or(path, bodyTexts[name]), value)
		}
		if value != attribute.Value {
			changed = append(changed, payload.StandsFor(name))
		}
		if value != payload.Mask || value == attribute.Value { // A mask would make all users one.
			kept = appendAttribute(kept, name, value)
		}
	}
	if isError(e) && request.hasAllIDs {
		request.isIDQuoted = request.isIDQuoted || quotesID(e, body, source.Reserve, &request.ids)
	}
	if len(changed) == 0 {
		return e, omittedReason
	}

	slices.Sort(changed)
	changed = slices.Compact(changed)
	for i := 0; i < len(changed) && r.countRule != nil; i++ {
		r.countRule(r.pseudonymizer.Rule(changed[i]))
	}
	kept = addToList(kept, e, cloudevent.Pseudonyms, changed)
	kept = r.policy.limitAttributes(kept, omitted, e.DataContentType())
	return New(kept, e.DataContentType(), body.Data), omittedReason
}

// recordIDs notes the IDs that the attributes of e have, because its body may repeat them.
func (r *eventRedactor) recordIDs(e *Event, request *redactedRequest) {
	fields := bodyFields(e)
	for _, name := range r.pseudonymizer.Attributes() {
		if value := extension(e, name); value != r.settings.Metadata[name] {
			r.pseudonymizer.Attribute(name, strings.TrimPrefix(fields.Get(name), cloudevent.ResponseFieldPrefix), value)
		}
	}
	for name := range fields {
		for _, path := range request.originals[fields.Get(name)] {
			r.pseudonymizer.Attribute("", path, extension(e, name))
		}
	}
}

// idFields are those whose values clients copy into metadata.
var idFields = append(payload.UserPaths(), "metadata.session_id", "prompt_cache_key")

// withIDFields returns the fields to keep of a body for the attributes at paths, so that a copy of an ID is recognized.
func withIDFields(paths []string) []string {
	if slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path, "metadata.") }) {
		return slices.Concat(paths, idFields)
	}
	return paths
}

// findOriginals notes which IDs in data or among the fields themselves the fields of a body repeat. An event without
// the body cannot tell, and the rule may arrive later. prefix is that of the fields in bodyattributes.
func (x *Exchange) findOriginals(prefix string, fields payload.FieldValues, data []byte) {
	for path, value := range fields {
		if !strings.HasPrefix(path, "metadata.") || value == "" {
			continue
		}
		paths := redaction.FindOriginals(data, value)
		for _, id := range idFields {
			if id != path && pseudonym.Normalize(fields[id]) == pseudonym.Normalize(value) {
				paths = append(paths, id)
			}
		}
		if paths != nil {
			originals := map[string][]string{prefix + path: paths}
			maps.Copy(originals, x.origin.Originals) // A queued event may share that map.
			x.origin.Originals, x.redactedRequest.originals = originals, originals
		}
	}
}

// quotesID reports whether an error may quote one of ids in its body or, without one, in the attributes from that body.
func quotesID(e *Event, body payload.Body, reserve func(int) bool, ids *redaction.IDs) bool {
	const copies, freeBytes = 4, 64 << 10

	if len(body.Data) == 0 {
		text := extension(e, cloudevent.GenAIErrorType)
		for name, entries := range bodyFields(e) {
			if strings.HasPrefix(entries[0], cloudevent.ResponseFieldPrefix) {
				text += "\n" + extension(e, name)
			}
		}
		return ids.MayBeQuotedIn(text)
	}
	lacksMemory := len(body.Data) > freeBytes && reserve != nil && !reserve(copies*len(body.Data))
	if isBase64 := strings.Contains(body.ContentType, "grpc-web-text"); isBase64 || lacksMemory {
		return !ids.IsEmpty()
	}
	text, _ := bodyparse.Decode(body.ContentType, body.Data)
	return ids.MayBeQuotedIn(jsonview.View(text))
}

// withoutPseudonymizedHeaders removes the headers of the named attributes from the metadata extension.
func (r *eventRedactor) withoutPseudonymizedHeaders(encoded string) string {
	var header http.Header
	_ = json.Unmarshal([]byte(encoded), &header) // This package has encoded it.
	for _, name := range r.settings.Redact.Pseudonymized() {
		source, _ := r.settings.Source(name)
		for _, headerName := range append(metadata.BuiltInHeaders(name), source.Header) {
			r.pseudonymizer.Attribute(name, "", header.Get(headerName)) // An error may quote it.
			header.Del(headerName)
		}
		if source.Baggage != "" {
			header.Del(metadata.BaggageHeader)
		}
	}
	return metadata.MarshalASCIIJSON(header)
}
