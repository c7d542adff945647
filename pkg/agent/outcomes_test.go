/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	// outcomeMaxPayloadBytes is the maxPayloadBytes setting in TestEveryExchangeProducesTwoEvents.
	outcomeMaxPayloadBytes = 1000

	defaultRequestBody  = `{"instances":[1]}`
	defaultResponseBody = `{"predictions":[0.8]}`

	defaultRequestEvent  = "request application/json " + defaultRequestBody
	defaultResponseEvent = "response statuscode=200 application/json " + defaultResponseBody
)

// outcomeCase describes an exchange and the two events that it must produce. Unset fields default to a successful JSON
// prediction.
type outcomeCase struct {
	name   string
	path   string
	header http.Header
	body   string
	model  http.HandlerFunc
	client clientBehavior

	// wantRequest and wantResponse are the describeEvent summaries of the two events.
	wantRequest  string
	wantResponse string
	// wantHTTP2Response, if set, replaces wantResponse for HTTP/2.
	wantHTTP2Response string
}

func (c *outcomeCase) setDefaults() {
	c.path = cmp.Or(c.path, predictPath)
	c.body = cmp.Or(c.body, defaultRequestBody)
	c.wantRequest = cmp.Or(c.wantRequest, defaultRequestEvent)
	c.wantResponse = cmp.Or(c.wantResponse, defaultResponseEvent)
	if c.header == nil {
		c.header = http.Header{"Content-Type": {contentTypeJSON}}
	}
	if c.model == nil {
		c.model = respondWith(http.StatusOK, contentTypeJSON, defaultResponseBody)
	}
	if c.client == nil {
		c.client = disconnectAfter(wholeResponse)
	}
}

// clientBehavior sends a request through the agent and checks what the client sees.
type clientBehavior func(t *testing.T, request clientRequest)

type clientRequest struct {
	client *http.Client
	url    string
	header http.Header
	body   string
	// reachedModel receives a value when the model server has started to read the request.
	reachedModel <-chan struct{}
}

// wholeResponse is a byte count that means the entire response body.
const wholeResponse = -1

// send posts body, reads responseBytes of the response, and closes it.
func (r clientRequest) send(ctx context.Context, t *testing.T, body io.Reader, responseBytes int) error {
	t.Helper()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url, body)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = r.header.Clone()
	response, err := r.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if responseBytes == wholeResponse {
		_, err = io.Copy(io.Discard, response.Body)
	} else {
		_, err = io.ReadFull(response.Body, make([]byte, responseBytes))
	}
	return err
}

// disconnectAfter is a client that disconnects when it has read responseBytes of the response.
func disconnectAfter(responseBytes int) clientBehavior {
	return func(t *testing.T, request clientRequest) {
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		if err := request.send(ctx, t, strings.NewReader(request.body), responseBytes); err != nil {
			t.Errorf("request failed: %v", err)
		}
	}
}

// disconnectBeforeResponse is a client that disconnects while the model server is still working.
func disconnectBeforeResponse(t *testing.T, request clientRequest) {
	ctx, disconnect := context.WithCancel(t.Context())
	go func() {
		<-request.reachedModel
		disconnect()
	}()
	if err := request.send(ctx, t, strings.NewReader(request.body), wholeResponse); err == nil {
		t.Error("got a response, want a canceled request")
	}
}

// expectAbort is a client that must see the exchange fail.
func expectAbort(t *testing.T, request clientRequest) {
	if err := request.send(t.Context(), t, strings.NewReader(request.body), wholeResponse); err == nil {
		t.Error("got a complete response, want an aborted one")
	}
}

func sendEmptyBody(t *testing.T, request clientRequest) {
	request.body = ""
	disconnectAfter(0)(t, request)
}

// sendPartialBody is a client that sends only the start of its request body. Once the prefix has reached the model
// server, the body fails with bodyErr, or stalls if bodyErr is nil.
func sendPartialBody(prefix string, bodyErr error) clientBehavior {
	return func(t *testing.T, request clientRequest) {
		bodyReader, bodyWriter := io.Pipe()
		defer bodyWriter.Close()
		go func() {
			_, _ = io.WriteString(bodyWriter, prefix)
			<-request.reachedModel
			if bodyErr != nil {
				bodyWriter.CloseWithError(bodyErr)
			}
		}()
		_ = request.send(t.Context(), t, bodyReader, wholeResponse)
	}
}

// respondPartially is a model server that flushes the start of a 200 response and then calls next.
func respondPartially(contentType, prefix string, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		respondWith(http.StatusOK, contentType, prefix)(w, r)
		_ = http.NewResponseController(w).Flush()
		next(w, r)
	}
}

func abortConnection(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	panic(http.ErrAbortHandler)
}

func waitForCancellation(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

func contentCases() []outcomeCase {
	const binaryTensors = `{"inputs":[]}` + "\x00\x01"
	oversizedBody := jsonString(outcomeMaxPayloadBytes)

	return []outcomeCase{{
		name: "success",
	}, {
		name:         "empty bodies",
		model:        respondWith(http.StatusNoContent, "", ""),
		client:       sendEmptyBody,
		wantRequest:  "request",
		wantResponse: "response statuscode=204",
	}, {
		name:         "error status",
		model:        respondWith(http.StatusUnprocessableEntity, contentTypeJSON, `{"error":"no"}`),
		wantResponse: `failure statuscode=422 application/json {"error":"no"}`,
	}, {
		name:         "content type parameters are normalized",
		header:       http.Header{"Content-Type": {"application/json;charset=UTF-8"}},
		model:        respondWith(http.StatusOK, "text/plain; charset=utf-8; charset=UTF-8", "x"),
		wantRequest:  "request application/json; charset=UTF-8 " + defaultRequestBody,
		wantResponse: "response statuscode=200 text/plain x",
	}, {
		name:         "bodies that are CloudEvents",
		header:       http.Header{"Content-Type": {"application/cloudevents+json; charset=utf-8"}},
		model:        respondWith(http.StatusOK, "application/cloudevents-batch+avro", "x"),
		wantResponse: "response statuscode=200 application/octet-stream x",
	}, {
		name:        "JSON without a content type",
		header:      http.Header{"Content-Type": nil},
		body:        `{"a":1}`,
		wantRequest: `request application/json {"a":1}`,
	}, {
		name:        "invalid JSON without a content type",
		header:      http.Header{"Content-Type": nil},
		body:        `{"a":`,
		wantRequest: `request application/octet-stream {"a":`,
	}, {
		name:        "JSON with another content type",
		header:      http.Header{"Content-Type": {"application/octet-stream"}},
		body:        `{"a":1}`,
		wantRequest: `request application/octet-stream {"a":1}`,
	}, {
		name: "V2 protocol with binary tensors",
		header: http.Header{
			"Content-Type":                    {"application/octet-stream"},
			"Inference-Header-Content-Length": {"13"},
		},
		body:        binaryTensors,
		wantRequest: "request inferenceheaderlen=13 application/octet-stream " + binaryTensors,
	}, {
		name:         "oversized bodies are omitted",
		body:         oversizedBody,
		model:        respondWith(http.StatusOK, contentTypeJSON, oversizedBody),
		wantRequest:  "request omitted=size",
		wantResponse: "response statuscode=200 omitted=size",
	}, {
		name:         "oversized error is truncated",
		model:        respondWith(http.StatusInternalServerError, contentTypeJSON, oversizedBody),
		wantResponse: "failure statuscode=500 partial=true application/octet-stream 1000 bytes",
	}}
}

func encodingCases(t *testing.T) []outcomeCase {
	encodedJSON := func(encoding string) http.Header {
		return http.Header{"Content-Type": {contentTypeJSON}, "Content-Encoding": {encoding}}
	}
	supportedEncoding := func(encoding string) outcomeCase {
		responseBody := compress(t, encoding, defaultResponseBody)
		return outcomeCase{
			name:   encoding,
			header: encodedJSON(encoding),
			body:   compress(t, encoding, defaultRequestBody),
			model:  respondEncoded(http.StatusOK, contentTypeJSON, encoding, responseBody),
		}
	}
	falseEncoding := func(encoding string) outcomeCase {
		return outcomeCase{
			name:   "text that claims " + encoding,
			header: encodedJSON(encoding),
			model:  respondEncoded(http.StatusOK, contentTypeJSON, encoding, defaultResponseBody),
		}
	}
	oneMiB := strings.Repeat("0", 1<<20)

	return []outcomeCase{
		falseEncoding("gzip"),
		falseEncoding("deflate"),
		falseEncoding("br"),
		falseEncoding("zstd"),
		falseEncoding("iso-8859-1"),
		supportedEncoding("gzip"),
		supportedEncoding("deflate"),
		supportedEncoding("br"),
		supportedEncoding("zstd"),
		{
			name:        "gRPC message with deflate",
			header:      http.Header{"Content-Type": {"application/grpc"}, "Grpc-Encoding": {"deflate"}},
			body:        "\x01" + grpcFrame(compress(t, "deflate", "message"))[1:],
			wantRequest: "request application/protobuf message",
		},
		{
			name:         "error with gzip",
			model:        respondEncoded(http.StatusNotFound, contentTypeText, "gzip", compress(t, "gzip", "no")),
			wantResponse: "failure statuscode=404 text/plain no",
		},
		{
			name:   "encodings that mean identity",
			header: encodedJSON("UTF-8"),
			model:  respondEncoded(http.StatusOK, contentTypeJSON, "none", defaultResponseBody),
		},
		{
			name:         "unsupported encodings",
			header:       encodedJSON("compress"),
			body:         "\x1f\x9d",
			model:        respondEncoded(http.StatusOK, contentTypeJSON, "gzip, br", compress(t, "br", "x")),
			wantRequest:  "request omitted=encoding",
			wantResponse: "response statuscode=200 omitted=encoding",
		},
		{
			name:         "corrupt compressed data",
			header:       encodedJSON("gzip"),
			body:         "\x1f",
			model:        respondEncoded(http.StatusOK, contentTypeJSON, "zstd", "\x28\xb5 opaque"),
			wantRequest:  "request omitted=encoding",
			wantResponse: "response statuscode=200 omitted=encoding",
		},
		{
			name:         "oversized after decompression",
			header:       encodedJSON("br"),
			body:         compress(t, "br", oneMiB),
			model:        respondEncoded(http.StatusOK, contentTypeJSON, "zstd", compress(t, "zstd", oneMiB)),
			wantRequest:  "request omitted=size",
			wantResponse: "response statuscode=200 omitted=size",
		},
	}
}

func abortCases() []outcomeCase {
	const (
		requestPrefix  = "half"
		responsePrefix = `{"pred`
	)
	rejectEarly := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadFull(r.Body, make([]byte, len(requestPrefix)))
		_ = http.NewResponseController(w).EnableFullDuplex()
		w.Header().Set("Connection", "close")
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	}
	endBelowLength := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "100")
		respondWith(http.StatusOK, contentTypeJSON, defaultResponseBody)(w, r)
	}

	return []outcomeCase{{
		name:         "model aborts before the response",
		model:        abortConnection,
		client:       expectAbort,
		wantResponse: "failure",
	}, {
		name:         "model aborts during the response",
		model:        respondPartially(contentTypeJSON, responsePrefix, abortConnection),
		client:       expectAbort,
		wantResponse: "failure statuscode=200 partial=true application/octet-stream " + responsePrefix,
	}, {
		name:         "model aborts after a complete JSON value",
		model:        respondPartially(contentTypeJSON, defaultResponseBody, abortConnection),
		client:       expectAbort,
		wantResponse: "failure statuscode=200 partial=true application/octet-stream " + defaultResponseBody,
	}, {
		name:         "model ends below the declared length",
		model:        endBelowLength,
		client:       expectAbort,
		wantResponse: "failure statuscode=200 partial=true application/octet-stream " + defaultResponseBody,
	}, {
		name:         "client disconnects after the first of some JSON lines",
		model:        respondPartially("application/x-ndjson", "{}\n", waitForCancellation),
		client:       disconnectAfter(len("{}\n")),
		wantResponse: "failure statuscode=200 partial=true application/octet-stream {}\n",
	}, {
		name:         "client disconnects before the response",
		model:        waitForCancellation,
		client:       disconnectBeforeResponse,
		wantResponse: "failure",
	}, {
		name:         "client disconnects during the response",
		model:        respondPartially(contentTypeJSON, responsePrefix, waitForCancellation),
		client:       disconnectAfter(len(responsePrefix)),
		wantResponse: "failure statuscode=200 partial=true application/octet-stream " + responsePrefix,
	}, {
		name:   "client disconnects after a complete JSON value",
		model:  respondPartially(contentTypeJSON, defaultResponseBody, waitForCancellation),
		client: disconnectAfter(len(defaultResponseBody)),
	}, {
		name:         "client aborts the request body",
		model:        waitForCancellation,
		client:       sendPartialBody(requestPrefix, io.ErrClosedPipe),
		wantRequest:  "request omitted=incomplete",
		wantResponse: "failure",
	}, {
		name:         "model rejects an incomplete request",
		model:        rejectEarly,
		client:       sendPartialBody(requestPrefix, nil),
		wantRequest:  "request omitted=incomplete",
		wantResponse: "failure statuscode=413 text/plain; charset=utf-8 too large\n",
	}}
}

func streamCases(t *testing.T) []outcomeCase {
	const (
		dataFrame = "data: 0\n\n"
		doneFrame = "data: [DONE]\n\n"
	)
	errorStream := readTestdata(t, "error.sse")
	chatStream := readTestdata(t, "chat.sse")
	const completeChatEvent = "response statuscode=200 genaiinputtokens=40 genaifinishreasons=stop " +
		"application/json 243 bytes"

	// The frame with the finish reason completes the output. The token usage follows it.
	finishReason := strings.Index(chatStream, `"finish_reason":"stop"`)
	finishFrameStart := strings.LastIndex(chatStream[:finishReason], "data: ")
	finishFrameEnd := finishReason + strings.Index(chatStream[finishReason:], "\n\n") + len("\n\n")

	return []outcomeCase{
		{
			name:         "stream",
			model:        respondWith(http.StatusOK, contentTypeSSE, dataFrame),
			wantResponse: "response statuscode=200 text/event-stream " + dataFrame,
		},
		{
			name:         "model aborts a stream",
			model:        respondPartially(contentTypeSSE, dataFrame, abortConnection),
			client:       expectAbort,
			wantResponse: "failure statuscode=200 partial=true application/octet-stream " + dataFrame,
		},
		{
			name:   "model aborts after the LLM output",
			path:   chatPath,
			model:  respondPartially(contentTypeSSE, chatStream[:finishFrameEnd], abortConnection),
			client: expectAbort,
			wantResponse: fmt.Sprintf("failure statuscode=200 partial=true genaifinishreasons=stop "+
				"application/octet-stream %d bytes", finishFrameEnd),
		},
		{
			name:         "client disconnects after the DONE frame",
			model:        respondPartially(contentTypeSSE, doneFrame, waitForCancellation),
			client:       disconnectAfter(len(doneFrame)),
			wantResponse: "response statuscode=200 text/event-stream " + doneFrame,
		},
		{
			name:         "error inside a stream",
			path:         chatPath,
			model:        respondWith(http.StatusOK, contentTypeSSE, errorStream),
			wantResponse: fmt.Sprintf("failure statuscode=200 text/event-stream %d bytes", len(errorStream)),
		},
		chatDisconnectCase("client disconnects after the LLM output", chatStream, finishFrameEnd, completeChatEvent),
		{
			name:   "client disconnects during the LLM output",
			path:   chatPath,
			model:  respondPartially(contentTypeSSE, chatStream[:finishFrameStart], waitForCancellation),
			client: disconnectAfter(finishFrameStart),
			wantResponse: fmt.Sprintf("failure statuscode=200 partial=true application/octet-stream %d bytes",
				finishFrameStart),
		},
		{
			name:         "stream mislabeled as JSON",
			path:         chatPath,
			model:        respondWith(http.StatusOK, contentTypeJSON, chatStream),
			wantResponse: completeChatEvent,
		},
	}
}

// chatDisconnectCase returns a case in which the client disconnects after offset bytes of a streamed chat completion.
// The model server sends the rest afterwards.
func chatDisconnectCase(name, stream string, offset int, wantResponse string) outcomeCase {
	disconnected := make(chan struct{}, 1)
	sendRest := func(w http.ResponseWriter, r *http.Request) {
		<-disconnected
		if r.ProtoMajor == 2 {
			<-r.Context().Done()
		}
		select {
		case <-r.Context().Done():
		case <-time.After(100 * time.Millisecond): // A tenth of the agent's grace period for the token usage.
		}
		_, _ = io.WriteString(w, stream[offset:])
	}

	return outcomeCase{
		name:  name,
		path:  chatPath,
		model: respondPartially(contentTypeSSE, stream[:offset], sendRest),
		client: func(t *testing.T, request clientRequest) {
			disconnectAfter(offset)(t, request)
			disconnected <- struct{}{}
		},
		wantResponse: wantResponse,
		// The client's reset reaches the model server at once, so the token usage is never sent.
		wantHTTP2Response: "response statuscode=200 genaifinishreasons=stop application/json " +
			`{"choices":[{"finish_reason":"stop","index":0,"message":{"content":"Hi","role":"assistant"}}],` +
			`"created":1790000000,"id":"chatcmpl-7","model":"m-1","object":"chat.completion"}`,
	}
}

// Whatever happens, an exchange produces one request event and one response or failure event.
func TestEveryExchangeProducesTwoEvents(t *testing.T) {
	tests := slices.Concat(contentCases(), encodingCases(t), abortCases(), streamCases(t))
	reachedModel := make([]chan struct{}, len(tests))
	for i := range tests {
		tests[i].setDefaults()
		reachedModel[i] = make(chan struct{}, len(agenttest.Clients))
	}

	// All cases share one agent. The first path segment is the index of the case.
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		firstSegment, _, _ := strings.Cut(r.URL.Path[1:], "/")
		i, _ := strconv.Atoi(firstSegment)

		body := bufio.NewReader(r.Body)
		_, _ = body.Peek(1)
		r.Body = io.NopCloser(body)
		reachedModel[i] <- struct{}{}

		tests[i].model(w, r)
	})
	h := newHarness(t,
		agenttest.WithModel(model),
		agenttest.WithSettings("maxPayloadBytes: "+strconv.Itoa(outcomeMaxPayloadBytes)),
	)

	for protocol, newClient := range agenttest.Clients {
		for i, test := range tests {
			t.Run(protocol+" "+test.name, func(t *testing.T) {
				previousCount := len(h.Sink.Events())
				test.client(t, clientRequest{
					client:       newClient(t),
					url:          h.URL + "/" + strconv.Itoa(i) + test.path,
					header:       test.header,
					body:         test.body,
					reachedModel: reachedModel[i],
				})

				if protocol == "HTTP/2" {
					test.wantResponse = cmp.Or(test.wantHTTP2Response, test.wantResponse)
				}
				events := waitForNextExchange(h.Sink, previousCount)
				checkEvents(t, events, test.wantRequest, test.wantResponse)
				sameCorrelationID := events[0].Attribute("correlationid") == events[1].Attribute("correlationid")
				if !sameCorrelationID || events[0].ID() == events[1].ID() {
					t.Errorf("got events %v, want the same correlationid and different IDs", events)
				}
				// The contract promises no format, but "sidenote show" is faster with this one.
				if id, err := uuid.Parse(events[0].Attribute("correlationid")); err != nil || id[6]>>4 != 7 {
					t.Errorf("got the correlationid %s and %v, want a UUID of version 7", id, err)
				}
			})
		}
	}

	wantSent := uint64(2 * len(agenttest.Clients) * len(tests))
	if stats := h.WaitIdle().Events; stats.Sent != wantSent {
		t.Errorf("got stats %+v, want %d sent events", stats, wantSent)
	}
}

// net/http cannot forward a status code below 100, so the response body is never read or closed.
func TestInvalidStatusCodeProducesFailureEvent(t *testing.T) {
	h := newHarness(t, agenttest.WithModel(respondRaw(t, "HTTP/1.1 099 ?\r\nContent-Length: 2\r\n\r\n{}")))

	response, err := agenttest.HTTP1Client(t).Post(h.URL+predictPath, contentTypeJSON, strings.NewReader("{}"))
	if err == nil {
		response.Body.Close()
	}

	if got, want := describeEvent(h.Sink.WaitForKind("failure")), "failure statuscode=99"; got != want {
		t.Errorf("got event %q, want %q", got, want)
	}
	h.WaitIdle()
}

func TestOmittedAttributesAreCounted(t *testing.T) {
	h := newHarness(t)
	h.Post("/", "{}")
	h.Post("/"+strings.Repeat("x", 1<<10), "{}")
	h.Sink.WaitForEvents(4)

	// Both events of the second exchange lack their subject.
	const want = "\nsidenote_attributes_omitted_total 2\n"
	if got := h.AdminBody("/metrics"); !strings.Contains(got, want) {
		t.Errorf("got metrics\n%s\nwant them to contain %q", got, want)
	}
}
