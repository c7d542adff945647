/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"
	"uuid"
)

// Step verifies one table row of the event contract.
type Step struct {
	// Row is the first cell of the row, without backticks.
	Row string
	// Settings are YAML lines for the agent's --settings flag. A step with Settings needs a dedicated agent;
	// all other steps can share one.
	Settings []string
	// BinaryMode requires an agent without Metadata, whose non-ASCII value puts every event in structured mode.
	BinaryMode bool
	// Check sends requests and verifies their events.
	Check func(*Fixture)
}

// Metadata holds the custom attributes that the agent under test must be configured to add to events.
var Metadata = map[string]string{"team": "ai-platform", "region": "東京 50%"}

// Steps covers every row of the contract except "report". The agent sends a report only once a minute and at shutdown,
// so that row is tested separately.
var Steps = []Step{
	// Event types.
	{Row: "request", Check: checkRequestEvent},
	{Row: "response", Check: checkResponseEvent},
	{Row: "failure", Check: checkFailureEvent},
	{Row: "usage", Settings: []string{"usageEvents: true"}, Check: checkUsageEvent},

	// Attributes.
	{Row: "id", Check: checkID},
	{Row: "source", Check: checkSource},
	{Row: "time", Check: checkTime},
	{Row: "subject", Check: checkSubject},
	{Row: "httpmethod, urlquery, urlquerypartial", Check: checkMethodAndQuery},
	{Row: "datacontenttype", Check: checkDataContentType},
	{Row: "correlationid", Check: checkCorrelationID},
	{Row: annotationsRow, Check: checkMetadata},
	{Row: "encodedattributes", Check: checkEncodedAttributes},
	{Row: "inferenceservicename, namespace, component, revision", Check: checkModelIdentity},
	{Row: "statuscode, grpcstatus, durationms", Check: checkStatusAndDuration},
	{Row: "endedby, cancelled", Check: checkEndedBy},
	{Row: "omitted", Check: checkOmitted},
	{Row: "bodybytes, emptybody", Check: checkBodyBytes},
	{Row: "genairesponseid", Check: checkResponseID},
	{Row: "omittedattributes", Check: checkOmittedAttributes},
	{Row: "partial", Check: checkPartial},
	{Row: "merged", Settings: []string{"streams: frames"}, Check: checkMerged},
	{Row: "genairequestmodel", Check: checkGenAIRequest},
	{
		Row: "genairesponsemodel, genaiinputtokens, genaicachedtokens, genaicachewrites, genaioutputtokens, " +
			"genaireasoningtokens, genaifinishreasons, genaifirstchunkms, genaifirsttokenms, genaierrortype",
		Check: checkGenAIResponse,
	},
	{Row: "genaioperation", Check: checkGenAIOperation},
	{Row: "mcpmethod, genaitool", Check: checkMCPToolCall},
	{Row: "inferenceheaderlen", Check: checkInferenceHeaderLength},
	{Row: "sidenoteredacted", Check: checkRedacted},
	{Row: "clientrequestid", Check: checkClientRequestID},
	{Row: "requestid, traceparent, clienttraceparent", Check: checkTraceContext},
	{Row: "derivedfrom", Check: checkDerivedFrom},
	{Row: "sessionid, threadid, parentthreadid", Check: checkSessionID},
	{Row: "userid", Check: checkUserID},
	{Row: "sidenotebodyuser, sidenotebodysession", Settings: []string{"fields: {userid: payer}"}, Check: checkBodyUser},
	{Row: "bodyattributes", Settings: []string{"fields: {feature: metadata.feature}"}, Check: checkBodyAttributes},
	{Row: "sampledrate, shedevents", Settings: []string{"sampling: {percent: 100}"}, Check: checkSampledRate},
	{
		Row: "sidenotekept", Check: checkKept,
		Settings: []string{"sampling: {percent: 0.0001, of: Bodies, always: [statuscode = 200]}"},
	},
	{Row: "unpaired", Settings: []string{"mode: response"}, Check: checkUnpaired},
	{Row: "unsplit", Check: checkUnsplit},
	{Row: "agenthops", Check: checkAgentHops},
	{Row: "agentchain", Check: checkAgentChain},
	{Row: "agentinstance", Check: checkInstanceAndSequence},
	{Row: "agentsequence", Check: checkInstanceAndSequence},
	{Row: "sidenotesequence, sidenoteunconfirmed", Settings: []string{"usageEvents: true"}, Check: checkUsageSequence},
	{Row: "sidenotetokens, sidenoteauxiliary", Settings: []string{"usageEvents: true"}, Check: checkAuxiliary},

	{Row: contentModesSection, BinaryMode: true, Check: checkContentModes},
}

// contentModesSection names the only step that verifies a section of the contract instead of a row.
const contentModesSection = "Content modes"

// annotationsRow is the row about custom attributes. It is the only row whose first cell has no backticks.
const annotationsRow = "your annotations"

const (
	chatPath = "/v1/chat/completions"

	// chatBody serves as both the request and the response of an echoed chat completion.
	chatBody = `{"model":"m-1","choices":[{"index":0,"finish_reason":"stop"}],` +
		`"usage":{"prompt_tokens":40,"completion_tokens":3,` +
		`"completion_tokens_details":{"reasoning_tokens":1},"prompt_tokens_details":{"cached_tokens":20}}}`

	modelDelay = 10 * time.Millisecond
)

// echoExchange makes the model respond with the request body.
func echoExchange(path, body string) Exchange {
	return Exchange{Path: path, Body: body, Header: http.Header{"X-Model-Echo": {"true"}}}
}

// delayedExchange makes the model wait for modelDelay before it responds.
func delayedExchange() Exchange {
	return Exchange{Header: http.Header{"X-Model-Delay": {modelDelay.String()}}}
}

// abortedExchange makes the model abort its response after bodyBytes bytes of the body.
func abortedExchange(bodyBytes int) Exchange {
	return Exchange{Header: http.Header{"X-Model-Abort": {strconv.Itoa(bodyBytes)}}, WantAbort: true}
}

func checkRequestEvent(f *Fixture) {
	events := f.Call(Exchange{})
	f.Expect(events["request"], map[string]string{"data": predictRequest, "omitted": "", "partial": ""})

	// A Broker that parsed this JSON and wrote it again would change it.
	const fragileJSON = " {\"a\": 1.10, \"a\": [1e400, 0.12345678901234567890]}\n"
	f.ExpectAll(f.Call(echoExchange("/x", fragileJSON)), map[string]string{"data": fragileJSON})
}

// checkContentModes sends the bodies that a Broker refuses or changes if it stores each event as a JSON document.
func checkContentModes(f *Fixture) {
	bodies := []struct{ contentType, data string }{
		{"application/json", `{"instances": [[41.5, NaN, -Infinity]]}`},
		{"application/json", "{\"line\": 1}\n{\"line\": 2}\n"},
		{"application/json", "plain text"},
		{"application/json", `{"prompt": "<b> & </b>", "a": 1.10, "a": 0.12345678901234567890}`},
		// These 256 KiB of int64 token IDs take 1.5 MiB as a JSON string.
		{"application/octet-stream", strings.Repeat("\x01\x02\x00\x00\x00\x00\x00\x00", 32<<10)},
	}
	for _, body := range bodies {
		exchange := echoExchange("/x", body.data)
		exchange.Header.Set("Content-Type", body.contentType)
		requestID := uuid.New().String()
		f.sendRequest(exchange, requestID)
		// The agent tries structured mode only if the sink accepts other events.
		f.Call(Exchange{})

		for _, event := range f.awaitEvents(requestID, 2) {
			if got := string(event.Data()); isReformattedJSON(got, body.data) {
				f.Logf("WARNING: this Broker rewrites JSON. The values are intact, but the %s %s arrived as %s",
					event.Kind(), body.data, got)
				continue
			}
			f.Expect(event, map[string]string{"data": body.data, "omitted": ""})
		}
	}
}

// isReformattedJSON reports whether got differs from sent, but only in white space and in the escaping of <, > and &.
func isReformattedJSON(got, sent string) bool {
	compactGot, gotErr := json.Marshal(json.RawMessage(got))
	compactSent, sentErr := json.Marshal(json.RawMessage(sent))
	areValid := gotErr == nil && sentErr == nil
	return areValid && got != sent && string(compactGot) == string(compactSent)
}

func checkResponseEvent(f *Fixture) {
	events := f.Call(Exchange{})
	if data := string(events["response"].Data()); !strings.HasPrefix(data, predictResponsePrefix) {
		f.Errorf("data of the response event: got %q, want prefix %q", data, predictResponsePrefix)
	}
}

func checkFailureEvent(f *Fixture) {
	events := f.Call(Exchange{Header: http.Header{"X-Model-Status": {"503"}}})
	f.Expect(events["failure"], map[string]string{
		"statuscode":      "503",
		"partial":         "",
		"datacontenttype": "application/json",
	})

	events = f.Call(abortedExchange(0))
	f.Expect(events["failure"], map[string]string{"data": "", "datacontenttype": ""})
}

func checkID(f *Fixture) {
	events := f.Call(Exchange{})
	requestID := events["request"].ID()
	responseID := events["response"].ID()
	if requestID == "" || requestID == responseID {
		f.Errorf("got IDs %q and %q, want distinct, non-empty IDs", requestID, responseID)
	}
}

func checkSource(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"source": f.Identity()["source"]})
}

func checkTime(f *Fixture) {
	events := f.Call(delayedExchange())
	elapsed := events["response"].Time().Sub(events["request"].Time())
	if elapsed < modelDelay || elapsed > time.Minute {
		f.Errorf("time between the events: got %s, want between %s and %s", elapsed, modelDelay, time.Minute)
	}
}

func checkSubject(f *Fixture) {
	events := f.Call(Exchange{Path: "/v1/models/a%2Fb:predict?x=1", Body: predictRequest})
	f.ExpectAll(events, map[string]string{"subject": "/v1/models/a%2Fb:predict"})
}

func checkMethodAndQuery(f *Fixture) {
	const (
		allowedQuery = "api-version=2024-10-21&stream=true"
		fullQuery    = "api_key=x&" + allowedQuery + "&sig=x&version=1%3Btoken&session=x"
	)
	events := f.Call(Exchange{Path: predictPath + "?" + fullQuery, Body: predictRequest})
	f.Expect(events["request"], map[string]string{"httpmethod": "POST", "urlquery": allowedQuery})
	f.Expect(events["request"], map[string]string{"urlquerypartial": "true"})
	f.Expect(events["response"], map[string]string{"httpmethod": "", "urlquery": "", "urlquerypartial": ""})

	events = f.Call(Exchange{Path: predictPath + "?" + allowedQuery, Body: predictRequest})
	f.Expect(events["request"], map[string]string{"urlquery": allowedQuery, "urlquerypartial": ""})
}

func checkDataContentType(f *Fixture) {
	exchange := echoExchange("/x", "text")
	exchange.Header.Set("Content-Type", "text/plain;charset=UTF-8")
	f.ExpectAll(f.Call(exchange), map[string]string{"datacontenttype": "text/plain; charset=UTF-8", "data": "text"})

	f.Expect(f.Call(echoExchange(chatPath, tokenFrame+tokenFrame+lastFrame))["response"], map[string]string{
		"merged":          "",
		"data":            `{"choices":[{"finish_reason":"stop","index":0,"message":{"content":"aa"}}]}`,
		"datacontenttype": "application/json",
	})
}

func checkCorrelationID(f *Fixture) {
	events := f.Call(Exchange{})
	requestID := events["request"].Attribute("correlationid")
	responseID := events["response"].Attribute("correlationid")
	if requestID == "" || requestID != responseID {
		f.Errorf("correlationid: got %q and %q, want the same non-empty value", requestID, responseID)
	}
}

func checkMetadata(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), Metadata)
}

func checkEncodedAttributes(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"encodedattributes": "region=%E6%9D%B1%E4%BA%AC%2050%25"})
}

func checkModelIdentity(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), f.Identity())
}

func checkStatusAndDuration(f *Fixture) {
	response := f.Call(delayedExchange())["response"]
	f.Expect(response, map[string]string{"statuscode": "200", "grpcstatus": ""})

	value := response.Attribute("durationms")
	millis, err := strconv.ParseInt(value, 10, 64)
	if err != nil || millis < modelDelay.Milliseconds() {
		f.Errorf("durationms: got %q, want an integer of at least %d", value, modelDelay.Milliseconds())
	}
}

// oversizedBytes exceeds what the sidecar offers to any sink by default.
const oversizedBytes = 8_400_000

func checkOmitted(f *Fixture) {
	// The agent cannot decode the "compress" content coding.
	compressed := echoExchange("/x", "\x1f\x9d")
	compressed.Header.Set("Content-Encoding", "compress")
	f.ExpectAll(f.Call(compressed), map[string]string{"omitted": "encoding", "data": "", "datacontenttype": ""})

	oversized := Exchange{Path: predictPath, Body: strings.Repeat(" ", oversizedBytes) + predictRequest}
	f.Expect(f.Call(oversized)["request"], map[string]string{"omitted": "size", "data": ""})

	photo := Exchange{Path: predictPath, Body: `{"instances":[{"b64":"` + strings.Repeat("A", oversizedBytes) + `"}]}`}
	f.Expect(f.Call(photo)["request"], map[string]string{
		"omitted": "media",
		"data":    `{"instances":[{"b64":"[bytes omitted by Sidenote: 6300000]"}]}`,
	})

	const (
		opening = `{"messages":[{"role":"user","content":"Hi"},{"role":"assistant","content":"Hello"},` +
			`{"role":"user","content":"Read this"},`
		newest = `{"role":"user","content":"Go on"}]}`
	)
	older := `{"role":"assistant","content":"` + strings.Repeat(" ", oversizedBytes) + `"},`
	chat := echoExchange(chatPath, opening+older+newest)
	f.Expect(f.Call(chat)["request"], map[string]string{"omitted": "history", "data": opening + newest})
}

func checkEndedBy(f *Fixture) {
	f.Expect(f.Call(abortedExchange(10))["failure"], map[string]string{"endedby": "server", "cancelled": ""})
}

func checkBodyBytes(f *Fixture) {
	oversized := echoExchange("/x", strings.Repeat(" ", oversizedBytes))
	f.ExpectAll(f.Call(oversized), map[string]string{"bodybytes": "8400000", "emptybody": ""})
	f.ExpectAll(f.Call(echoExchange("/x", "")), map[string]string{"bodybytes": "", "emptybody": "true"})
}

func checkResponseID(f *Fixture) {
	padding := strings.Repeat(" ", oversizedBytes)
	oversized := echoExchange(chatPath, `{"id":"chatcmpl-1","padding":"`+padding+`",`+chatBody[1:])
	f.Expect(f.Call(oversized)["response"], map[string]string{"omitted": "size", "genairesponseid": "chatcmpl-1"})
}

func checkUnsplit(f *Fixture) {
	const grpcMessage = "\x00\x00\x00\x00\x01m"
	for body, want := range map[string]string{grpcMessage: "", grpcMessage + grpcMessage: "protocol"} {
		call := echoExchange("/x", body)
		call.Header.Set("Content-Type", "application/grpc")
		events := f.Call(call)
		f.ExpectAll(events, map[string]string{"unsplit": want})
		for kind, event := range events {
			if kind != "request" && event.Attribute("durationms") == "" {
				f.Errorf("durationms: got none, want the duration of the whole call")
			}
		}
	}
}

func checkOmittedAttributes(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"omittedattributes": ""})

	longestPath := "/" + strings.Repeat("x", 1023)
	events := f.Call(echoExchange(longestPath, "{}"))
	f.ExpectAll(events, map[string]string{"omittedattributes": "", "subject": longestPath})

	events = f.Call(echoExchange(longestPath+"x", "{}"))
	f.ExpectAll(events, map[string]string{"omittedattributes": "subject", "subject": "", "data": "{}"})
}

func checkPartial(f *Fixture) {
	const bodyBytes = 10
	events := f.Call(abortedExchange(bodyBytes))
	f.Expect(events["failure"], map[string]string{
		"partial":         "true",
		"data":            predictResponsePrefix[:bodyBytes],
		"datacontenttype": "application/octet-stream",
	})
}

// The frames of a streamed chat completion.
const (
	tokenFrame = `data: {"choices":[{"index":0,"delta":{"content":"a"},"finish_reason":null}]}` + "\n\n"
	lastFrame  = `data: {"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}` + "\n\n"
)

func checkMerged(f *Fixture) {
	tokens := oversizedBytes/len(tokenFrame) + 1
	f.Expect(f.Call(echoExchange(chatPath, tokenFrame+lastFrame))["response"], map[string]string{
		"merged":          "",
		"data":            tokenFrame + lastFrame,
		"datacontenttype": "text/event-stream",
	})

	events := f.Call(echoExchange(chatPath, strings.Repeat(tokenFrame, tokens)+lastFrame))
	f.Expect(events["response"], map[string]string{
		"merged":          "size",
		"omitted":         "",
		"datacontenttype": "application/json",
	})
	if data := events["response"].Data(); !strings.Contains(string(data), strings.Repeat("a", tokens)) {
		f.Errorf("data of the response event: got %d bytes without the whole answer", len(data))
	}
}

func checkGenAIRequest(f *Fixture) {
	events := f.Call(echoExchange(chatPath, chatBody))
	f.Expect(events["request"], map[string]string{"genairequestmodel": "m-1"})
}

func checkGenAIResponse(f *Fixture) {
	events := f.Call(echoExchange(chatPath, chatBody))
	f.Expect(events["response"], map[string]string{
		"genairesponsemodel":   "m-1",
		"genaiinputtokens":     "40",
		"genaicachedtokens":    "20",
		"genaioutputtokens":    "3",
		"genaireasoningtokens": "1",
		"genaifinishreasons":   "stop",
		"genaifirsttokenms":    "",
		"genaierrortype":       "",
	})

	for content, wantToken := range map[string]bool{"": false, "Hi": true} {
		stream := `data: {"choices":[{"delta":{"role":"assistant","content":"` + content + `"},"finish_reason":"stop"}]}`
		response := f.Call(echoExchange(chatPath, stream+"\n\n"))["response"]
		if hasToken := response.Attribute("genaifirsttokenms") != ""; hasToken != wantToken {
			f.Errorf("got genaifirsttokenms: %t for the content %q, want %t", hasToken, content, wantToken)
		}
	}

	// An error in the body is a failure even though the status is 200.
	events = f.Call(echoExchange(chatPath, `{"model":"m-1","error":{"type":"overloaded"}}`))
	f.Expect(events["failure"], map[string]string{"statuscode": "200", "genaierrortype": "overloaded"})
}

func checkGenAIOperation(f *Fixture) {
	f.ExpectAll(f.Call(echoExchange(chatPath, chatBody)), map[string]string{"genaioperation": "chat"})
}

func checkMCPToolCall(f *Fixture) {
	const body = `{"method":"tools/call","params":{"name":"delete_user"},"result":{"isError":true}}`
	events := f.Call(echoExchange("/mcp", body))
	f.Expect(events["request"], map[string]string{"mcpmethod": "tools/call", "genaitool": "delete_user"})
	f.Expect(events["failure"], map[string]string{
		"mcpmethod":      "tools/call",
		"genaitool":      "delete_user",
		"genaierrortype": "tool_error",
		"statuscode":     "200",
	})
}

func checkInferenceHeaderLength(f *Fixture) {
	events := f.Call(Exchange{
		Path:   "/v2/models/m/infer",
		Body:   `{"inputs":[]}` + "\x00\x01",
		Header: http.Header{"Inference-Header-Content-Length": {"13"}},
	})
	f.Expect(events["request"], map[string]string{
		"inferenceheaderlen": "13",
		"datacontenttype":    "application/octet-stream",
	})
}

func checkRedacted(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"sidenoteredacted": ""})
	events := f.Call(echoExchange(predictPath, `{"instances":[1],"api_key":"made-up"}`))
	f.ExpectAll(events, map[string]string{"sidenoteredacted": "data", "bodybytes": "37"})
}

func checkClientRequestID(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"clientrequestid": ""})
	events := f.Call(Exchange{Header: http.Header{"X-Client-Request-Id": {"question-17"}}})
	f.ExpectAll(events, map[string]string{"clientrequestid": "question-17"})
}

// checkTraceContext covers requestid implicitly, because Call finds the events by that attribute.
// It does not require traceparent, which a Broker may drop or replace.
func checkTraceContext(f *Fixture) {
	const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	events := f.Call(Exchange{Header: http.Header{"Traceparent": {traceparent}}})
	f.ExpectAll(events, map[string]string{"clienttraceparent": traceparent})
}

func checkDerivedFrom(f *Fixture) {
	events := f.Call(Exchange{Header: http.Header{"X-Sidenote-Derived-From": {"c-1"}}})
	f.ExpectAll(events, map[string]string{"derivedfrom": "c-1"})
}

func checkSessionID(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"sessionid": "", "threadid": "", "parentthreadid": ""})
	header := http.Header{"Session-Id": {"s-1"}, "Thread-Id": {"t-2"}, "X-Codex-Parent-Thread-Id": {"t-1"}}
	want := map[string]string{"sessionid": "s-1", "threadid": "t-2", "parentthreadid": "t-1"}
	f.ExpectAll(f.Call(Exchange{Header: header}), want)
}

func checkBodyAttributes(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"feature": "", "bodyattributes": "", "omittedattributes": ""})
	events := f.Call(echoExchange(predictPath, `{"instances":[1],"metadata":{"feature":"検索"}}`))
	f.ExpectAll(events, map[string]string{"feature": "検索", "bodyattributes": "feature=metadata.feature"})
}

func checkUserID(f *Fixture) {
	oversized := echoExchange(chatPath, `{"prompt":"`+strings.Repeat(" ", oversizedBytes)+`","user":"u-1"}`)
	f.Expect(f.Call(oversized)["request"], map[string]string{"userid": "u-1", "bodyattributes": "userid=user"})
}

func checkBodyUser(f *Fixture) {
	oversized := echoExchange(chatPath, `{"prompt":"`+strings.Repeat(" ", oversizedBytes)+`","user":"u-1"}`)
	f.Expect(f.Call(oversized)["request"], map[string]string{"userid": "", "sidenotebodyuser": "u-1"})
}

func checkSampledRate(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"sampledrate": "1", "shedevents": "", "unpaired": ""})
}

func checkKept(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"sidenotekept": "true", "omitted": "", "sampledrate": ""})
}

func checkUsageEvent(f *Fixture) {
	events := f.callAndAwait(Exchange{Path: chatPath, Body: chatBody, Header: http.Header{"X-Model-Echo": {"true"}}}, 3)
	f.Expect(events["usage"], map[string]string{
		"correlationid": events["request"].Attribute("correlationid"), "team": Metadata["team"], "httpmethod": "POST",
		"genairequestmodel": "m-1", "statuscode": "200", "genaiinputtokens": "40", "omitted": "", "emptybody": "",
		"data": `{"model":"m-1","outcome":"success","inputTokens":40,"cachedTokens":20,"cacheWriteTokens":0,` +
			`"outputTokens":3,"reasoningTokens":1,"tokens":"final","metadata":{"region":"東京 50%","team":"ai-platform"}}`,
	})
}

func checkUsageSequence(f *Fixture) {
	events := f.callAndAwait(Exchange{}, 3)
	f.Expect(events["usage"], map[string]string{
		"agentinstance": events["request"].Attribute("agentinstance"), "agentsequence": "",
		"sidenotesequence": "000000000001", "sidenoteunconfirmed": "",
	})
}

func checkAuxiliary(f *Fixture) {
	events := f.callAndAwait(echoExchange("/gateway/tokenize", `{"usage":{"prompt_tokens":7}}`), 3)
	f.Expect(events["usage"], map[string]string{"sidenotetokens": "final", "sidenoteauxiliary": "true"})
}

func checkUnpaired(f *Fixture) {
	f.ExpectAll(f.callAndAwait(Exchange{}, 1), map[string]string{"unpaired": "true"})
}

func checkAgentHops(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"agenthops": ""})

	// A request that is itself a CloudEvent increments the hop count.
	events := f.Call(Exchange{
		Path: "/x",
		Body: "{}",
		Header: http.Header{
			"Ce-Specversion": {"1.0"},
			"Ce-Id":          {"1"},
			"Ce-Source":      {"x"},
			"Ce-Type":        {"x"},
			"Ce-Agenthops":   {"1"},
			"X-Model-Echo":   {"true"},
		},
	})
	f.ExpectAll(events, map[string]string{"agenthops": "2"})
}

func checkAgentChain(f *Fixture) {
	f.ExpectAll(f.Call(Exchange{}), map[string]string{"agentchain": ""})

	// A client that claims to be a loop is logged, and the agent adds its token to the chain.
	const foreignToken = "AAAAAAAAAA"
	events := f.Call(Exchange{
		Path: "/x",
		Body: "{}",
		Header: http.Header{
			"Ce-Specversion": {"1.0"},
			"Ce-Id":          {"1"},
			"Ce-Source":      {"x"},
			"Ce-Type":        {"x"},
			"Ce-Agenthops":   {"9"},
			"Ce-Agentchain":  {foreignToken},
			"X-Model-Echo":   {"true"},
		},
	})
	token := strings.TrimPrefix(events["request"].Attribute("agentchain"), foreignToken+",")
	f.ExpectAll(events, map[string]string{"agenthops": "3", "agentchain": foreignToken + "," + token})
}

func checkInstanceAndSequence(f *Fixture) {
	events := f.Call(Exchange{})

	requestInstance := events["request"].Attribute("agentinstance")
	responseInstance := events["response"].Attribute("agentinstance")
	if requestInstance == "" || requestInstance != responseInstance {
		f.Errorf("agentinstance: got %q and %q, want the same non-empty value", requestInstance, responseInstance)
	}

	// Sequence numbers are zero-padded, so they can be compared as strings.
	requestSequence := events["request"].Attribute("agentsequence")
	responseSequence := events["response"].Attribute("agentsequence")
	if requestSequence >= responseSequence {
		f.Errorf("agentsequence: got %q and then %q, want increasing values", requestSequence, responseSequence)
	}
}
