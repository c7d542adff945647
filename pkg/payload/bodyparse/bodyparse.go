/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package bodyparse decides what a body is: its kind, its text and, for CSV, its separator. Every reader of bodies
// switches on [Classify], or on [Sniff] if it has only the beginning, so that they all agree.
//
// It has one scanner for each format that needs one: [Splitter] and [Frames] for streams, [FormParts] and
// [URLEncodedFields] for forms, and [CSVScanner]. Their input is untrusted and may be truncated. They copy nothing, and
// give positions, so that a caller can replace a value and keep all other bytes.
package bodyparse

import (
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Kind is the format of a body.
type Kind int

const (
	// Text is a text in none of the following formats.
	Text Kind = iota
	// Binary is anything else, including a text in an unknown charset.
	Binary
	// JSON begins with an object or an array. It may be followed by more, or be malformed: see [IsJSON].
	JSON
	// JSONLines is a kind that only [Declared] returns. The beginning of a body cannot tell it from JSON.
	JSONLines
	// Events are server-sent events.
	Events
	// Multipart is a form whose parts are bodies of their own.
	Multipart
	// URLEncoded is a form such as a=1&b=2.
	URLEncoded
	// CSV is a table, with any of the separators of [NewCSVScanner].
	CSV
)

// Span is the position of a value in a body: data[Start:End], including any quotes.
type Span struct {
	Start, End int
}

// In returns the span's part of a text.
func (s Span) In(text string) string {
	return text[s.Start:s.End]
}

// Classify returns the kind of a whole body, and its text in UTF-8. The text of Binary and Multipart is the data as it
// is. It may alias data.
func Classify(contentType string, data []byte) (kind Kind, text string) {
	data, _ = Decode(contentType, data)
	text = jsonview.View(data)
	kind = Sniff(contentType, data)
	if kind == Events && !strings.Contains(text, "\ndata:") {
		kind = Sniff("", data) // Servers also stream plain text under the type of events.
	}
	switch {
	case kind != Multipart && !IsText(data):
		return Binary, text
	case kind == Text && IsURLEncoded(text):
		return URLEncoded, text
	}
	return kind, text
}

// Sniff returns the kind that the beginning of a body shows. It returns Text if only the whole body can tell Text,
// Binary and URLEncoded apart.
//
// The bytes overrule the content type: curl calls any body a form, and servers send streams as JSON.
func Sniff(contentType string, head []byte) Kind {
	// Readers ask several times for each body, so the usual case comes first.
	if len(head) > 0 && head[0] == '{' && (contentType == "application/json" || contentType == "") {
		return JSON
	}
	text := strings.TrimLeft(jsonview.View(head), jsonview.LeadingSpace)
	isContainer := jsonview.StartsWithContainer(text)
	switch declared := Declared(contentType); {
	case declared == Binary: // The lengths and tags of protobuf can look like any other kind.
		return Binary
	case findBoundary(jsonview.View(head)) >= 0:
		return Multipart
	case declared == CSV && (!isContainer || !IsJSON(text)):
		return CSV
	case isContainer:
		return JSON
	case declared == Events, startsWithEvent(text):
		return Events
	}
	return Text
}

// protobufType matches subtypes such as grpc-web, x-protobuf, vnd.google.protobuf and connect+proto.
var protobufType = regexp.MustCompile(`^application/(grpc|.*\bproto(\b|buf|col-?buf))`)

// Declared returns the kind that a content type announces, or Text. Binary stands for protobuf, which can be valid
// UTF-8 but is never readable as it is. Other binary types are not trusted, because clients give them to any body.
func Declared(contentType string) Kind {
	switch mediaType := MediaType(contentType); mediaType {
	case "application/json":
		return JSON
	case "application/x-ndjson", "application/jsonl", "application/jsonlines":
		return JSONLines
	case "text/event-stream":
		return Events
	case "text/csv":
		return CSV
	default:
		mayBeProtobuf := strings.Contains(mediaType, "grpc") || strings.Contains(mediaType, "proto")
		if mayBeProtobuf && !strings.Contains(mediaType, "json") && protobufType.MatchString(mediaType) {
			return Binary
		}
		return Text
	}
}

// MediaType returns the media type of a Content-Type in lower case, without parameters. It does not validate it.
func MediaType(contentType string) string {
	if contentType == "application/json" {
		return contentType
	}
	mediaType, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(mediaType))
}
