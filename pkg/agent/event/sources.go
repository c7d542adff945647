/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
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

// sessionHeaders returns the well-known session headers, such as X-Session-Id, that become attributes automatically
// under these settings. AI coding assistants send such headers.
func sessionHeaders(settings agentconfig.Settings) []metadata.SessionHeader {
	if settings.Payload != agentconfig.PayloadAll || settings.Profile == agentconfig.ProfileKServe {
		return nil
	}
	return slices.DeleteFunc(metadata.SessionHeaders(), func(header metadata.SessionHeader) bool {
		_, isDenied := metadata.Denylist(settings.DeniedHeaders).Match(header.Name)
		return isDenied || isConfigured(&settings, header.Attribute)
	})
}

// addHeaderAttributes adds the attributes for the tracing and session headers, and for those that the settings name.
func (b *Builder) addHeaderAttributes(x *Exchange, request *http.Request) {
	var attributes []Attribute
	if requestID := request.Header.Get("X-Request-Id"); metadata.IsValidClientID(requestID) {
		attributes = appendAttribute(attributes, cloudevent.RequestID, requestID)
	}
	// Also log X-Client-Request-Id, which survives when Envoy replaces X-Request-Id at the edge.
	if requestID := request.Header.Get("X-Client-Request-Id"); metadata.IsValidClientID(requestID) {
		attributes = appendAttribute(attributes, cloudevent.ClientRequestID, requestID)
	}
	if origin := request.Header.Get(metadata.DerivedFromHeader); metadata.IsValidEventID(origin) {
		attributes = appendAttribute(attributes, cloudevent.DerivedFrom, origin)
	}
	if traceParent := request.Header.Get("Traceparent"); metadata.IsValidTraceParent(traceParent) {
		attributes = appendAttribute(attributes, cloudevent.TraceParent, traceParent)
		attributes = appendAttribute(attributes, cloudevent.ClientTraceParent, traceParent)
	}

	// Add the session headers last, so that the configured headers take priority within the size limit.
	sources := slices.Clip(b.requestAttributes)
	for _, header := range b.sessionHeaders {
		hasAttribute := func(source agentconfig.MappedAttribute) bool { return source.Name == header.Attribute }
		if headerValue(request, header.Name) != "" && !slices.ContainsFunc(sources, hasAttribute) {
			sources = append(sources, agentconfig.MappedAttribute{Name: header.Attribute, Header: header.Name})
		}
	}

	x.requestAttributes, x.remainingBytes = attributes, b.maxRequestAttributeBytes
	for _, source := range sources {
		if source.Field != "" {
			x.omittedAttributes = append(x.omittedAttributes, source.Name)
		} else {
			value, isRead := requestValue(request, source.Source)
			b.addAttribute(x, source, value, isRead)
		}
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

// kserveHeaders returns the sorted, canonical names of the headers for the metadata extension.
func kserveHeaders(settings agentconfig.Settings) []string {
	names := slices.Clone(settings.KServeHeaders)
	for _, attribute := range settings.Attributes {
		if attribute.Header != "" && !attribute.CountsTokens() { // Only its scale keeps a secret out.
			names = append(names, attribute.Header)
		}
	}
	for i, name := range names {
		names[i] = http.CanonicalHeaderKey(name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// formatKServeMetadata returns the value of the metadata extension, such as {"X-Tenant":["north","south"]}. It skips a
// header with a denied value. isPartial reports whether a header was too large for the remaining metadata size limit.
func (b *Builder) formatKServeMetadata(request *http.Request) (encoded string, isPartial bool) {
	headers := make(map[string][]string)
	remainingBytes := b.maxRequestAttributeBytes
	for _, name := range b.kserveHeaders {
		values := headerValues(request, name)
		if len(values) == 0 {
			continue
		}
		size := len(headerValue(request, name))
		if size <= remainingBytes { // Escaping a huge header would take six times its size.
			size = len(metadata.MarshalASCIIJSON(map[string][]string{name: values}))
		}
		if size > remainingBytes {
			isPartial = true
		} else if !slices.ContainsFunc(values, b.isDenied) {
			headers[name] = values
			remainingBytes -= size
		}
	}
	return metadata.MarshalASCIIJSON(headers), isPartial
}

// requestValue returns the value of a header or of a baggage member, and whether it could be decoded.
func requestValue(request *http.Request, source metadata.Source) (value string, isRead bool) {
	if source.Baggage != "" {
		return metadata.BaggageValue(headerValue(request, metadata.BaggageHeader), source.Baggage)
	}
	return headerValue(request, source.Header), true
}

// headerValue returns the comma-separated values of a header, given its canonical name.
func headerValue(request *http.Request, name string) string {
	return strings.Join(headerValues(request, name), ", ")
}

func headerValues(request *http.Request, name string) []string {
	if name == "Host" {
		// net/http removes this header from the map.
		return []string{request.Host}
	}
	return request.Header[name]
}
