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
)

// message is an event on its way to the table. An ordinary one has to be taken.
type message struct {
	attributes           map[string]any
	data                 []byte
	structured, ordinary bool
}

// encode returns the event as a Broker sends it: in structured mode also where a header can't have a value.
func (m message) encode() (header http.Header, body []byte) {
	header, structured := http.Header{"Ce-Specversion": {"1.0"}}, m.structured
	members := map[string]any{"specversion": "1.0", "data_base64": m.data}
	for name, value := range m.attributes {
		text := fmt.Sprint(value)
		structured = structured || strings.ContainsFunc(text, unicode.IsControl)
		members[name] = value
		if name == "datacontenttype" {
			header.Set("Content-Type", text)
		} else {
			header.Set("Ce-"+name, text)
		}
	}
	if !structured {
		return header, m.data
	}
	body, err := json.Marshal(members)
	if err != nil {
		panic(err)
	}
	// json.Marshal mends bytes that are no UTF-8, and hostile senders don't.
	return http.Header{"Content-Type": {"application/cloudevents+json"}}, bytes.ReplaceAll(body, []byte(`\ufffd`), []byte{0xff})
}

// told is an ordinary exchange of which the table was told.
type told struct {
	plan
	events []message
	erased bool
}

// sender makes the attributes of both events of an exchange. The run of the plan is the person who asked.
type sender func(p plan, at time.Time) (asked, answered map[string]any)

// sidenotesAgent numbers its events.
func sidenotesAgent(p plan, at time.Time) (asked, answered map[string]any) {
	event := func(kind string, at time.Time, sequence uint64) map[string]any {
		return map[string]any{
			"id": p.id() + "-" + kind, "source": "fraud-predictor", "type": "io.kubeflow.serving.inference." + kind, "subject": "/v1/models/fraud:predict",
			"time": at.UTC().Format(time.RFC3339Nano), "datacontenttype": "application/octet-stream", "correlationid": p.id(),
			"namespace": "models", "inferenceservicename": "fraud", "agentinstance": "agent-" + p.run, "agentsequence": fmt.Sprintf("%012d", sequence),
			"userid": p.run, "team": "Prüfung",
		}
	}
	asked, answered = event("request", at, 2*p.number-1), event("response", at.Add(100*time.Millisecond), 2*p.number)
	answered["statuscode"], answered["durationms"] = "200", "100"
	return asked, answered
}

// kservesLogger gives both events one id, and has the owner's annotations as JSON.
func kservesLogger(p plan, at time.Time) (asked, answered map[string]any) {
	event := func(kind string) map[string]any {
		return map[string]any{
			"id": p.id(), "source": "http://localhost:9081/", "type": "org.kubeflow.serving.inference." + kind, "time": at.UTC().Format(time.RFC3339Nano),
			"datacontenttype": "application/json", "namespace": "models", "inferenceservicename": "iris", "component": "predictor",
			"annotations": `{"userid":"` + p.run + `"}`,
		}
	}
	return event("request"), event("response")
}

// ordinary returns the events of a person's exchanges in any order, and some of them twice.
func (r *tableRig) ordinary(person string, exchanges int, senders ...sender) (events []message) {
	for range exchanges {
		r.number++
		// A request without more bytes than its id is a text.
		p := plan{person, r.number, []kind{unary, sse}[r.choose.IntN(2)], r.choose.IntN(2) * r.choose.IntN(1000), r.choose.IntN(2000)}
		asked, answered := senders[r.choose.IntN(len(senders))](p, time.Now())
		both := []message{
			{asked, p.body(request), r.choose.IntN(4) == 0, true},
			{answered, p.body(response), r.choose.IntN(4) == 0, true},
		}
		r.exchanges[p.id()] = &told{plan: p, events: both}
		events = append(append(events, both...), both[:r.choose.IntN(2)]...)
	}
	return r.shuffled(events)
}

func (r *tableRig) shuffled(events []message) []message {
	r.choose.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	return events
}

// attributes are those that the table reads, and one of an owner.
var attributes = []string{
	"id", "source", "type", "subject", "time", "datacontenttype", "correlationid", "clientrequestid", "namespace", "inferenceservicename", "component",
	"revision", "agentinstance", "agentsequence", "statuscode", "durationms", "grpcstatus", "sampledrate", "traceparent", "omitted", "annotations",
	"genairequestmodel", "genairesponsemodel", "genaiinputtokens", "genaifirstchunkms", "genaifinishreasons", "userid", "team",
}

// odd are values that no honest sender gives them.
var odd = []any{
	"", " ", "caf\xe9", "a\x00b", "a\r\nb", "\u202ea", "'\"<b>&amp;", "..", "../../a", "a.b/../c", "/", "%2e%2e%2f", "a?b#c", strings.Repeat("é", 40_000),
	"0", "-1", "000000000001", "9223372036854775807", "9223372036854775808", "18446744073709551615", "1e400", "NaN",
	"0001-01-01T00:00:00Z", "1969-12-31T23:59:59.999999Z", "2100-01-01T00:00:00Z", "9999-12-31T23:59:59Z", "9999-12-31T23:59:59-23:59", "2026-02-30T00:00:00Z",
	"text/plain; charset=\"\xff\"", "application/cloudevents+json", `{"a":{"b":1}}`, `{"a":"b\u0000"}`,
	-1, math.MaxInt32, 1.5, true, nil,
}

// hostile returns events in which one or two of the named attributes are odd.
func (r *tableRig) hostile(events int, names ...string) (some []message) {
	for n := range events {
		r.number++
		p := plan{"hostile", r.number, unary, 0, r.choose.IntN(100)}
		asked, answered := sidenotesAgent(p, time.Now())
		m := message{asked, p.body(request), n/len(odd)%2 == 0, false}
		if r.choose.IntN(2) == 0 {
			m.attributes, m.data = answered, p.body(response)
		}
		m.attributes[names[r.choose.IntN(len(names))]] = odd[r.choose.IntN(len(odd))]
		m.attributes[names[r.choose.IntN(len(names))]] = odd[n%len(odd)]
		some = append(some, m)
	}
	return some
}

// crowded returns an event with more attributes than a map of CBOR may have by default.
func (r *tableRig) crowded() []message {
	some := r.hostile(1, "team")
	for n := range 131_073 {
		some[0].attributes["a"+strconv.Itoa(n)] = ""
	}
	return some
}
