/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/cloudevents/sdk-go/v2/binding"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	// SmallMessageBytes is the size up to which an HTTPMessage is assembled in one buffer before it is written.
	SmallMessageBytes = 4 << 10

	// maxAttributeHeaderBytes limits the headers that carry attributes in binary mode. It leaves space for the other
	// headers within the 8 KiB that servers commonly accept. An event exceeds it only through values that are never
	// omitted, such as a source of several KiB.
	maxAttributeHeaderBytes = 7 << 10
	// base64BufferBytes is the size of the writes of large base64-encoded data.
	base64BufferBytes = 32 << 10

	attributeHeaderPrefix = "Ce-"
	structuredContentType = "application/cloudevents+json; charset=utf-8"
)

// chooseEncoding returns the content mode of e, and the values that are not safe in a header, keyed by attribute.
//
// It chooses binary mode, unless there is such a value or the attributes are too large for headers. Values are not
// percent-encoded as the HTTP binding (section 3.1.3.2) asks: Brokers do not decode them, so no Trigger would match.
// See https://github.com/cloudevents/sdk-go/issues/1331 and https://github.com/cloudevents/sdk-java/issues/748. The
// kserve profile always uses binary mode, as KServe's logger does.
func chooseEncoding(e *Event, attributes []Attribute) (encoding binding.Encoding, unsafeValues map[string]string) {
	totalBytes := 0
	for _, attribute := range attributes {
		name, value := attribute.Name, attribute.Value
		totalBytes += headerFramingBytes + len(name) + len(value)
		if metadata.IsHeaderSafe(value) {
			continue
		}
		if unsafeValues == nil {
			unsafeValues = make(map[string]string)
		}
		unsafeValues[name] = value
	}

	fitsInHeaders := len(unsafeValues) == 0 && totalBytes <= maxAttributeHeaderBytes
	if fitsInHeaders || hasKServeProfile(e) {
		return binding.EncodingBinary, unsafeValues
	}
	return binding.EncodingStructured, unsafeValues
}

// CanSwitchToStructured reports whether e, which carries data in binary mode, may be resent in structured mode instead.
func CanSwitchToStructured(e *Event) bool {
	encoding, _ := chooseEncoding(e, appendEventAttributes(nil, e))
	return encoding == binding.EncodingBinary && len(e.Data()) > 0 && !hasKServeProfile(e)
}

type structuredModeKey struct{}

// WithStructuredMode returns a context that makes EncodeHTTP use structured mode. See CanSwitchToStructured.
func WithStructuredMode(ctx context.Context) context.Context {
	return context.WithValue(ctx, structuredModeKey{}, true)
}

// HTTPMessage is an event encoded as an HTTP/1.1 message. It references the event's data, which must not be modified
// or reused while the message is in use.
type HTTPMessage struct {
	// header holds the request line and the headers, including the empty line that ends them.
	header []byte
	body   wireData
}

// EncodeHTTP encodes e in binary or structured mode. It appends the event's headers and Content-Length to
// headerPrefix, which holds the request line and the caller's own headers. The message uses the spare capacity of
// headerPrefix, which ideally is SmallMessageBytes. EncodeHTTP does not modify e or copy its data.
//
// If a value is not safe in a header, the message also has the encodedattributes extension. Adding it here covers
// dead letters and events from the spool, and takes no memory while an event is queued.
func EncodeHTTP(ctx context.Context, headerPrefix []byte, e *Event) (*HTTPMessage, error) {
	message := &HTTPMessage{header: headerPrefix}

	attributes := appendEventAttributes(make([]Attribute, 0, typicalAttributeCount), e)
	encoding, unsafeValues := chooseEncoding(e, attributes)
	if len(unsafeValues) > 0 {
		e = ShallowClone(e)
		e.SetExtension(cloudevent.EncodedAttributes, metadata.EncodeAttributes(unsafeValues))
		attributes = appendEventAttributes(nil, e)
	}

	if encoding == binding.EncodingBinary && ctx.Value(structuredModeKey{}) == nil {
		message.setBinary(e, attributes)
	} else if err := message.setStructured(ctx, e); err != nil {
		return nil, err
	}

	message.addHeader("Content-Length", strconv.Itoa(message.body.size()))
	message.header = append(message.header, "\r\n"...)
	return message, nil
}

func appendEventAttributes(attributes []Attribute, e *Event) []Attribute {
	for name, value := range Attributes(e) {
		attributes = append(attributes, Attribute{Name: name, Value: value})
	}
	return attributes
}

// setBinary writes the headers itself, because the SDK copies the extensions and boxes each value to do that.
func (m *HTTPMessage) setBinary(e *Event, attributes []Attribute) {
	m.addAttribute("specversion", e.SpecVersion())
	for _, attribute := range attributes {
		m.addAttribute(attribute.Name, attribute.Value)
	}
	if contentType := e.DataContentType(); contentType != "" {
		m.addHeader("Content-Type", contentType)
	}
	m.body.data = e.Data()
}

// addAttribute capitalizes the name as net/http does. It must start with a lowercase letter.
func (m *HTTPMessage) addAttribute(name, value string) {
	m.header = append(m.header, attributeHeaderPrefix...)
	m.header = append(m.header, name[0]-'a'+'A')
	m.addHeader(name[1:], escapeUnprintable(value))
}

func (m *HTTPMessage) setStructured(ctx context.Context, e *Event) error {
	body, err := encodeStructured(ctx, e, base64Data)
	if err != nil {
		return err
	}
	m.body = body
	m.addHeader("Content-Type", structuredContentType)

	// Repeat the loop detection attributes as headers, so that a receiving sidecar does not have to parse the body.
	if hops, ok := extensions(e)[cloudevent.AgentHops].(string); ok {
		m.addHeader(HopsHeader, hops)
	}
	if chain, ok := extensions(e)[cloudevent.AgentChain].(string); ok {
		m.addHeader(ChainHeader, chain)
	}
	return nil
}

func (m *HTTPMessage) addHeader(name, value string) {
	m.header = append(m.header, name...)
	m.header = append(m.header, ": "...)
	m.header = append(m.header, value...)
	m.header = append(m.header, "\r\n"...)
}

// Write writes the whole message to w, without copying large data. It can be called again to resend the message,
// but not concurrently.
func (m *HTTPMessage) Write(w io.Writer) error {
	switch {
	case len(m.header)+m.body.size() <= SmallMessageBytes:
		// Writes to a bytes.Buffer cannot fail.
		buffer := bytes.NewBuffer(m.header)
		m.body.writeTo(buffer)
		_, err := w.Write(buffer.Bytes())
		return err

	case m.body.base64:
		// A bufio.Writer reports its first error again on every later call.
		buffered := bufio.NewWriterSize(w, base64BufferBytes)
		_, _ = buffered.Write(m.header)
		m.body.writeTo(buffered)
		return buffered.Flush()

	default:
		buffers := net.Buffers{m.header, m.body.prefix, m.body.data, m.body.suffix}
		_, err := buffers.WriteTo(w)
		return err
	}
}

// escapeUnprintable percent-encodes the bytes outside printable ASCII, which reach binary mode only with the kserve
// profile. Like KServe's logger, it leaves spaces, quotes and percent signs unchanged, because subscribers of that
// logger do not decode values.
func escapeUnprintable(value string) string {
	start := 0
	for start < len(value) && metadata.IsPrintableASCII(value[start]) {
		start++
	}
	if start == len(value) {
		return value
	}

	escaped := []byte(value[:start])
	for _, c := range []byte(value[start:]) {
		if metadata.IsPrintableASCII(c) {
			escaped = append(escaped, c)
		} else {
			escaped = fmt.Appendf(escaped, "%%%02X", c)
		}
	}
	return string(escaped)
}
