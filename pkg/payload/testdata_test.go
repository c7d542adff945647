/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const chatPath = "/v1/chat/completions"

func textBody(text string) payload.Body { return payload.Body{Data: []byte(text)} }

func events(frames ...string) string { return "data: " + strings.Join(frames, "\n\ndata: ") + "\n\n" }

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", " / ") }

func tokenCounts(m payload.Metadata) [4]int64 {
	return [4]int64{m.Usage.InputTokens, m.Usage.CachedTokens, m.Usage.OutputTokens, m.Usage.ReasoningTokens}
}

// sample is a body in testdata.
type sample struct {
	name      string
	isRequest bool
	request   payload.Request
	body      payload.Body
}

func (s sample) decoder() payload.Decoder { return payload.Detect(s.request) }

// parseSample reads the directive "request" or "response", with the arguments path, type, header and base64.
func parseSample(t testing.TB, d *datadriven.TestData) sample {
	s := sample{name: d.Pos, isRequest: d.Cmd == "request", body: textBody(d.Input)}
	s.request = payload.Request{Method: http.MethodPost, Header: http.Header{}}
	for _, arg := range d.CmdArgs {
		switch arg.Key {
		case "path":
			s.request.Path = arg.Vals[0]
		case "type":
			s.body.ContentType = arg.Vals[0]
		case "header":
			s.request.Header.Set(arg.Vals[0], "1")
		case "base64":
			data, err := base64.StdEncoding.DecodeString(d.Input)
			if err != nil {
				t.Fatalf("%s: %v", d.Pos, err)
			}
			s.body.Data = data
		default:
			s.request.Path = arg.Key
			s.body.Data = append(s.body.Data, "\n\n"...)
		}
	}
	if s.isRequest {
		s.request.Body = s.body
	}
	return s
}

func glob(t testing.TB, pattern string) []string {
	files, err := filepath.Glob(filepath.Join("testdata", pattern))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// loadSamples returns all bodies in the directories of testdata that match a pattern.
func loadSamples(t testing.TB, directory string) []sample {
	var samples []sample
	for _, file := range glob(t, directory+"/*.txt") {
		datadriven.RunTestAny(t, file, func(_ testing.TB, d *datadriven.TestData) string {
			samples = append(samples, parseSample(t, d))
			return d.Expected
		})
	}
	for _, file := range glob(t, directory+"/*.json") {
		c := loadRecordedCase(t, file)
		samples = append(samples,
			sample{name: file, isRequest: true, request: c.request, body: c.request.Body},
			sample{name: file, request: c.request, body: c.response})
	}
	if len(samples) == 0 {
		t.Fatalf("no samples in testdata/%s", directory)
	}
	return samples
}

type report struct{ strings.Builder }

func (r *report) add(name, value string) {
	if value != "" {
		fmt.Fprintf(r, "%-20s %s\n", name, oneLine(value))
	}
}

// addMerged sorts all field names, so that the report does not depend on their order.
func (r *report) addMerged(t *testing.T, s sample) {
	merged, err := contents.Merge(s.decoder(), s.body)
	if err != nil {
		r.add("merged", "no")
		return
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(merged))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		t.Fatalf("%s: %v", merged, err)
	}
	var sorted strings.Builder
	encoder := json.NewEncoder(&sorted)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		t.Fatal(err)
	}
	r.add("merged", strings.TrimSpace(sorted.String()))
}

func (r *report) addSpans(name string, data []byte, spans []payload.Span) {
	for _, span := range spans {
		r.add(name, string(data[span.Start:span.End]))
	}
}

// TestServers decodes bodies in the form of each LLM server.
func TestServers(t *testing.T) {
	datadriven.Walk(t, "testdata/servers", func(t *testing.T, file string) {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			s := parseSample(t, d)
			var r report
			if s.isRequest {
				request := contents.Request(s.decoder(), s.body)
				for name, value := range request.Attributes() {
					r.add(name, value)
				}
				for _, message := range request.Messages {
					r.add(message.Role, llmtext.Text(message))
				}
				return r.String()
			}

			response := contents.Response(s.decoder(), s.body)
			for name, value := range response.Attributes() {
				r.add(name, value)
			}
			if response.Completion != payload.Complete {
				r.add("complete", "no")
			}
			response.Text = ""
			r.add("output", llmtext.Output(response))
			r.add("reasoning", llmtext.Reasoning(response))
			if response.IsStream {
				r.addMerged(t, s)
			}
			return r.String()
		})
	})
}

// TestProtocols reports everything that is decoded from the bodies in the directory of each protocol.
func TestProtocols(t *testing.T) {
	files := glob(t, "*/bodies.txt")
	if len(files) == 0 {
		t.Fatal("no test data")
	}
	for _, file := range files {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			s := parseSample(t, d)
			decoder := s.decoder()
			p := contents.Response(decoder, s.body)
			if s.isRequest {
				p = contents.Request(decoder, s.body)
			}
			if want := filepath.Base(filepath.Dir(file)); string(p.Protocol) != want {
				t.Errorf("%s: got protocol %s, want %s", d.Pos, p.Protocol, want)
			}

			var r report
			r.addPayload(p)
			r.addSpans("credential", s.body.Data, findCredentials(s.body.Data))
			for _, text := range search.SplitTexts(s.body.Data) {
				r.add("split text", text.Text)
				r.addSpans("split part", s.body.Data, text.Spans)
			}
			if s.isRequest {
				r.add("replay", string(replayable.FindBlocker(decoder, s.body)))
				return r.String()
			}
			r.addSpans("repeats output", s.body.Data, payload.OutputRepeats(s.body.Data))
			r.add("completion", [...]string{"unknown", "complete", "incomplete"}[p.Completion])
			r.add("failure", p.Failure())
			if p.IsStream {
				r.addMerged(t, s)
			}
			return r.String()
		})
	}
}

func (r *report) addPayload(p payload.Payload) {
	for name, value := range p.Attributes() {
		r.add(name, value)
	}
	if p.Operation == payload.OperationNone {
		r.add("model", cmp.Or(p.ResponseModel, p.RequestModel))
	}
	r.add("user", p.User)
	r.add("session", p.Session)
	r.add("response id", p.ResponseID)
	r.add("previous response", p.PreviousResponseID)
	for _, message := range p.Messages {
		for _, part := range message.Parts {
			kind := [...]string{"text", "reasoning", "call", "result"}[part.Kind]
			r.add(strings.TrimSpace(message.Role+" "+kind+" "+part.ToolCallID), part.String())
		}
	}
	r.add("error message", p.ErrorMessage)
	for _, tool := range p.Tools {
		r.add("tool", tool.Name)
	}
	r.add("text", p.Text)
	r.add("search text", p.SearchText)
}

type recordedMessage struct {
	Method, Path string
	Headers      map[string]string
	Body         string
	BodyBase64   []byte `json:"body_base64"`
}

func (m recordedMessage) parse() (http.Header, payload.Body) {
	header := http.Header{}
	for name, value := range m.Headers {
		header.Set(name, value)
	}
	jsonBytes, _ := strconv.ParseInt(header.Get("Inference-Header-Content-Length"), 10, 64) // It is optional.
	data := append([]byte(m.Body), m.BodyBase64...)
	return header, payload.Body{ContentType: header.Get("Content-Type"), JSONBytes: jsonBytes, Data: data}
}

// recordedCase is an exchange with a real server, and the row that is expected in the inference table.
// The tests of pkg/cli play the same cases end to end.
type recordedCase struct {
	Redact    string
	Exchanges []struct{ Request, Response recordedMessage }
	Expect    struct {
		Columns       map[string]any
		Contains      map[string]string
		Found, Absent []string
		Rows          *int
		NotReplayed   bool `json:"not_replayed"`
	}
	request  payload.Request
	response payload.Body
}

func loadRecordedCase(t testing.TB, file string) recordedCase {
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var c recordedCase
	if err := json.Unmarshal(content, &c); err != nil || len(c.Exchanges) != 1 {
		t.Fatalf("%s must have one exchange: %v", file, err)
	}
	exchange := c.Exchanges[0]
	c.request.Method = exchange.Request.Method
	c.request.Path, _, _ = strings.Cut(exchange.Request.Path, "?")
	c.request.Header, c.request.Body = exchange.Request.parse()
	_, c.response = exchange.Response.parse()
	return c
}

// TestRecordedCases decodes each case with the request headers, as the agent does, and without, as the table does.
func TestRecordedCases(t *testing.T) {
	files := glob(t, "*/*.json")
	if len(files) < 23 {
		t.Fatalf("got %d cases, want at least 23", len(files))
	}
	for _, file := range files {
		t.Run(file, func(t *testing.T) {
			c := loadRecordedCase(t, file)
			c.check(t, filepath.Base(filepath.Dir(file)))
			c.request.Header = nil
			c.check(t, filepath.Base(filepath.Dir(file)))
		})
	}
}

func (c recordedCase) check(t *testing.T, protocol string) {
	decoder := payload.Detect(c.request)
	if string(decoder.Protocol()) != protocol {
		t.Errorf("got protocol %s, want %s", decoder.Protocol(), protocol)
	}
	request, response := contents.Request(decoder, c.request.Body), contents.Response(decoder, c.response)
	row := map[string]any{
		"input": llmtext.Input(request), "output": llmtext.Output(response), "failed": response.Failure() != "",
		"model":         cmp.Or(response.ResponseModel, request.RequestModel),
		"finish_reason": strings.Join(response.FinishReasons, ","),
		"user_id":       request.User, "session_id": request.Session, "trace_id": request.TraceID,
		"input_tokens": response.Usage.InputTokens, "cached_tokens": response.Usage.CachedTokens,
		"output_tokens": response.Usage.OutputTokens, "reasoning_tokens": response.Usage.ReasoningTokens,
		"cache_write_tokens": response.Usage.CacheWriteTokens,
	}
	if response.IsStream {
		row["first_chunk_ms"] = "set"
	}
	for column, want := range c.Expect.Columns {
		if got := row[column]; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, want %v", column, got, want)
		}
	}
	for column, want := range c.Expect.Contains {
		if got := fmt.Sprint(row[column]); !strings.Contains(got, want) {
			t.Errorf("%s: %q lacks %q", column, got, want)
		}
	}
	for _, phrase := range c.Expect.Found {
		if texts := llmtext.Input(request) + "\n" + llmtext.Output(response); !strings.Contains(texts, phrase) {
			t.Errorf("%q lacks %q", texts, phrase)
		}
	}
	for _, secret := range c.Expect.Absent {
		if c.Redact != "" {
			break // The table matches the names of --redact.
		}
		data := c.request.Body.Data
		redacted := redactCredentials(string(data))
		if want := strings.Replace(string(data), secret, "***", 1); redacted != want {
			t.Errorf("got %s, want %s", redacted, want)
		}
	}
	isRecorded := payload.ClassifyRoute(c.request.Method, c.request.Path) == payload.RouteInference
	if want := c.Expect.Rows == nil; isRecorded != want {
		t.Errorf("recorded: got %t, want %t", isRecorded, want)
	}
	if c.Expect.NotReplayed && replayable.FindBlocker(decoder, c.request.Body) == replayable.Safe {
		t.Error("the request would be replayed")
	}
}
