/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Step checks a row.
type Step struct {
	// Row is the row's first cell.
	Row string
	// Settings are those of an agent of its own. The other steps share one, with the Metadata.
	Settings []string
	Check    func(*Fixture)
}

// Metadata is what the owner of the shared agent's model has chosen.
var Metadata = map[string]string{"team": "ai-platform", "region": "東京 50%"}

// echoes has the model respond with the request's body.
var echoes = http.Header{"X-Model-Echo": {"true"}}

const chat = `{"model":"m-1","choices":[{"index":0,"finish_reason":"stop"}],"usage":{"prompt_tokens":40,"completion_tokens":3,"completion_tokens_details":{"reasoning_tokens":1},"prompt_tokens_details":{"cached_tokens":20}}}`

// Steps has a step for each row. Report is apart: a minute passes, or the agent ends.
var Steps = []Step{
	{Row: "request", Check: func(s *Fixture) {
		s.Expect(s.Call(Exchange{})["request"], map[string]string{"data": Prediction, "omitted": "", "partial": ""})
	}},
	{Row: "response", Check: func(s *Fixture) {
		answer := s.Call(Exchange{})["response"]
		if data := string(answer.Data()); len(data) < len(Predicted) || data[:len(Predicted)] != Predicted {
			s.Errorf("the data is %s", data)
		}
	}},
	{Row: "failure", Check: func(s *Fixture) {
		refused := s.Call(Exchange{Header: http.Header{"X-Model-Status": {"503"}}})
		s.Expect(refused["failure"], map[string]string{"statuscode": "503", "partial": "", "datacontenttype": "application/json"})
		broken := s.Call(Exchange{Header: http.Header{"X-Model-Abort": {"0"}}, Aborts: true})
		s.Expect(broken["failure"], map[string]string{"data": "", "datacontenttype": ""})
	}},

	{Row: "id", Check: func(s *Fixture) {
		if events := s.Call(Exchange{}); events["request"].ID() == events["response"].ID() || events["request"].ID() == "" {
			s.Errorf("the ids are %q and %q", events["request"].ID(), events["response"].ID())
		}
	}},
	{Row: "source", Check: func(s *Fixture) {
		for _, e := range s.Call(Exchange{}) {
			s.Expect(e, map[string]string{"source": s.Identity()["source"]})
		}
	}},
	{Row: "time", Check: func(s *Fixture) {
		events := s.Call(Exchange{Header: http.Header{"X-Model-Delay": {"10ms"}}})
		if took := events["response"].Time().Sub(events["request"].Time()); took < 10*time.Millisecond || took > time.Minute {
			s.Errorf("between the events are %s", took)
		}
	}},
	{Row: "subject", Check: func(s *Fixture) {
		for _, e := range s.Call(Exchange{Path: "/v1/models/a%2Fb:predict?x=1", Body: Prediction}) {
			s.Expect(e, map[string]string{"subject": "/v1/models/a%2Fb:predict"})
		}
	}},
	{Row: "httpmethod, urlquery", Check: func(s *Fixture) {
		const query = "api-version=2024-10-21&stream=true"
		events := s.Call(Exchange{Path: "/v1/models/m:predict?api_key=x&" + query + "&sig=x&version=1%3Btoken&session=x", Body: Prediction})
		s.Expect(events["request"], map[string]string{"httpmethod": "POST", "urlquery": query})
		s.Expect(events["response"], map[string]string{"httpmethod": "", "urlquery": ""})
	}},
	{Row: "datacontenttype", Check: func(s *Fixture) {
		header := http.Header{"X-Model-Echo": {"true"}, "Content-Type": {"text/plain;charset=UTF-8"}}
		for _, e := range s.Call(Exchange{Path: "/x", Body: "text", Header: header}) {
			s.Expect(e, map[string]string{"datacontenttype": "text/plain; charset=UTF-8", "data": "text"})
		}
	}},
	{Row: "correlationid", Check: func(s *Fixture) {
		events := s.Call(Exchange{})
		if id := events["request"].Attribute("correlationid"); id == "" || id != events["response"].Attribute("correlationid") {
			s.Errorf("the correlationid is %q", id)
		}
	}},
	{Row: "your annotations", Check: func(s *Fixture) {
		for _, e := range s.Call(Exchange{}) {
			s.Expect(e, Metadata)
		}
	}},
	{Row: "inferenceservicename, namespace, component, revision", Check: func(s *Fixture) {
		for _, e := range s.Call(Exchange{}) {
			s.Expect(e, s.Identity())
		}
	}},
	{Row: "statuscode, grpcstatus, durationms", Check: func(s *Fixture) {
		answer := s.Call(Exchange{Header: http.Header{"X-Model-Delay": {"10ms"}}})["response"]
		s.Expect(answer, map[string]string{"statuscode": "200", "grpcstatus": ""})
		if took, err := strconv.Atoi(answer.Attribute("durationms")); err != nil || took < 10 {
			s.Errorf("durationms is %q", answer.Attribute("durationms"))
		}
	}},
	{Row: "omitted", Check: func(s *Fixture) {
		header := http.Header{"X-Model-Echo": {"true"}, "Content-Encoding": {"compress"}}
		for _, e := range s.Call(Exchange{Path: "/x", Body: "\x1f\x9d", Header: header}) {
			s.Expect(e, map[string]string{"omitted": "encoding", "data": "", "datacontenttype": ""})
		}
		large := s.Call(Exchange{Path: "/v1/models/m:predict", Body: strings.Repeat(" ", 800_000) + Prediction})
		s.Expect(large["request"], map[string]string{"omitted": "size", "data": ""})
	}},
	{Row: "partial", Check: func(s *Fixture) {
		broken := s.Call(Exchange{Header: http.Header{"X-Model-Abort": {"10"}}, Aborts: true})["failure"]
		s.Expect(broken, map[string]string{"partial": "true", "data": Predicted[:10], "datacontenttype": "application/octet-stream"})
	}},
	{Row: "genairequestmodel", Check: func(s *Fixture) {
		events := s.Call(Exchange{Path: "/v1/chat/completions", Body: chat, Header: echoes})
		s.Expect(events["request"], map[string]string{"genairequestmodel": "m-1"})
	}},
	{Row: "genairesponsemodel, genaiinputtokens, genaicachedtokens, genaioutputtokens, genaireasoningtokens, genaifinishreasons, genaifirstchunkms, genaierrortype", Check: func(s *Fixture) {
		events := s.Call(Exchange{Path: "/v1/chat/completions", Body: chat, Header: echoes})
		s.Expect(events["response"], map[string]string{
			"genairesponsemodel": "m-1", "genaiinputtokens": "40", "genaicachedtokens": "20", "genaioutputtokens": "3",
			"genaireasoningtokens": "1", "genaifinishreasons": "stop", "genaierrortype": "",
		})
		failed := s.Call(Exchange{Path: "/v1/chat/completions", Body: `{"model":"m-1","error":{"type":"overloaded"}}`, Header: echoes})
		s.Expect(failed["failure"], map[string]string{"statuscode": "200", "genaierrortype": "overloaded"})
	}},
	{Row: "genaioperation", Check: func(s *Fixture) {
		for _, e := range s.Call(Exchange{Path: "/v1/chat/completions", Body: chat, Header: echoes}) {
			s.Expect(e, map[string]string{"genaioperation": "chat"})
		}
	}},
	{Row: "mcpmethod, genaitool", Check: func(s *Fixture) {
		body := `{"method":"tools/call","params":{"name":"delete_user"},"result":{"isError":true}}`
		events := s.Call(Exchange{Path: "/mcp", Body: body, Header: echoes})
		s.Expect(events["request"], map[string]string{"mcpmethod": "tools/call", "genaitool": "delete_user"})
		s.Expect(events["failure"], map[string]string{"mcpmethod": "tools/call", "genaitool": "delete_user", "genaierrortype": "tool_error", "statuscode": "200"})
	}},
	{Row: "inferenceheaderlen", Check: func(s *Fixture) {
		header := http.Header{"Inference-Header-Content-Length": {"13"}}
		events := s.Call(Exchange{Path: "/v2/models/m/infer", Body: `{"inputs":[]}` + "\x00\x01", Header: header})
		s.Expect(events["request"], map[string]string{"inferenceheaderlen": "13", "datacontenttype": "application/octet-stream"})
	}},
	{Row: "clientrequestid, traceparent", Check: func(s *Fixture) {
		// The events are found by their clientrequestid.
		const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
		for _, e := range s.Call(Exchange{Header: http.Header{"Traceparent": {parent}}}) {
			s.Expect(e, map[string]string{"traceparent": parent})
		}
	}},
	{Row: "sampledrate", Settings: []string{"sampling: {percent: 100}"}, Check: func(s *Fixture) {
		for _, e := range s.Call(Exchange{}) {
			s.Expect(e, map[string]string{"sampledrate": "1"})
		}
	}},
	{Row: "agenthops", Check: func(s *Fixture) {
		for _, e := range s.Call(Exchange{}) {
			s.Expect(e, map[string]string{"agenthops": ""})
		}
		caused := http.Header{"Ce-Specversion": {"1.0"}, "Ce-Id": {"1"}, "Ce-Source": {"x"}, "Ce-Type": {"x"}, "Ce-Agenthops": {"1"}, "X-Model-Echo": {"true"}}
		for _, e := range s.Call(Exchange{Path: "/x", Body: "{}", Header: caused}) {
			s.Expect(e, map[string]string{"agenthops": "2"})
		}
	}},
	{Row: "agentinstance, agentsequence", Check: func(s *Fixture) {
		events := s.Call(Exchange{})
		first, second := events["request"], events["response"]
		if first.Attribute("agentinstance") == "" || first.Attribute("agentinstance") != second.Attribute("agentinstance") ||
			first.Attribute("agentsequence") >= second.Attribute("agentsequence") {
			s.Errorf("the events are %v and %v", first, second)
		}
	}},
}
