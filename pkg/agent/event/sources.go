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
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// attributeSources reads the attributes that the settings take from headers, baggage and fields of a body, and adds
// them to an Exchange. Together with the user's metadata, they never exceed metadata.MaxTotalBytes.
type attributeSources struct {
	settings *eventSettings
	policy   *attributePolicy
	// rules tell which numbers must not be scaled.
	rules *redaction.Redactor

	// requestAttributes are those that events can carry, with canonical header names. fieldPaths repeats their fields.
	requestAttributes []agentconfig.MappedAttribute
	fieldPaths        []string
	// responseAttributes are likewise those from the response. responsePaths and responseHeaders repeat their keys.
	responseAttributes             []agentconfig.MappedAttribute
	responsePaths, responseHeaders []string
	// hasPositionalField and hasPositionalResponseField are true if a neighboring field may name the value at a path.
	hasPositionalField, hasPositionalResponseField bool
	// sessionHeaders are the headers, such as X-Session-Id, that become attributes without being configured.
	sessionHeaders []metadata.SessionHeader
	kserveHeaders  []string
	// samplingSources are the request headers that supply the sampling key (sampling.by), in order of precedence.
	samplingSources []metadata.Source
	// maxRequestAttributeBytes limits the total size of the attributes from configured headers, session headers and
	// fields. It is what remains of metadata.MaxTotalBytes after the user's metadata.
	maxRequestAttributeBytes int
}

func newAttributeSources(
	settings *eventSettings, policy *attributePolicy, rules *redaction.Redactor,
) *attributeSources {
	s := &attributeSources{
		settings:                 settings,
		policy:                   policy,
		rules:                    rules,
		sessionHeaders:           sessionHeaders(settings),
		kserveHeaders:            kserveHeaders(settings),
		maxRequestAttributeBytes: metadata.MaxTotalBytes - policy.metadataBytes,
	}
	s.samplingSources, _ = settings.SamplingSources() // Validated with the settings.

	for _, attribute := range settings.SentAttributes() {
		attribute.Header = http.CanonicalHeaderKey(attribute.Header)
		attribute.ResponseHeader = http.CanonicalHeaderKey(attribute.ResponseHeader)
		if attribute.IsResponse() {
			s.responseAttributes = append(s.responseAttributes, attribute)
		} else {
			s.requestAttributes = append(s.requestAttributes, attribute)
		}
		switch {
		case attribute.Field != "":
			s.fieldPaths = append(s.fieldPaths, attribute.Field)
		case attribute.ResponseField != "":
			s.responsePaths = append(s.responsePaths, attribute.ResponseField)
		case attribute.ResponseHeader != "":
			s.responseHeaders = append(s.responseHeaders, attribute.ResponseHeader)
		}
	}
	s.hasPositionalField = slices.ContainsFunc(s.fieldPaths, redaction.IsPositional)
	s.hasPositionalResponseField = slices.ContainsFunc(s.responsePaths, redaction.IsPositional)
	s.responsePaths = withIDFields(s.responsePaths)
	return s
}

// FieldPaths returns the fields of a request that attributes need. The caller must not modify the result.
func (b *Builder) FieldPaths() []string {
	return withIDFields(b.sources.fieldPaths)
}

// ResponseSources returns the fields and the headers of a response that attributes need, which must not be modified.
func (b *Builder) ResponseSources() (paths, headers []string) {
	return b.sources.responsePaths, b.sources.responseHeaders
}

// sessionHeaders returns the well-known session headers, such as X-Session-Id, that become attributes automatically
// under these settings. AI coding assistants send these headers.
func sessionHeaders(settings *eventSettings) []metadata.SessionHeader {
	if settings.Payload != agentconfig.PayloadAll || settings.usesKServeProfile() {
		return nil
	}
	return slices.DeleteFunc(metadata.SessionHeaders(), func(header metadata.SessionHeader) bool {
		_, isDenied := metadata.Denylist(settings.DeniedHeaders).Match(header.Name)
		return isDenied || settings.isConfigured(header.Attribute)
	})
}

// addHeaderAttributes adds the attributes for the tracing and session headers, and for those that the settings name.
func (s *attributeSources) addHeaderAttributes(x *Exchange, request *http.Request) {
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
	sources := slices.Clip(s.requestAttributes)
	for _, header := range s.sessionHeaders {
		hasAttribute := func(source agentconfig.MappedAttribute) bool { return source.Name == header.Attribute }
		if headerValue(request, header.Name) != "" && !slices.ContainsFunc(sources, hasAttribute) {
			sources = append(sources, agentconfig.MappedAttribute{Name: header.Attribute, Header: header.Name})
		}
	}

	x.requestAttributes, x.remainingBytes = attributes, s.maxRequestAttributeBytes
	for _, source := range sources {
		if source.Field != "" {
			x.omittedAttributes = append(x.omittedAttributes, source.Name)
		} else {
			value, isRead := requestValue(request, source.Source)
			s.addAttribute(x, source, value, isRead)
		}
	}
}

// addFieldAttributes adds the attributes for the fields of a request that could be read.
func (s *attributeSources) addFieldAttributes(x *Exchange, values payload.FieldValues) {
	for _, source := range s.requestAttributes {
		if value, isRead := values[source.Field]; isRead {
			x.omittedAttributes = slices.DeleteFunc(x.omittedAttributes, func(name string) bool { return name == source.Name })
			s.addAttribute(x, source, value, true)
		}
	}
}

// withResponseAttributes returns a copy of an exchange that also has the attributes from its response. It is a copy
// because a held request may be read after its response.
func (s *attributeSources) withResponseAttributes(exchange *Exchange) *Exchange {
	x := *exchange
	x.requestAttributes, x.omittedAttributes = slices.Clip(x.requestAttributes), slices.Clip(x.omittedAttributes)
	for _, source := range s.responseAttributes {
		value, isRead := x.responseHeaders[source.ResponseHeader], true
		if source.ResponseField != "" {
			value, isRead = s.summarizeField(&x, source.ResponseField)
		}
		s.addAttribute(&x, source, value, isRead)
	}
	exchange.responseValueBytes = exchange.remainingBytes - x.remainingBytes
	return &x
}

// summarizeField returns the attribute for a field of the response, which is empty if any of its values is denied.
func (s *attributeSources) summarizeField(x *Exchange, path string) (value string, isRead bool) {
	field, isRead := x.redactedRequest.responseFields[path]
	value, isSummarized := payload.Summarize(path, field)
	// No default pattern matches a number, and trying them would cost more than reading the list.
	isNeverDenied := len(s.settings.DeniedValues) == 0 && metadata.IsNumber(value)
	if isSummarized && value != field && !isNeverDenied && payload.AnyValue(path, field, s.policy.isDenied) {
		value = ""
	}
	return value, isRead && isSummarized
}

// addAttribute skips an empty or denied value, and lists one as omitted if it is unread, invalid or too large.
func (s *attributeSources) addAttribute(x *Exchange, source agentconfig.MappedAttribute, value string, isRead bool) {
	isValid := isRead && metadata.ValidateValue(value) == nil
	if isValid && (value == "" || s.policy.isDenied(value)) {
		return
	}
	if isValid && source.Scale != 0 {
		// A number that redaction will replace is not scaled, because no pattern would match it after scaling.
		isRedacted := source.Path() != "" && s.rules.Field(source.Path(), value) != value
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
	if !isValid || size > x.remainingBytes-s.bytesToLeave(source) {
		x.omittedAttributes = append(x.omittedAttributes, source.Name)
		return
	}
	x.remainingBytes -= size
	x.requestAttributes = appendAttribute(x.requestAttributes, source.Name, strings.Clone(value))
	x.bodyAttributes += entry
}

// bytesToLeave returns the part of the size limit that an attribute must leave to others. Without a part for the
// response, a client could keep its answer from a Trigger by sending long values.
func (s *attributeSources) bytesToLeave(source agentconfig.MappedAttribute) (size int) {
	const bytesPerResponseAttribute = 128
	if source.IsReserved {
		return 0
	}
	if !source.IsResponse() {
		size = min(bytesPerResponseAttribute*len(s.responseAttributes), metadata.ReservedBytes)
	}
	if slices.ContainsFunc(s.settings.Attributes, func(a agentconfig.MappedAttribute) bool { return a.IsReserved }) {
		size += metadata.ReservedBytes
	}
	return size
}

// kserveHeaders returns the sorted, canonical names of the headers for the metadata extension.
func kserveHeaders(settings *eventSettings) []string {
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
func (s *attributeSources) formatKServeMetadata(request *http.Request) (encoded string, isPartial bool) {
	headers := make(map[string][]string)
	remainingBytes := s.maxRequestAttributeBytes
	for _, name := range s.kserveHeaders {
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
		} else if !slices.ContainsFunc(values, s.policy.isDenied) {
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
