/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// FieldPaths returns the fields of a request that attributes need. The caller must not modify the result.
func (b *Builder) FieldPaths() []string {
	return withIDFields(b.fieldPaths)
}

// ResponseSources returns the fields and the headers of a response that attributes need, which must not be modified.
func (b *Builder) ResponseSources() (paths, headers []string) {
	return b.responsePaths, b.responseHeaders
}

// readFields returns the values at paths in a body. data is as much of it as could be decoded.
func readFields(paths []string, body *Body, data []byte, omittedReason string) payload.FieldValues {
	if jsonBytes, err := strconv.Atoi(body.InferenceHeaderLength); err == nil && jsonBytes > 0 {
		data = data[:min(len(data), jsonBytes)] // The binary tensors that follow may hold JSON too.
	}
	switch isWhole := omittedReason == "" || isShortened(omittedReason); {
	case isWhole && len(data) == 0:
		return payload.ReadFields([]byte("{}"), paths) // An empty body lacks every field.
	case isWhole:
		return payload.ReadFields(data, paths)
	case body.ScannedFields != nil:
		return body.ScannedFields
	default:
		return payload.ReadPartialFields(data, paths)
	}
}

// addFieldAttributes adds the attributes for the fields of a request that could be read.
func (b *Builder) addFieldAttributes(x *Exchange, values payload.FieldValues) {
	for _, source := range b.requestAttributes {
		if value, isRead := values[source.Field]; isRead {
			x.omittedAttributes = slices.DeleteFunc(x.omittedAttributes, func(name string) bool { return name == source.Name })
			b.addAttribute(x, source, value, true)
		}
	}
}

// clearQuotedCredentials empties those values of an error that quote a credential of its request.
func (x *Exchange) clearQuotedCredentials(values map[string]string) {
	for key, value := range values {
		if slices.ContainsFunc(x.redactedRequest.credentials, func(c string) bool { return strings.Contains(value, c) }) {
			values[key] = ""
		}
	}
}

// withResponseAttributes returns a copy of an exchange that also has the attributes from its response. It is a copy
// because a held request may be read after its response.
func (b *Builder) withResponseAttributes(exchange *Exchange) *Exchange {
	x := *exchange
	x.requestAttributes, x.omittedAttributes = slices.Clip(x.requestAttributes), slices.Clip(x.omittedAttributes)
	for _, source := range b.responseAttributes {
		value, isRead := x.responseHeaders[source.ResponseHeader], true
		if source.ResponseField != "" {
			value, isRead = b.summarizeField(&x, source.ResponseField)
		}
		b.addAttribute(&x, source, value, isRead)
	}
	exchange.responseValueBytes = exchange.remainingBytes - x.remainingBytes
	return &x
}

// summarizeField returns the attribute for a field of the response, which is empty if any of its values is denied.
func (b *Builder) summarizeField(x *Exchange, path string) (value string, isRead bool) {
	field, isRead := x.redactedRequest.responseFields[path]
	value, isSummarized := payload.Summarize(path, field)
	// No default pattern matches a number, and trying them would cost more than reading the list.
	isNeverDenied := len(b.settings.DeniedValues) == 0 && metadata.IsNumber(value)
	if isSummarized && value != field && !isNeverDenied && payload.AnyValue(path, field, b.isDenied) {
		value = ""
	}
	return value, isRead && isSummarized
}

// responseField returns the field of a response that an attribute of e summarizes, or "" if that is unknown.
func (r *redactedRequest) responseField(e *Event, path string) string {
	if field, isKnown := r.responseFields[path]; isKnown {
		return field
	}
	return payload.ReadField(e.Data(), path)
}

// observeUnsentBody is observeFields for a body that no event will carry, so that its attributes are the same.
// specific has the attributes by which redaction detects the protocol.
func (b *Builder) observeUnsentBody(exchange *Exchange, kind string, c content, body *Body, specific []Attribute) {
	if c.merged != nil {
		c.data, c.contentType = c.merged, contentTypeJSON
	}
	x := *exchange
	x.Sampled = true
	e := b.build(&x, kind, x.ReceivedAt, &c, specific)
	source := b.redactionSource(e, kind)
	reserve, maxBytes := reserveBeside(e, body), int(b.settings.LargestBody())
	source.Reserve = reserve
	if b.pseudonymizer != nil { // Otherwise a rule for values would mask the address that a pseudonym replaces.
		if replaced, _ := b.pseudonymizer.Recording(new(redaction.IDs)).Body(source, maxBytes); replaced.Attributes != nil {
			source.Body, source.Reserve = replaced.Body, func(size int) bool { return reserve(size + cap(replaced.Data)) }
		}
	}
	// After an error there is no data, so a field that a rule might name stays masked.
	redacted, _ := b.redactor.Body(e.Subject(), source, maxBytes)
	observed := redactedRequest{isMasked: exchange.redactedRequest.isMasked}
	b.observeFields(e, kind, redacted.Data, &observed)
	exchange.redactedRequest.isMasked = observed.isMasked
}

// addAttribute skips an empty or denied value, and lists one as omitted if it is unread, invalid or too large.
func (b *Builder) addAttribute(x *Exchange, source agentconfig.MappedAttribute, value string, isRead bool) {
	isValid := isRead && metadata.ValidateValue(value) == nil
	if isValid && (value == "" || b.isDenied(value)) {
		return
	}
	if isValid && source.Scale != 0 {
		// A number that redaction will replace stays as it is, because no pattern would match it after scaling.
		isRedacted := source.Path() != "" && b.redactor.Field(source.Path(), value) != value
		if !isRedacted || !metadata.IsNumber(value) {
			value, isValid = metadata.Scale(value, source.Scale)
		}
	}

	var entry string // A valid name needs no escapes.
	if source.Field != "" {
		entry = "&" + source.Name + "=" + url.QueryEscape(source.Field)
	} else if source.ResponseField != "" {
		entry = "&" + source.Name + "=" + cloudevent.ResponseFieldPrefix + url.QueryEscape(source.ResponseField)
	}
	size := metadata.Size(source.Name, value) + len(entry)
	if !isValid || size > x.remainingBytes-b.bytesToLeave(source) {
		x.omittedAttributes = append(x.omittedAttributes, source.Name)
		return
	}
	x.remainingBytes -= size
	x.requestAttributes = appendAttribute(x.requestAttributes, source.Name, strings.Clone(value))
	x.bodyAttributes += entry
}

// bytesToLeave returns the part of the size limit that an attribute must leave to others. Without a part for the
// response, a client could keep its answer from a Trigger by sending long values.
func (b *Builder) bytesToLeave(source agentconfig.MappedAttribute) (size int) {
	const bytesPerResponseAttribute = 128
	if source.IsReserved {
		return 0
	}
	if !source.IsResponse() {
		size = min(bytesPerResponseAttribute*len(b.responseAttributes), metadata.ReservedBytes)
	}
	if slices.ContainsFunc(b.settings.Attributes, func(a agentconfig.MappedAttribute) bool { return a.IsReserved }) {
		size += metadata.ReservedBytes
	}
	return size
}

func (b *Builder) isDenied(value string) bool {
	_, isDenied := b.deniedValues.Match(value)
	return isDenied
}
