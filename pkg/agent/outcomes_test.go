/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// outcomeCap is maxPayloadBytes of the agent that the outcomes go through.
const outcomeCap = 1000

// outcome is how an exchange goes, and which events it gives.
type outcome struct {
	name string
	// path is /v1/models/m:predict if it is empty.
	path   string
	header http.Header
	body   string
	model  http.HandlerFunc
	// client replaces one that sends the request and reads the response to its end.
	client func(*call)
	want   []string
}

// call is a call of the model through the agent.
type call struct {
	*testing.T
	client  *http.Client
	url     string
	header  http.Header
	body    string
	arrived <-chan struct{}
}

// do makes the call and reads size bytes of the response, or all if size is negative.
func (c *call) do(ctx context.Context, body io.Reader, size int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, body)
	if err != nil {
		c.Fatal(err)
	}
	request.Header = c.header.Clone()
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if size < 0 {
		_, err = io.Copy(io.Discard, response.Body)
	} else {
		_, err = io.ReadFull(response.Body, make([]byte, size))
	}
	return err
}

// describe says what a subscriber gets.
func describe(e agenttest.Event) string {
	text := []string{e.Kind()}
	for _, name := range []string{"statuscode", "grpcstatus", "omitted", "partial", "inferenceheaderlen", "genaiinputtokens", "genaifinishreasons"} {
		if value := e.Attribute(name); value != "" {
			text = append(text, name+"="+value)
		}
	}
	if e.DataContentType() != "" {
		text = append(text, e.DataContentType())
	}
	if data := e.Data(); len(data) > 200 {
		text = append(text, strconv.Itoa(len(data))+" bytes")
	} else if len(data) > 0 {
		text = append(text, string(data))
	}
	return strings.Join(text, " ")
}

func responds(status int, contentType, encoding, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header()["Content-Type"] = nil
		for name, value := range map[string]string{"Content-Type": contentType, "Content-Encoding": encoding} {
			if value != "" {
				w.Header().Set(name, value)
			}
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// begins responds with a part, and leaves the rest to then.
func begins(contentType, part string, then func(w http.ResponseWriter, r *http.Request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		responds(http.StatusOK, contentType, "", part)(w, r)
		_ = http.NewResponseController(w).Flush()
		then(w, r)
	}
}

func aborts(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	panic(http.ErrAbortHandler)
}

func hangs(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// failing is a client that must see that the exchange broke off.
func failing(c *call) {
	if c.do(c.Context(), strings.NewReader(c.body), -1) == nil {
		c.Error("the client saw no abort")
	}
}

// leavingAfter is a client that goes away when it has so many bytes of the response.
func leavingAfter(size int) func(*call) {
	return func(c *call) {
		ctx, leave := context.WithCancel(c.Context())
		defer leave()
		if err := c.do(ctx, strings.NewReader(c.body), size); err != nil {
			c.Error(err)
		}
	}
}

// leavingBefore is a client that goes away while the model thinks.
func leavingBefore(c *call) {
	ctx, leave := context.WithCancel(c.Context())
	go func() {
		<-c.arrived
		leave()
	}()
	if c.do(ctx, strings.NewReader(c.body), -1) == nil {
		c.Error("the client got a response")
	}
}

// halfOf is a client that sends a part of its request, and stops when the model has it.
func halfOf(part string, stop func(*io.PipeWriter)) func(*call) {
	return func(c *call) {
		reader, writer := io.Pipe()
		defer writer.Close()
		go func() {
			_, _ = io.WriteString(writer, part)
			<-c.arrived
			stop(writer)
		}()
		_ = c.do(c.Context(), reader, -1)
	}
}

func compressed(t *testing.T, coding, text string) string {
	t.Helper()
	var buffer bytes.Buffer
	writers := map[string]func() (io.WriteCloser, error){
		"gzip": func() (io.WriteCloser, error) { return gzip.NewWriter(&buffer), nil },
		"br":   func() (io.WriteCloser, error) { return brotli.NewWriter(&buffer), nil },
		"zstd": func() (io.WriteCloser, error) { return zstd.NewWriter(&buffer, zstd.WithEncoderConcurrency(1)) },
	}
	w, err := writers[coding]()
	if err == nil {
		_, err = io.WriteString(w, text)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return buffer.String()
}

// stream is the body of a streamed chat completion, with its usage after the answer.
func stream(t *testing.T, name string) string {
	t.Helper()
	body, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func outcomes(t *testing.T) []outcome {
	t.Helper()
	const request, response, answer = `{"instances":[1]}`, `{"predictions":[0.8]}`, `response statuscode=200 application/json {"predictions":[0.8]}`
	const asked = "request application/json " + request
	json := http.Header{"Content-Type": {"application/json"}}
	in := func(coding string) http.Header {
		return http.Header{"Content-Type": {"application/json"}, "Content-Encoding": {coding}}
	}
	large := `"` + strings.Repeat("x", outcomeCap) + `"`
	chat := stream(t, "chat.sse")
	finish := strings.Index(chat, `"finish_reason":"stop"`)
	begun, answered := strings.LastIndex(chat[:finish], "data: "), finish+strings.Index(chat[finish:], "\n\n")+2
	left := make(chan struct{}, 1)
	// leaves is a client that has so much of a chat when it goes away. The model would go on.
	leaves := func(name string, size int, want string) outcome {
		return outcome{name: name, path: "/v1/chat/completions",
			client: func(c *call) { leavingAfter(size)(c); left <- struct{}{} },
			model: begins("text/event-stream", chat[:size], func(w http.ResponseWriter, r *http.Request) {
				<-left
				select {
				case <-r.Context().Done():
				case <-time.After(500 * time.Millisecond): // Half of what a model gets after its answer.
				}
				_, _ = io.WriteString(w, chat[size:])
			}),
			want: []string{asked, want}}
	}
	rows := []outcome{
		{name: "success", want: []string{asked, answer}},
		{name: "no bodies", body: "", model: responds(http.StatusNoContent, "", "", ""), client: func(c *call) { c.body = ""; leavingAfter(0)(c) },
			want: []string{"request", "response statuscode=204"}},
		{name: "an error of the model", model: responds(http.StatusUnprocessableEntity, "application/json", "", `{"error":"no"}`),
			want: []string{asked, `failure statuscode=422 application/json {"error":"no"}`}},
		{name: "a charset without a space", header: http.Header{"Content-Type": {"application/json;charset=UTF-8"}}, model: responds(200, "text/plain; charset=utf-8; charset=UTF-8", "", "x"),
			want: []string{"request application/json; charset=UTF-8 " + request, "response statuscode=200 text/plain x"}},
		{name: "a body that is an event", header: http.Header{"Content-Type": {"application/cloudevents+json; charset=utf-8"}}, model: responds(200, "application/cloudevents-batch+avro", "", "x"),
			want: []string{asked, "response statuscode=200 application/octet-stream x"}},
		{name: "V2 with binary tensors", header: http.Header{"Content-Type": {"application/octet-stream"}, "Inference-Header-Content-Length": {"13"}}, body: `{"inputs":[]}` + "\x00\x01",
			want: []string{`request inferenceheaderlen=13 application/octet-stream {"inputs":[]}` + "\x00\x01", answer}},

		{name: "larger than the limit", body: large, model: responds(200, "application/json", "", large),
			want: []string{"request omitted=size", "response statuscode=200 omitted=size"}},
		{name: "a large error", model: responds(500, "application/json", "", large),
			want: []string{asked, "failure statuscode=500 partial=true application/octet-stream 1000 bytes"}},

		{name: "gzip", header: in("gzip"), body: compressed(t, "gzip", request), model: responds(200, "application/json", "gzip", compressed(t, "gzip", response)), want: []string{asked, answer}},
		{name: "br", header: in("br"), body: compressed(t, "br", request), model: responds(200, "application/json", "br", compressed(t, "br", response)), want: []string{asked, answer}},
		{name: "zstd", header: in("zstd"), body: compressed(t, "zstd", request), model: responds(200, "application/json", "zstd", compressed(t, "zstd", response)), want: []string{asked, answer}},
		{name: "an error in gzip", model: responds(404, "text/plain", "gzip", compressed(t, "gzip", "no")), want: []string{asked, "failure statuscode=404 text/plain no"}},
		{name: "a coding that means none", header: in("UTF-8"), model: responds(200, "application/json", "none", response), want: []string{asked, answer}},
		{name: "a coding that nobody knows", header: in("compress"), model: responds(200, "application/json", "gzip, br", "x"), want: []string{"request omitted=encoding", "response statuscode=200 omitted=encoding"}},
		{name: "gzip that is none", header: in("gzip"), model: responds(200, "application/json", "zstd", "\x28\xb5 opaque"), want: []string{"request omitted=encoding", "response statuscode=200 omitted=encoding"}},
		{name: "gzip, br and zstd that grow", header: in("br"), body: compressed(t, "br", strings.Repeat("0", 1<<20)), model: responds(200, "application/json", "zstd", compressed(t, "zstd", strings.Repeat("0", 1<<20))),
			want: []string{"request omitted=size", "response statuscode=200 omitted=size"}},

		{name: "the model aborts before its response", model: aborts, client: failing, want: []string{asked, "failure"}},
		{name: "the model aborts its response", model: begins("application/json", `{"pred`, aborts), client: failing,
			want: []string{asked, `failure statuscode=200 partial=true application/octet-stream {"pred`}},
		{name: "the client leaves before the response", model: hangs, client: leavingBefore, want: []string{asked, "failure"}},
		{name: "the client leaves within the response", model: begins("application/json", `{"pred`, hangs), client: leavingAfter(6),
			want: []string{asked, `failure statuscode=200 partial=true application/octet-stream {"pred`}},
		{name: "the client leaves when it has the JSON", model: begins("application/json", response, hangs), client: leavingAfter(len(response)), want: []string{asked, answer}},
		{name: "the client stops its request", model: hangs, client: halfOf("half", func(w *io.PipeWriter) { w.CloseWithError(io.ErrClosedPipe) }), want: []string{"request omitted=incomplete", "failure"}},
		{name: "the model refuses before the end of the request", client: halfOf("half", func(*io.PipeWriter) {}), model: func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.ReadFull(r.Body, make([]byte, 4))
			_ = http.NewResponseController(w).EnableFullDuplex()
			w.Header().Set("Connection", "close")
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		}, want: []string{"request omitted=incomplete", "failure statuscode=413 text/plain; charset=utf-8 too large\n"}},

		{name: "a stream", model: responds(200, "text/event-stream", "", "data: 0\n\n"), want: []string{asked, "response statuscode=200 text/event-stream data: 0\n\n"}},
		{name: "a stream that the model aborts", model: begins("text/event-stream", "data: 0\n\n", aborts), client: failing,
			want: []string{asked, "failure statuscode=200 partial=true application/octet-stream data: 0\n\n"}},
		{name: "a stream that the client leaves at its end", model: begins("text/event-stream", "data: [DONE]\n\n", hangs), client: leavingAfter(14),
			want: []string{asked, "response statuscode=200 text/event-stream data: [DONE]\n\n"}},
		{name: "an error in a stream", path: "/v1/chat/completions", model: responds(200, "text/event-stream", "", stream(t, "error.sse")),
			want: []string{asked, "failure statuscode=200 text/event-stream " + strconv.Itoa(len(stream(t, "error.sse"))) + " bytes"}},
		leaves("a chat that the client leaves at the answer", answered,
			fmt.Sprintf("response statuscode=200 genaiinputtokens=40 genaifinishreasons=stop text/event-stream %d bytes", len(chat))),
		leaves("a chat that the client leaves before the answer", begun,
			fmt.Sprintf("failure statuscode=200 partial=true application/octet-stream %d bytes", begun)),
		{name: "a chat that is called JSON", path: "/v1/chat/completions", model: responds(200, "application/json", "", chat),
			want: []string{asked, fmt.Sprintf("response statuscode=200 genaiinputtokens=40 genaifinishreasons=stop text/event-stream %d bytes", len(chat))}},
	}
	for i := range rows {
		row := &rows[i]
		if row.header == nil {
			row.header = json
		}
		if row.body == "" {
			row.body = request
		}
		if row.path == "" {
			row.path = "/v1/models/m:predict"
		}
		if row.model == nil {
			row.model = responds(http.StatusOK, "application/json", "", response)
		}
		if row.client == nil {
			row.client = leavingAfter(-1)
		}
	}
	return rows
}

// TestEveryExchangeGivesTwoEvents, whatever happens.
func TestEveryExchangeGivesTwoEvents(t *testing.T) {
	rows := outcomes(t)
	arrived := make([]chan struct{}, len(rows))
	for i := range rows {
		arrived[i] = make(chan struct{}, len(agenttest.Clients))
	}
	r := newRig(t, agenttest.WithSettings("maxPayloadBytes: "+strconv.Itoa(outcomeCap)), agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		number, _, _ := strings.Cut(r.URL.Path[1:], "/")
		i, _ := strconv.Atoi(number)
		begun := bufio.NewReader(r.Body)
		_, _ = begun.Peek(1)
		r.Body = io.NopCloser(begun)
		arrived[i] <- struct{}{}
		rows[i].model(w, r)
	})))
	for protocol, clientOf := range agenttest.Clients {
		for i, row := range rows {
			t.Run(protocol+" "+row.name, func(t *testing.T) {
				before := len(r.Sink.Events())
				row.client(&call{T: t, client: clientOf(t), url: r.URL + "/" + strconv.Itoa(i) + row.path, header: row.header, body: row.body, arrived: arrived[i]})
				events := r.Sink.WaitForEvents(before + 2)[before:]
				slices.SortFunc(events, func(a, b agenttest.Event) int {
					return strings.Compare(a.Attribute("agentsequence"), b.Attribute("agentsequence"))
				})
				got := []string{describe(events[0]), describe(events[1])}
				if !slices.Equal(got, row.want) {
					t.Errorf("got\n%q, want\n%q", got, row.want)
				}
				if events[0].Attribute("correlationid") != events[1].Attribute("correlationid") || events[0].ID() == events[1].ID() {
					t.Errorf("the events don't belong together: %v", events)
				}
			})
		}
	}
	if status := r.WaitIdle(); status.Events.Sent != uint64(2*2*len(rows)) {
		t.Errorf("counted: %+v", status)
	}
}

// TestAnInvalidStatusGivesAFailure: no proxy can pass it on, and so nobody reads the response.
func TestAnInvalidStatusGivesAFailure(t *testing.T) {
	r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if connection, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(connection, "HTTP/1.1 099 ?\r\nContent-Length: 2\r\n\r\n{}")
			connection.Close()
		}
	})))
	response, err := agenttest.HTTP1Client(t).Post(r.URL+"/v1/models/m:predict", "application/json", strings.NewReader("{}"))
	if err == nil {
		response.Body.Close()
	}
	if got := describe(r.Sink.WaitForKind("failure")); got != "failure statuscode=99" {
		t.Errorf("got %s", got)
	}
	r.WaitIdle()
}
