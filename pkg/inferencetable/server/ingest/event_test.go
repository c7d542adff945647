/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestAttributesBecomeColumns(t *testing.T) {
	const traceID, spanID = "aa4148e9cc651050305149022643e945", "1123566d87cbc270"
	common := []string{
		"component", "predictor", "revision", "fraud-00001", "requestid", "r-1", "sampledrate", "10",
		"clientrequestid", "c-1",
		"traceparent", "00-" + traceID + "-" + spanID + "-01", "userid", "ada",
	}
	request := newEvent(table.KindRequest, 1, "/predict", "[1]", append(common,
		"httpmethod", "POST", "urlquery", "alt=sse", "urlquerypartial", "true", "genairequestmodel", "asked")...)
	failure := newEvent(table.KindFailure, 1, "/predict", `{"id":"a"}`, append(common,
		"statuscode", "500", "grpcstatus", "0", "genaifirstchunkms", "7", "genairesponsemodel", "answered",
		"genaifinishreasons", "stop", "genaierrortype", "overloaded", "genaiinputtokens", "1", "genaicachedtokens", "2",
		"genaifirsttokenms", "9", "genaicachewrites", "3", "genaireasoningtokens", "5")...)
	failure.SetExtension("genaioutputtokens", 4)

	want := &table.Exchange{
		Time: table.NewTimestamp(noon), DurationMS: new(int64(100)), FirstChunkMS: new(int64(7)),
		FirstTokenMS: new(int64(9)),
		Status:       500, GRPCStatus: new(int64(0)), Failed: new(true),
		Method: "POST", Path: "/predict", Query: "alt=sse", QueryPartial: true,
		Namespace: "models", Service: "fraud", Source: "fraud-predictor",
		Component: "predictor", Revision: "fraud-00001",
		UserID: "ada", ResponseModel: "answered", Model: "asked", FinishReason: "stop", ErrorType: "overloaded",
		InputTokens: new(int64(1)), CachedTokens: new(int64(2)), CacheWriteTokens: new(int64(3)),
		OutputTokens: new(int64(4)), ReasoningTokens: new(int64(5)),
		Input: "[1]", Request: "[1]", RequestType: "application/json", RequestBytes: new(int64(3)),
		Output: `{"id":"a"}`, Response: `{"id":"a"}`, ResponseType: "application/json", ResponseBytes: new(int64(10)),
		RequestID: "r-1", ClientRequestID: "c-1", CorrelationID: "00000000-0000-4000-8000-000000000001", ResponseID: "a",
		TraceID: traceID, SpanID: spanID, SampledRate: new(int64(10)),
		AgentInstance: "agent-1", RequestSequence: 1, ResponseSequence: 2,
		Metadata: map[string]string{"team": "risk", "userid": "ada"},
	}
	if diff := cmp.Diff(want, newFixture(t, PipelineOptions{}).row(request, failure)); diff != "" {
		t.Errorf("row (-want +got):\n%s", diff)
	}
}

func TestBodyColumns(t *testing.T) {
	for name, test := range map[string]struct {
		data, omitted string
		want          table.Exchange
	}{
		"empty":   {want: table.Exchange{RequestBytes: new(int64(0))}},
		"omitted": {omitted: "size", want: table.Exchange{RequestOmitted: "size"}},
		"text":    {data: "é", want: table.Exchange{Request: "é", RequestBytes: new(int64(2))}},
		"binary":  {data: "\xff", want: table.Exchange{RequestBinary: []byte{0xff}, RequestBytes: new(int64(1))}},
	} {
		x := newFixture(t, PipelineOptions{}).row(newExchange(1, "/", test.data, test.data, "omitted", test.omitted)...)
		for side, got := range map[string]table.Exchange{
			"request": {
				Request: x.Request, RequestBinary: x.RequestBinary,
				RequestBytes: x.RequestBytes, RequestOmitted: x.RequestOmitted,
			},
			"response": {
				Request: x.Response, RequestBinary: x.ResponseBinary,
				RequestBytes: x.ResponseBytes, RequestOmitted: x.ResponseOmitted,
			},
		} {
			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("%s %s (-want +got):\n%s", name, side, diff)
			}
		}
	}
}

func TestReports(t *testing.T) {
	for data, wantFinal := range map[string]bool{`{"final":true}`: true, `{"final":false}`: false, `{`: false} {
		got := newFixture(t, PipelineOptions{}).ingest(newEvent(table.KindReport, 2, "", data))
		if got.Kind != table.KindReport || got.IsFinal != wantFinal || got.Sequence != 3 ||
			got.Exchange.AgentInstance != "agent-1" {
			t.Errorf("%s: event = %+v", data, got)
		}
	}
}

func TestReportCountsRequestsWhileOff(t *testing.T) {
	report := newEvent(table.KindReport, 2, "", `{"filtered":{"off":40,"sampling":6}}`)
	if got := newFixture(t, PipelineOptions{}).ingest(report).RequestsWhileOff; got != 20 {
		t.Errorf("got %d requests, want 20", got)
	}
}

func TestReportTellsOfUnsplitConnections(t *testing.T) {
	for data, want := range map[string]bool{`{"unsplitSinceLastReport":true}`: true, `{"unsplit":{"frame":1}}`: false} {
		got := newFixture(t, PipelineOptions{}).ingest(newEvent(table.KindReport, 2, "", data))
		if got.ReportsUnsplit != want {
			t.Errorf("%s: got %t, want %t", data, got.ReportsUnsplit, want)
		}
	}
}

// newKServeEvent has no path, status, sequence number or correlation ID.
func newKServeEvent(kind table.EventKind, id, data, annotations string) *cloudevents.Event {
	event := cloudevents.New()
	event.SetID(id)
	event.SetSource("http://localhost:9081/")
	event.SetType("org.kubeflow.serving.inference." + string(kind))
	event.SetTime(noon)
	event.SetExtension("inferenceservicename", "iris")
	event.SetExtension("namespace", "models")
	event.SetExtension("endpoint", "")
	event.SetExtension("metadata", "{}")
	event.SetExtension("annotations", annotations)
	event.DataEncoded = []byte(data)
	return &event
}

func TestKServeLogger(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	for annotations, wantMetadata := range map[string]map[string]string{
		`{"team":"risk"}`: {"team": "risk", "stage": "test"},
		`null`:            {"stage": "test"},
		`[`:               {"stage": "test"},
	} {
		event := newKServeEvent(table.KindResponse, "b1c6", `{"predictions":[1]}`, annotations)
		event.SetExtension("stage", "test")
		x := f.row(event)
		isBare := x.AgentInstance == "" && x.Status == 0 && x.DurationMS == nil && x.ConversationID == ""
		if !isBare || x.CorrelationID != "b1c6" || x.Service != "iris" || !maps.Equal(x.Metadata, wantMetadata) {
			t.Errorf("%s: row = %+v", annotations, x)
		}
	}
}

func TestEventIDs(t *testing.T) {
	later := func(event *cloudevents.Event) *cloudevents.Event {
		event.SetTime(noon.Add(time.Second))
		return event
	}
	agent := func(n int) *cloudevents.Event { return newEvent(table.KindRequest, n, "/", "{}") }
	kserve := func(kind table.EventKind) *cloudevents.Event { return newKServeEvent(kind, "1", "{}", "") }

	for name, test := range map[string]struct {
		first, second *cloudevents.Event
		wantSame      bool
	}{
		"redelivery":              {agent(1), later(agent(1)), true},
		"copy without the body":   {agent(1), newEvent(table.KindRequest, 1, "/", "", "omitted", "size"), true},
		"other exchange":          {agent(1), agent(2), false},
		"KServe's redelivery":     {kserve(table.KindRequest), kserve(table.KindRequest), true},
		"KServe's response":       {kserve(table.KindRequest), kserve(table.KindResponse), false},
		"KServe with a reused ID": {kserve(table.KindRequest), later(kserve(table.KindRequest)), false},
	} {
		f := newFixture(t, PipelineOptions{})
		if isSame := f.ingest(test.first).ID == f.ingest(test.second).ID; isSame != test.wantSame {
			t.Errorf("%s: same ID = %t, want %t", name, isSame, test.wantSame)
		}
	}
}

func TestImplausibleTimes(t *testing.T) {
	const second = time.Second
	tomorrow, epoch := noon.AddDate(0, 0, 1), time.Unix(0, 0)
	for name, test := range map[string]struct {
		sent, now, latest time.Time
		durationMS        string
		want              time.Time
	}{
		"old event":         {sent: noon.AddDate(-1, 0, 0), now: noon, want: noon.AddDate(-1, 0, 0)},
		"slightly ahead":    {sent: noon.Add(table.MaxClockSkew), now: noon, want: noon.Add(table.MaxClockSkew)},
		"too far ahead":     {sent: noon.Add(table.MaxClockSkew + second), now: noon, want: noon},
		"year 9999":         {sent: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), now: noon, want: noon},
		"year 1":            {sent: time.Time{}.Add(1), now: noon, want: noon},
		"no time":           {now: noon, want: noon},
		"clock set back":    {sent: tomorrow, now: noon, latest: tomorrow, want: tomorrow},
		"clock not set":     {sent: noon, now: epoch, want: noon},
		"duration":          {sent: noon, now: noon, durationMS: "1000", want: noon.Add(-second)},
		"endless duration":  {sent: noon, now: noon, durationMS: "9223372036854775807", want: noon},
		"negative duration": {sent: noon, now: noon, durationMS: "-1000", want: noon},
	} {
		f := newFixture(t, PipelineOptions{}, func(o *Options) {
			o.Now = func() time.Time { return test.now }
			o.LatestTime = func() time.Time { return test.latest }
		})
		event := newEvent(table.KindResponse, 1, "/", "", "durationms", test.durationMS)
		event.SetTime(test.sent)
		if got := f.row(event).Time.Time(); !got.Equal(test.want) {
			t.Errorf("%s: time = %s, want %s", name, got, test.want)
		}
	}
}

func TestHostileAttributesAreSanitized(t *testing.T) {
	const invalid = "caf\xe9"
	long := strings.Repeat("ü", 1<<16)
	request := func(path string, attributes ...string) *cloudevents.Event {
		return newEvent(table.KindRequest, 1, path, "{}", attributes...)
	}
	contentType := request("/")
	contentType.SetDataContentType("text/plain; title=" + `"` + invalid + `"`)
	var many []string
	for i := range 5000 {
		many = append(many, fmt.Sprint("a", i), "")
	}

	for name, test := range map[string]struct {
		event         *cloudevents.Event
		wantTruncated int
	}{
		"content type":    {contentType, 0},
		"metadata":        {request("/", "team", invalid), 0},
		"service":         {request("/", "inferenceservicename", invalid), 0},
		"correlation ID":  {request("/", "correlationid", invalid), 0},
		"path":            {request("/" + invalid), 0},
		"long path":       {request("/" + long), 1},
		"long metadata":   {request("/", "team", long), 1},
		"many attributes": {request("/", many...), 1},
		"high sequence":   {request("/", "agentsequence", "9223372036854775807"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, PipelineOptions{})
			x := f.row(test.event)
			if text := fmt.Sprint(*x); !utf8.ValidString(text) || len(text) > 100<<10 || len(x.Metadata) > 4096 {
				t.Errorf("the row has %d bytes and %d attributes: %.300q", len(text), len(x.Metadata), text)
			}
			if got := f.counts()["truncated"]; got != test.wantTruncated {
				t.Errorf("truncated = %d, want %d", got, test.wantTruncated)
			}
		})
	}
}

func TestUnusableNamesAreDropped(t *testing.T) {
	for _, name := range []string{strings.Repeat("a", maxNameBytes+1), "a\x00b"} {
		event := newFixture(t, PipelineOptions{}).ingest(newEvent(table.KindRequest, 1, "/", "",
			"namespace", name, "inferenceservicename", name, "agentinstance", name))
		x := event.Exchange
		if x.Namespace != "" || x.Service != x.Source || x.AgentInstance != "" || event.Sequence != 0 {
			t.Errorf("%.10q: event = %+v", name, event)
		}
	}
}

func TestEncodedAttributes(t *testing.T) {
	const encoded, tokyo = "encodedattributes", "%E6%9D%B1%E4%BA%AC"
	type metadata = map[string]string
	unchanged := metadata{"team": "risk"}

	for name, test := range map[string]struct {
		// attributes are names and values, as a subscriber of the Kafka Broker receives them.
		attributes []string
		want       metadata
	}{
		"metadata": {
			[]string{"team", "??", "city", "Z\xfcrich", encoded, "city=Z%C3%BCrich&team=" + tokyo},
			metadata{"team": "東京", "city": "Zürich"},
		},
		"tool": {
			[]string{"genaitool", "??", encoded, "genaitool=" + tokyo},
			metadata{"team": "risk", "genaitool": "東京"},
		},
		"omitted attributes": {
			[]string{"omittedattributes", "userid"},
			metadata{"team": "risk", "omittedattributes": "userid"},
		},
		"names of an earlier release": {
			[]string{"mcpserver", "billing", "genaicachewritetokens", "3", "knativearrivaltime", "1"},
			metadata{"team": "risk", "mcpserver": "billing"},
		},
		"encoded name of an earlier release": {
			[]string{"mcpserver", "??", encoded, "mcpserver=" + tokyo},
			metadata{"team": "risk", "mcpserver": "東京"},
		},
		"malformed pair": {[]string{"a", "1", encoded, "a=%zz&&=&team=" + tokyo}, metadata{"team": "東京", "a": "1"}},
		"outer spaces":   {[]string{"team", "", encoded, "team=%20a%20"}, metadata{"team": " a "}},
		"only spaces":    {[]string{"team", "", encoded, "team=%20"}, metadata{"team": ""}},

		"the Broker's attributes": {[]string{"knativekafkapartition", "3", "knativekafkaoffset", "17"}, unchanged},
		"attribute was removed":   {[]string{encoded, "city=" + tokyo}, unchanged},
		"value needs no encoding": {[]string{encoded, "team=other"}, unchanged},
		"invalid UTF-8":           {[]string{encoded, "team=%FF"}, unchanged},
		"control character":       {[]string{encoded, "team=a%00b"}, unchanged},
		"value is too long":       {[]string{encoded, "team=" + strings.Repeat(tokyo, 171)}, unchanged},
		"attribute is too long":   {[]string{encoded, "team=" + tokyo + strings.Repeat("&", 6<<10)}, unchanged},
	} {
		x := newFixture(t, PipelineOptions{}).row(newEvent(table.KindRequest, 1, "/", "{}", test.attributes...))
		if !maps.Equal(x.Metadata, test.want) {
			t.Errorf("%s: metadata = %q, want %q", name, x.Metadata, test.want)
		}
	}
}

func TestEncodedAttributesCannotChangeIdentity(t *testing.T) {
	var pairs []string
	for _, name := range []string{
		"subject", "genairequestmodel",
		"id", "source", "type", "namespace", "inferenceservicename", "correlationid", "agentinstance", "agentsequence",
	} {
		pairs = append(pairs, name+"=%C3%A9")
	}
	f := newFixture(t, PipelineOptions{})
	got := f.ingest(newEvent(table.KindRequest, 1, "/?", "{}",
		"genairequestmodel", "?", "encodedattributes", strings.Join(pairs, "&")))
	want := f.ingest(newEvent(table.KindRequest, 1, "é", "{}", "genairequestmodel", "é"))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("event (-want +got):\n%s", diff)
	}
}
