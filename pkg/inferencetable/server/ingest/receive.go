/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding/format"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// MaxHeaderBytes bounds the attributes of an event. Use it as http.Server.MaxHeaderBytes. An agent's attributes take
// at most a quarter of it.
const MaxHeaderBytes = 32 << 10

const (
	// An event of up to smallEventBytes never waits for memory. The limit on connections bounds their sum.
	smallEventBytes = 32 << 10
	// The read timeout is readGracePeriod, plus the time that the bytes received so far take at minBytesPerSecond.
	readGracePeriod   = 10 * time.Second
	minBytesPerSecond = 1 << 20
)

// receiveEvent reads and validates the event in a request, and reserves the memory for storing it.
func receiveEvent(w http.ResponseWriter, r *http.Request) (*cloudevents.Event, error) {
	body, err := readBody(w, r)
	if err == nil && len(body) > smallEventBytes {
		err = membudget.Reserve(r.Context(), membudget.RowCopies*int64(len(body)))
	}
	if err != nil {
		return nil, err
	}
	event, err := parseEvent(r.Header, body)
	if err != nil {
		return nil, err
	}
	return event, event.Validate()
}

// readBody reads a body within the limits on its size, on memory, and on the time that the sender takes. It reserves
// memory as the bytes arrive, not by the announced length, so that a sender cannot hold much without sending it.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	memory := membudget.NewScope(r.Context())
	source := http.MaxBytesReader(w, r.Body, table.MaxEventBytes)
	connection := http.NewResponseController(w)
	timeLeft := readGracePeriod

	var body []byte
	for {
		if len(body) == cap(body) {
			size := nextBufferSize(body, r.ContentLength)
			if size > smallEventBytes+1 {
				if err := memory.ReserveAtLeast(r.Context(), int64(size)); err != nil {
					return nil, err
				}
			}
			body = append(make([]byte, 0, size), body...)
		}

		start := time.Now()
		_ = connection.SetReadDeadline(start.Add(timeLeft)) // It fails only if there is no connection to wait for.
		n, err := source.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		timeLeft += time.Duration(n)*time.Second/minBytesPerSecond - time.Since(start)

		if errors.Is(err, io.EOF) {
			// Clear the read deadline, or it could cancel the request's context while the event is being stored.
			_ = connection.SetReadDeadline(time.Time{})
			return trimBuffer(body), nil
		}
		if err != nil {
			return nil, fmt.Errorf("read event: %w", err)
		}
	}
}

// nextBufferSize doubles a buffer, up to Content-Length plus one byte. The extra byte leaves room for the read that
// returns io.EOF.
func nextBufferSize(buffer []byte, contentLength int64) int {
	const unknownLengthBytes = 1 << 10

	size := min(max(2*len(buffer), unknownLengthBytes), table.MaxEventBytes+1)
	if contentLength >= int64(len(buffer)) {
		size = int(min(int64(max(size, smallEventBytes)), contentLength)) + 1
	}
	return size
}

// trimBuffer frees unused capacity above an eighth of the length, because the row keeps the body for a long time.
func trimBuffer(buffer []byte) []byte {
	if unused := cap(buffer) - len(buffer); unused > len(buffer)/8 {
		return bytes.Clone(buffer)
	}
	return buffer
}

// parseEvent parses an event in either mode. The event may share its data with body.
func parseEvent(header http.Header, body []byte) (*cloudevents.Event, error) {
	isStructured := format.Lookup(header.Get("Content-Type")) != nil
	if isStructured {
		if err := checkStructured(body); err != nil {
			return nil, err
		}
		return cehttp.NewEventFromHTTPRequest(&http.Request{Header: header, Body: io.NopCloser(bytes.NewReader(body))})
	}

	if err := checkAttributeNames(header); err != nil {
		return nil, err
	}
	// Pass only the headers, because the SDK would copy the body.
	event, err := cehttp.NewEventFromHTTPRequest(&http.Request{Header: header})
	if err != nil {
		return nil, err
	}
	event.DataEncoded = body
	return event, nil
}

func checkAttributeNames(header http.Header) error {
	for key := range header {
		if name, isAttribute := strings.CutPrefix(key, "Ce-"); isAttribute && !cloudevents.IsExtensionNameValid(name) {
			return fmt.Errorf("invalid header %.100q: an attribute name consists of letters and digits", key)
		}
	}
	return nil
}

// checkStructured rejects a structured-mode event whose attributes are not scalars, or exceed MaxHeaderBytes in total.
// Parsing such attributes would take many times their size in memory. It also hides a null that stands for the unused
// one of data and data_base64, which the SDK would take for the data.
func checkStructured(event []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(event))
	if start, err := decoder.Token(); err != nil || start != json.Delim('{') {
		return errors.New("invalid event: must be a JSON object")
	}

	var value json.RawMessage
	var nullData []byte
	attributeBytes, hasBase64 := 0, false
	for decoder.More() {
		start := decoder.InputOffset()
		token, err := decoder.Token()
		if err == nil {
			err = decoder.Decode(&value)
		}
		if err != nil {
			return fmt.Errorf("invalid event: %w", err)
		}

		name, _ := token.(string)
		member, isNull := event[start:decoder.InputOffset()], value[0] == 'n'
		switch {
		case name == "data" && isNull:
			nullData = member
			continue
		case name == "data":
			continue
		case name == "data_base64" && isNull:
			hideNull(member)
			continue
		case name == "data_base64" && value[0] == '"':
			hasBase64 = true
			continue
		case name == "data_base64":
			return errors.New("data_base64 must be a string")
		case value[0] == '{', value[0] == '[':
			return fmt.Errorf("attribute %.100q must be a string, number or boolean", name)
		}
		attributeBytes += len(name) + len(value)
		if attributeBytes > MaxHeaderBytes {
			return fmt.Errorf("the attributes exceed %d bytes", MaxHeaderBytes)
		}
	}
	if hasBase64 && nullData != nil {
		hideNull(nullData)
	}
	return nil
}

// hideNull turns a member with the value null into a null attribute, which counts as absent.
func hideNull(member []byte) {
	name := member[bytes.IndexByte(member, '"')+1 : bytes.LastIndexByte(member, '"')]
	copy(name, bytes.Repeat([]byte("0"), len(name)))
}
