/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package event makes CloudEvents of exchanges, and HTTP messages of CloudEvents.
package event

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Attribute is one context attribute or extension of a CloudEvent. Every value is a String of CloudEvents,
// numbers included.
type Attribute struct{ Name, Value string }

// Event is one CloudEvent, complete but for its number. It is not changed after it was made.
type Event struct {
	// Attributes are in the order in which they are sent, from id on: no specversion, no datacontenttype,
	// no empty value.
	Attributes []Attribute
	// DataContentType is empty without data.
	DataContentType string
	// DataEncoded is nil if there is none.
	DataEncoded []byte
	// Binary says that the event is sent in binary mode, whatever its values. Those of the profile kserve
	// are.
	Binary bool
}

// Data returns the event's data, or nil if it has none.
func (e *Event) Data() []byte { return e.DataEncoded }

// Extensions returns the attributes by name.
func (e *Event) Extensions() map[string]any {
	extensions := make(map[string]any, len(e.Attributes))
	for _, attribute := range e.Attributes {
		extensions[attribute.Name] = attribute.Value
	}
	return extensions
}

// Hops is the attribute that counts how often an event caused another, and HopsHeader its header.
const (
	HopsAttribute = "agenthops"
	HopsHeader    = "Ce-Agenthops"
)

// maxHeaderBytes leaves room under the 8 KiB that receivers commonly take.
const maxHeaderBytes = 7 << 10

// Encode appends the lines of the event's HTTP/1.1 header to a text, with more attributes at the end, and returns the
// body. The message is in binary mode, and in structured mode where a header can't carry a value: neither Brokers nor
// the SDKs decode percent-encoding, so no Trigger would match it.
func (e *Event) Encode(text []byte, more ...Attribute) (header, body []byte) {
	header = append(text, "Ce-Specversion: 1.0\r\n"...)
	first, fits := len(header), true
	for _, attributes := range [][]Attribute{e.Attributes, more} {
		for _, a := range attributes {
			if !headerSafe(a.Value) {
				a.Value, fits = printable(a.Value), false
			}
			// The name is as net/http writes it.
			header = appendLine(append(header, 'C', 'e', '-', a.Name[0]-'a'+'A'), a.Name[1:], a.Value)
		}
	}
	if !e.Binary && (!fits || len(header)-first > maxHeaderBytes) {
		return e.structured(text, more)
	}
	if e.DataContentType != "" {
		header = appendLine(header, "Content-Type", e.DataContentType)
	}
	return header, e.DataEncoded
}

func appendLine(header []byte, name, value string) []byte {
	return append(append(append(append(header, name...), ": "...), value...), "\r\n"...)
}

func (e *Event) structured(text []byte, more []Attribute) (header, body []byte) {
	header = appendLine(text, "Content-Type", "application/cloudevents+json; charset=utf-8")
	if at := slices.IndexFunc(e.Attributes, func(a Attribute) bool { return a.Name == HopsAttribute }); at >= 0 {
		// So that an agent sees it without reading the body.
		header = appendLine(header, HopsHeader, e.Attributes[at].Value)
	}
	return header, e.json(more)
}

// Line returns the event in the JSON format of CloudEvents, on one line with its newline.
func (e *Event) Line(more ...Attribute) []byte {
	var line bytes.Buffer
	_ = json.Compact(&line, e.json(more)) // It is JSON.
	line.WriteByte('\n')
	return line.Bytes()
}

func (e *Event) json(more []Attribute) []byte {
	var b bytes.Buffer
	b.Grow(512 + len(e.DataEncoded)*4/3)
	b.WriteString(`{"specversion":"1.0"`)
	member := func(name string, value any) {
		text, _ := json.Marshal(value) // It is a text, or bytes.
		b.WriteString(`,"` + name + `":`)
		b.Write(text)
	}
	for _, a := range slices.Concat(e.Attributes, more) {
		member(a.Name, a.Value)
	}
	if e.DataContentType != "" {
		member("datacontenttype", e.DataContentType)
	}
	switch {
	case len(e.DataEncoded) == 0:
	case isJSON(e.DataContentType) && utf8.Valid(e.DataEncoded) && json.Valid(e.DataEncoded):
		// As it is, so that a receiver gets the same bytes.
		b.WriteString(`,"data":`)
		b.Write(e.DataEncoded)
	default:
		member("data_base64", e.DataEncoded)
	}
	b.WriteByte('}')
	return b.Bytes()
}

// isJSON reports whether the SDKs read data of a content type as JSON: they take that of any other for a
// text.
func isJSON(contentType string) bool {
	mediaType, _, _ := strings.Cut(contentType, ";")
	return mediaType == "application/json" || mediaType == "text/json"
}

// headerSafe reports whether the HTTP binding (3.1.3.2) leaves a value as it is.
func headerSafe(value string) bool {
	for i := range len(value) {
		if c := value[i]; c <= ' ' || c > '~' || c == '"' || c == '%' {
			return false
		}
	}
	return true
}

// printable percent-encodes what no header can have. It leaves spaces, quotes and percent signs as KServe's
// logger does: its subscribers decode nothing.
func printable(value string) string {
	var b strings.Builder
	for i := range len(value) {
		if c := value[i]; c < ' ' || c > '~' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
