/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/binding/format"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

// wireData is an event's data with the bytes that surround it on the wire. In binary mode, prefix and suffix are
// empty. In structured mode, they are the JSON document before and after the data.
type wireData struct {
	prefix []byte
	// data is the event's own slice, not a copy.
	data   []byte
	suffix []byte
	// base64 is true if data has to be base64-encoded when it is written.
	base64 bool
}

// size returns the number of bytes that writeTo writes.
func (p *wireData) size() int {
	dataSize := len(p.data)
	if p.base64 {
		dataSize = base64.StdEncoding.EncodedLen(dataSize)
	}
	return len(p.prefix) + dataSize + len(p.suffix)
}

// writeTo writes the payload in many small writes. w must be a buffer that cannot fail, or that reports its error later.
func (p *wireData) writeTo(w io.Writer) {
	_, _ = w.Write(p.prefix)
	if p.base64 {
		encoder := base64.NewEncoder(base64.StdEncoding, w)
		_, _ = encoder.Write(p.data)
		encoder.Close()
	} else {
		_, _ = w.Write(p.data)
	}
	_, _ = w.Write(p.suffix)
}

// dataFormat is how the CloudEvents JSON format carries an event's data.
type dataFormat int

const (
	// base64Data uses the data_base64 field, which every receiver passes on byte for byte.
	base64Data dataFormat = iota
	// readableData uses the data field if the data is JSON. It must not be sent to a Broker, which may parse the JSON
	// and write it again: Knative's Kafka Broker 1.23 turns 1.10 into 1.1, and drops duplicate keys.
	readableData
)

// encodeStructured encodes e in the CloudEvents JSON format.
//
// The SDK encodes the event with a placeholder for its data, and the real data is written in the placeholder's
// position. Given the real data, the SDK (v2.16.2) would remove white space from JSON and escape <, > and &, so
// subscribers would not get the original bytes. It would also make several copies that the memory limiter does not know
// about.
func encodeStructured(ctx context.Context, e *Event, dataFormat dataFormat) (wireData, error) {
	result := wireData{data: e.Data()}
	envelope := Event{Context: e.Context}

	// marker is the text that precedes the data in the SDK's JSON output, such as `,"data":`. It cannot occur inside an
	// attribute's value, because quotes are escaped there.
	var marker, placeholder string
	switch {
	case len(result.data) == 0:
	case dataFormat == readableData && canEmbedAsJSON(e):
		marker = `,"data":`
		placeholder = "null"
		envelope.DataEncoded = []byte(placeholder)
	default:
		marker = `,"data_base64":"`
		envelope.DataEncoded = []byte{}
		envelope.DataBase64 = true
		result.base64 = true
	}

	var writer documentWriter
	if _, err := binding.Write(ctx, binding.ToMessage(&envelope), &writer, nil); err != nil {
		return wireData{}, fmt.Errorf("encode event in structured mode: %w", err)
	}
	document := replaceInvalidUTF8(writer.document.Bytes())

	markerStart := bytes.Index(document, []byte(marker+placeholder))
	if markerStart < 0 {
		return wireData{}, errors.New("encode event in structured mode: data field not found")
	}
	dataStart := markerStart + len(marker)
	result.prefix = document[:dataStart]
	result.suffix = document[dataStart+len(placeholder):]
	return result, nil
}

// canEmbedAsJSON reports whether e's data can be the JSON value of the data field. The SDKs read that field as JSON
// only for application/json and text/json, and as a string for any other media type.
func canEmbedAsJSON(e *Event) bool {
	mediaType, _, _ := strings.Cut(e.DataContentType(), ";")
	if mediaType != cloudevents.ApplicationJSON && mediaType != cloudevents.TextJSON {
		return false
	}
	return utf8.Valid(e.Data()) && json.Valid(e.Data())
}

// replaceInvalidUTF8 replaces each invalid byte with U+FFFD, as encoding/json does. The SDK passes such bytes
// through, which makes the document invalid JSON (RFC 8259, section 8.1).
func replaceInvalidUTF8(document []byte) []byte {
	if utf8.Valid(document) {
		return document
	}
	return []byte(string(bytes.Runes(document)))
}

// documentWriter is a binding.StructuredWriter that collects the encoded event.
type documentWriter struct {
	document bytes.Buffer
}

// SetStructuredEvent implements binding.StructuredWriter.
func (w *documentWriter) SetStructuredEvent(_ context.Context, _ format.Format, document io.Reader) error {
	_, err := io.Copy(&w.document, document)
	return err
}

// EncodeJSONLine returns e in the CloudEvents JSON format as a single line that ends in a newline. It is for people
// and jq: JSON data stays readable, and loses the white space between its tokens. The result holds a copy of the data.
func EncodeJSONLine(ctx context.Context, e *Event) ([]byte, error) {
	document, err := encodeStructured(ctx, e, readableData)
	if err != nil {
		return nil, err
	}

	// Writes to a bytes.Buffer cannot fail.
	line := bytes.NewBuffer(make([]byte, 0, document.size()+len("\n")))
	if document.base64 || len(document.data) == 0 {
		document.writeTo(line)
	} else {
		line.Write(document.prefix)
		if err := json.Compact(line, document.data); err != nil {
			return nil, fmt.Errorf("compact JSON data: %w", err)
		}
		line.Write(document.suffix)
	}
	line.WriteByte('\n')
	return line.Bytes(), nil
}
