//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// eventAttributes maps the names of CloudEvents attributes to values, which need not be valid.
type eventAttributes map[string]any

// tableEvent is a CloudEvent to send to the table server.
type tableEvent struct {
	attributes eventAttributes
	data       []byte
	// structured selects structured content mode instead of binary content mode.
	structured bool
	// valid is true if the table server must accept the event.
	valid bool
}

// encode returns the HTTP headers and body of the event. Like a Broker, it falls back to structured mode if an
// attribute cannot be sent in a header.
func (e tableEvent) encode() (http.Header, []byte) {
	if e.structured {
		return e.encodeStructured()
	}

	header := http.Header{"Ce-Specversion": {"1.0"}}
	for name, value := range e.attributes {
		headerValue := fmt.Sprint(value)
		if strings.ContainsFunc(headerValue, unicode.IsControl) {
			return e.encodeStructured()
		}
		if name == "datacontenttype" {
			header.Set("Content-Type", headerValue)
		} else {
			header.Set("Ce-"+name, headerValue)
		}
	}
	return header, e.data
}

func (e tableEvent) encodeStructured() (http.Header, []byte) {
	fields := map[string]any{"specversion": "1.0", "data_base64": e.data}
	for name, value := range e.attributes {
		fields[name] = value
	}
	body, err := json.Marshal(fields)
	if err != nil {
		panic(err)
	}

	// json.Marshal replaces invalid UTF-8 with U+FFFD. A malicious sender would not, so make it invalid again.
	body = bytes.ReplaceAll(body, []byte(`\ufffd`), []byte{0xff})
	return http.Header{"Content-Type": {"application/cloudevents+json"}}, body
}

// expectedExchange is a valid exchange that the inference table must contain until it is erased.
type expectedExchange struct {
	plan   exchangePlan
	events []tableEvent
	erased bool
}

// userID returns the exchange's userid attribute. The table tests use it as the prefix of the exchange ID.
func (e *expectedExchange) userID() string {
	return e.plan.prefix
}

// bodies returns the bodies of the exchange's events.
func (e *expectedExchange) bodies() []string {
	var bodies []string
	for _, event := range e.events {
		bodies = append(bodies, string(event.data))
	}
	return bodies
}

// eventFormat returns the attributes of the two events of an exchange, as one kind of producer would set them.
type eventFormat func(plan exchangePlan, start time.Time) (request, response eventAttributes)

// sidenoteFormat imitates Sidenote's agent, whose events have sequence numbers. Each user has a separate agent.
func sidenoteFormat(plan exchangePlan, start time.Time) (request, response eventAttributes) {
	// An agent's ID outlives an erasure, so it must not look like the user's data.
	agent := fmt.Sprintf("agent-%x", plan.prefix)
	newAttributes := func(kind string, timestamp time.Time, sequenceNumber uint64) eventAttributes {
		return eventAttributes{
			"id":                   plan.id() + "-" + kind,
			"source":               "fraud-predictor",
			"type":                 agenttest.TypePrefix + kind,
			"subject":              "/v1/models/fraud:predict",
			"time":                 timestamp.UTC().Format(time.RFC3339Nano),
			"datacontenttype":      "application/octet-stream",
			"correlationid":        plan.id(),
			"namespace":            "models",
			"inferenceservicename": "fraud",
			"agentinstance":        agent,
			"agentsequence":        fmt.Sprintf("%012d", sequenceNumber),
			"userid":               plan.prefix,
			"team":                 "Prüfung",
		}
	}

	request = newAttributes("request", start, 2*plan.number-1)
	response = newAttributes("response", start.Add(100*time.Millisecond), 2*plan.number)
	response["statuscode"] = "200"
	response["durationms"] = "100"
	return request, response
}

// kserveFormat imitates KServe's logger, which uses one ID for both events and puts annotations in a JSON attribute.
func kserveFormat(plan exchangePlan, start time.Time) (request, response eventAttributes) {
	newAttributes := func(kind string) eventAttributes {
		return eventAttributes{
			"id":                   plan.id(),
			"source":               "http://localhost:9081/",
			"type":                 "org.kubeflow.serving.inference." + kind,
			"time":                 start.UTC().Format(time.RFC3339Nano),
			"datacontenttype":      "application/json",
			"namespace":            "models",
			"inferenceservicename": "iris",
			"component":            "predictor",
			"annotations":          `{"userid":"` + plan.prefix + `"}`,
		}
	}
	return newAttributes("request"), newAttributes("response")
}

// validEvents generates exchanges of one user, each in one of the given formats, and adds them to the expected
// exchanges in h.exchanges. It returns their events in random order, with about half of the request events duplicated.
func (h *tableHarness) validEvents(userID string, exchangeCount int, formats ...eventFormat) []tableEvent {
	var events []tableEvent
	for range exchangeCount {
		h.exchangeCount++
		plan := exchangePlan{
			prefix:        userID,
			number:        h.exchangeCount,
			pattern:       pickOne(h.rng, patternUnary, patternSSE),
			responseBytes: h.rng.IntN(2000),
		}
		// Without random bytes, the request body is plain text rather than binary.
		if h.rng.IntN(2) == 0 {
			plan.requestBytes = h.rng.IntN(1000)
		}

		requestAttributes, responseAttributes := pickOne(h.rng, formats...)(plan, time.Now().AddDate(0, 0, -h.ageDays))
		request := h.newValidEvent(requestAttributes, plan.body(requestDirection))
		response := h.newValidEvent(responseAttributes, plan.body(responseDirection))
		h.exchanges[plan.id()] = &expectedExchange{plan: plan, events: []tableEvent{request, response}}

		events = append(events, request, response)
		if h.rng.IntN(2) == 0 {
			events = append(events, request)
		}
	}

	shuffle(h.rng, events)
	return events
}

// newValidEvent uses structured mode for a quarter of the events.
func (h *tableHarness) newValidEvent(attributes eventAttributes, data []byte) tableEvent {
	return tableEvent{attributes: attributes, data: data, structured: h.rng.IntN(4) == 0, valid: true}
}

// tableAttributeNames are the attributes that the table server interprets, followed by two custom attributes.
var tableAttributeNames = []string{
	"id", "source", "type", "subject", "time", "datacontenttype",
	"correlationid", "requestid", "namespace", "inferenceservicename", "component", "revision",
	"agentinstance", "agentsequence", "statuscode", "durationms", "grpcstatus", "sampledrate", "shedevents",
	"traceparent", "omitted", "annotations",
	"genairequestmodel", "genairesponsemodel", "genaiinputtokens", "genaifirstchunkms", "genaifinishreasons",
	"genaifirsttokenms", "userid", "team",
}

// maliciousValues are attribute values that are designed to break parsing, storage or rendering.
var maliciousValues = []any{
	// Blank strings, invalid UTF-8, control characters and HTML.
	"", " ", "caf\xe9", "a\x00b", "a\r\nb", "\u202ea", "'\"<b>&amp;",
	// Path traversal and URL syntax.
	"..", "../../a", "a.b/../c", "/", "%2e%2e%2f", "a?b#c",
	// An oversized string.
	strings.Repeat("é", 40_000),
	// Numeric boundaries.
	"0", "-1", "000000000001", "9223372036854775807", "9223372036854775808", "18446744073709551615", "1e400", "NaN",
	// Extreme and invalid timestamps.
	"0001-01-01T00:00:00Z", "1969-12-31T23:59:59.999999Z", "2100-01-01T00:00:00Z",
	"9999-12-31T23:59:59Z", "9999-12-31T23:59:59-23:59", "2026-02-30T00:00:00Z",
	// Media types and embedded JSON.
	"text/plain; charset=\"\xff\"", "application/cloudevents+json", `{"a":{"b":1}}`, `{"a":"b\u0000"}`,
	// Values that are not strings.
	-1, math.MaxInt32, 1.5, true, nil,
}

// maliciousEvents generates events in which one or two of the named attributes have a malicious value.
// It cycles through maliciousValues, and alternates between structured and binary mode with each cycle.
func (h *tableHarness) maliciousEvents(count int, attributeNames ...string) []tableEvent {
	events := make([]tableEvent, 0, count)
	for i := range count {
		h.exchangeCount++
		plan := exchangePlan{
			prefix:        "malicious",
			number:        h.exchangeCount,
			pattern:       patternUnary,
			responseBytes: h.rng.IntN(100),
		}

		requestAttributes, responseAttributes := sidenoteFormat(plan, time.Now())
		event := pickOne(h.rng,
			tableEvent{attributes: requestAttributes, data: plan.body(requestDirection)},
			tableEvent{attributes: responseAttributes, data: plan.body(responseDirection)},
		)
		cycle := i / len(maliciousValues)
		event.structured = cycle%2 == 0
		event.attributes[pickOne(h.rng, attributeNames...)] = pickOne(h.rng, maliciousValues...)
		event.attributes[pickOne(h.rng, attributeNames...)] = maliciousValues[i%len(maliciousValues)]

		events = append(events, event)
	}
	return events
}

// eventWithTooManyAttributes generates an event that exceeds the CBOR decoder's default limit on the size of a map.
func (h *tableHarness) eventWithTooManyAttributes() tableEvent {
	const cborMaxMapPairs = 131_072
	event := h.maliciousEvents(1, "team")[0]
	for i := range cborMaxMapPairs + 1 {
		event.attributes["a"+strconv.Itoa(i)] = ""
	}
	return event
}
