/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// responsesPairer assigns the messages of the Responses API to exchanges. Each response.create is a request. The server
// answers the requests of one stream_id in order, and repeats that field in its events. The source is the types
// ResponsesClientEvent and ResponsesServerEvent of OpenAI's Python SDK 3.76.
type responsesPairer struct {
	*Splitter
	// hasStreamIDs is true once a request has set stream_id. Until then, events are not searched for that field.
	hasStreamIDs bool
	// failedIDHash is the hashed ID of the last response that ended with an error event.
	failedIDHash uint64
}

func (p *responsesPairer) onRequest(m Message) error {
	request := gjson.Parse(jsonview.View(m.Data))
	isCreate := request.IsObject() && jsonview.StringField(request, "type").Str == payload.ResponseCreate
	if !p.isRecognized {
		// Require a top-level model or input. The Realtime API also sends response.create, but nests its settings.
		p.isRecognized = isCreate && (request.Get("model").Exists() || request.Get("input").Exists())
	}

	switch {
	case !p.isRecognized:
		return ErrUnknownProtocol
	case !isCreate && m.Omission != Truncated: // The type may be in the part that is missing.
		p.observer.SkipMessage()
		return nil
	}

	streamID := jsonview.Lookup(request, "stream_id").Str
	p.hasStreamIDs = p.hasStreamIDs || streamID != ""
	x, err := p.lanes.start(streamID, &m)
	if err != nil {
		return err
	}
	x.hasDefinedEnd = true
	return nil
}

func (p *responsesPairer) onResponse(m Message) error {
	if !p.isRecognized {
		return ErrUnknownProtocol
	}
	if m.Omission == Truncated {
		return nil
	}
	event := gjson.Parse(jsonview.View(m.Data))
	if !event.IsObject() {
		p.observer.SkipMessage()
		return nil
	}

	var streamID string
	if p.hasStreamIDs {
		streamID = event.Get("stream_id").Str
	}
	eventType := event.Get("type").Str
	if eventType == "error" || eventType == "response.error" {
		p.onError(streamID, event, m)
		return nil
	}

	var responseIDHash uint64
	if !strings.HasSuffix(eventType, ".delta") {
		responseIDHash = hash(event.Get("response.id").Str)
	}
	if eventType == "response.created" && responseIDHash == p.failedIDHash {
		p.failedIDHash = 0 // The server uses the ID again.
	}
	if responseIDHash != 0 && responseIDHash == p.failedIDHash {
		// Drop the events of a response that already failed. Report them as skipped, except for response.failed, which only
		// repeats the error.
		if eventType != "response.failed" {
			p.observer.SkipMessage()
		}
		return nil
	}

	x, err := p.findExchange(streamID, responseIDHash)
	if x == nil {
		return err
	}
	isLast := payload.IsFinalResponseEvent(eventType)
	p.lanes.respond(x, asServerSentEvent(m))
	if isLast {
		p.lanes.end(x, Finished)
	}
	return nil
}

// findExchange returns the exchange of an event. It is nil for an event between two responses, such as a keepalive.
// responseIDHash is 0 if the event does not name its response.
func (p *responsesPairer) findExchange(streamID string, responseIDHash uint64) (*openExchange, error) {
	x := p.lanes.oldest(streamID)
	if responseIDHash == 0 {
		return x, nil
	}
	if x != nil && x.responseIDHash != 0 && x.responseIDHash != responseIDHash {
		// The previous response ended without a known final event. End it, or later responses would be mispaired.
		p.lanes.end(x, Finished)
		x = p.lanes.oldest(streamID)
	}
	if x == nil {
		// Start an exchange without a request. After response.steer, the server begins a response on its own.
		var err error
		if x, err = p.lanes.start(streamID, nil); err != nil {
			return nil, err
		}
		x.hasDefinedEnd = true
	}
	x.responseIDHash = responseIDHash
	return x, nil
}

// onError ends the exchange to which an error event belongs. An error with an HTTP status rejects the oldest request
// that awaits its response. If no exchange is open, the error concerns the connection and is ignored.
func (p *responsesPairer) onError(streamID string, event gjson.Result, m Message) {
	x := p.lanes.oldest(streamID)
	if x == nil {
		return
	}

	status := int(event.Get("status").Int())
	waiting := slices.IndexFunc(x.lane.open, func(x *openExchange) bool { return x.responseIDHash == 0 })
	isRejection := status >= 400 && status <= 599 && waiting >= 0 && !event.Get("sequence_number").Exists()
	if isRejection {
		x = x.lane.open[waiting]
	}
	if isRejection && !x.isAnswered {
		m.Status = status
	} else {
		m = asServerSentEvent(m)
	}
	p.failedIDHash = x.responseIDHash
	p.lanes.respond(x, m)
	p.lanes.end(x, Finished)
}

// asServerSentEvent wraps the JSON of m in a server-sent event, as the HTTP API would send it. It overwrites m.Data.
func asServerSentEvent(m Message) Message {
	// An event's data must be one line. In JSON, line breaks occur only between tokens, so spaces can replace them.
	for i, c := range m.Data {
		if c == '\n' || c == '\r' {
			m.Data[i] = ' '
		}
	}
	m.Data = append(slices.Insert(m.Data, 0, []byte("data: ")...), "\n\n"...)
	return m
}
