/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// spans are what an OpenTelemetry backend was sent, each with the attributes of its service.
type spans struct {
	*httptest.Server
	mu   sync.Mutex
	came []span
}

type span struct {
	*trace.Span
	attributes map[string]string
}

func newBackend(t *testing.T) *spans {
	s := new(spans)
	s.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var request collector.ExportTraceServiceRequest
		if err := proto.Unmarshal(body, &request); err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Authorization") != "Basic a2V5" {
			t.Errorf("%s %v: %v", r.URL, r.Header, err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, of := range request.ResourceSpans {
			for _, scope := range of.ScopeSpans {
				for _, sent := range scope.Spans {
					attributes := make(map[string]string)
					for _, pair := range append(of.Resource.Attributes, sent.Attributes...) {
						attributes[pair.Key] = valueOf(pair.Value)
					}
					s.came = append(s.came, span{sent, attributes})
				}
			}
		}
	}))
	t.Cleanup(s.Close)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "X-Team=risk, Authorization=Basic%20a2V5, ")
	return s
}

func valueOf(value *common.AnyValue) string {
	switch value := value.Value.(type) {
	case *common.AnyValue_StringValue:
		return value.StringValue
	case *common.AnyValue_IntValue:
		return fmt.Sprint(value.IntValue)
	case *common.AnyValue_DoubleValue:
		return fmt.Sprint(value.DoubleValue)
	case *common.AnyValue_ArrayValue:
		var all []string
		for _, one := range value.ArrayValue.Values {
			all = append(all, valueOf(one))
		}
		return strings.Join(all, " ")
	}
	return "?"
}

// sent returns the spans of events after the end of their table.
func sent(t *testing.T, content bool, add func(*table.Table, *clock)) []span {
	t.Helper()
	s := newBackend(t)
	to, clock := open(t, func(o *table.Options) { o.OTLP, o.OTLPContent = s.URL, content })
	add(to, clock)
	if err := to.Close(); err != nil {
		t.Fatal(err)
	}
	return s.came
}

const (
	question = `{"model":"small","messages":[{"role":"system","content":"Be kind."},{"role":"user","content":"Who?"}]}`
	answer   = `{"choices":[{"message":{"role":"assistant","content":"Me."},"finish_reason":"stop"}]}`
	recorded = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
)

// chat are the events of an exchange with a language model.
func chat(n int, parent string) (request, response *cloudevents.Event) {
	request = event("request", n, noon, question, "genairequestmodel", "small", "traceparent", parent, "userid", "u-1", "sessionid", "s-1")
	response = event("response", n, noon.Add(100*time.Millisecond), answer, "genairesponsemodel", "small-2", "traceparent", parent, "userid", "u-1",
		"sessionid", "s-1", "genaiinputtokens", "12", "genaioutputtokens", "3", "genaifinishreasons", "stop", "genaifirstchunkms", "40")
	request.SetSubject("/v1/chat/completions")
	response.SetSubject("/v1/chat/completions")
	return request, response
}

// TestAnExchangeIsASpanOfTheClientsTrace, once, and without what was said.
func TestAnExchangeIsASpanOfTheClientsTrace(t *testing.T) {
	got := sent(t, false, func(to *table.Table, _ *clock) {
		request, response := chat(1, recorded)
		add(t, to, request, response, response, request)
	})
	if len(got) != 1 {
		t.Fatalf("%d spans", len(got))
	}
	s := got[0]
	about := fmt.Sprintf("%x %x %s %s %s %s", s.TraceId, s.ParentSpanId, s.Name, s.Kind, s.Status.GetCode(), time.Duration(s.EndTimeUnixNano-s.StartTimeUnixNano))
	if want := "4bf92f3577b34da6a3ce929d0e0e4736 00f067aa0ba902b7 chat small SPAN_KIND_SERVER STATUS_CODE_UNSET 100ms"; about != want {
		t.Errorf("got  %s\nwant %s", about, want)
	}
	if !time.Unix(0, int64(s.StartTimeUnixNano)).Equal(noon) {
		t.Errorf("started at %d", s.StartTimeUnixNano)
	}
	for name, want := range map[string]string{
		"service.name": "fraud", "k8s.namespace.name": "models", "url.path": "/v1/chat/completions", "http.response.status_code": "200",
		"gen_ai.operation.name": "chat", "gen_ai.request.model": "small", "gen_ai.response.model": "small-2",
		"gen_ai.usage.input_tokens": "12", "gen_ai.usage.output_tokens": "3", "gen_ai.response.finish_reasons": "stop",
		"gen_ai.response.time_to_first_chunk": "0.04", "user.id": "u-1", "session.id": "s-1", "sidenote.team": "risk",
		"sidenote.correlationid": "00000000-0000-4000-8000-000000000001", "error.type": "",
	} {
		if s.attributes[name] != want {
			t.Errorf("%s is %q, want %q", name, s.attributes[name], want)
		}
	}
	if all := s.String(); strings.Contains(all, "Who?") || strings.Contains(all, "Me.") {
		t.Errorf("the content is in %s", all)
	}
}

// TestWhichExchangesAreSpans: not those of a trace that the client doesn't record.
func TestWhichExchangesAreSpans(t *testing.T) {
	for parent, want := range map[string]int{recorded: 1, strings.TrimSuffix(recorded, "1") + "0": 0, "": 1, "00-x-y-01": 1} {
		got := sent(t, false, func(to *table.Table, _ *clock) {
			request, response := chat(1, parent)
			add(t, to, request, response)
		})
		if len(got) != want || want == 1 && (len(got[0].TraceId) != 16 || (len(got[0].ParentSpanId) == 8) != (parent == recorded)) {
			t.Errorf("traceparent %q: %v", parent, got)
		}
	}
}

// TestARequestWithoutAnAnswerIsASpanInTheEnd, when the table has waited for the answer.
func TestARequestWithoutAnAnswerIsASpanInTheEnd(t *testing.T) {
	got := sent(t, false, func(to *table.Table, clock *clock) {
		add(t, to, event("request", 1, noon, "{}"))
		clock.Time = noon.Add(2 * time.Hour)
		for range 2 {
			if err := to.Write(t.Context(), false); err != nil {
				t.Fatal(err)
			}
		}
	})
	if len(got) != 1 || got[0].Name != "/v1/models/fraud:predict" || got[0].EndTimeUnixNano != got[0].StartTimeUnixNano {
		t.Errorf("%v", got)
	}
}

// TestAFailureIsAnError, of the type that the model says, or else of its status.
func TestAFailureIsAnError(t *testing.T) {
	for want, attributes := range map[string][]string{
		"503":        {"statuscode", "503"},
		"overloaded": {"statuscode", "200", "genaierrortype", "overloaded"},
		"_OTHER":     {"statuscode", "200"},
	} {
		got := sent(t, false, func(to *table.Table, _ *clock) {
			add(t, to, event("request", 1, noon, "{}"), event("failure", 1, noon, "{}", attributes...))
		})
		if len(got) != 1 || got[0].Status.GetCode() != trace.Status_STATUS_CODE_ERROR || got[0].attributes["error.type"] != want {
			t.Errorf("%s: %v", want, got)
		}
	}
}

// TestContentOnRequest is in the attributes that backends read.
func TestContentOnRequest(t *testing.T) {
	got := sent(t, true, func(to *table.Table, _ *clock) {
		request, response := chat(1, recorded)
		add(t, to, request, response, event("request", 2, noon, `{"instances":[1]}`), event("response", 2, noon, `{"predictions":[2]}`))
	})
	all := make(map[string]string)
	for _, s := range got {
		for name, value := range s.attributes {
			all[name] = value
		}
	}
	for name, want := range map[string]string{
		"gen_ai.input.messages":  `[{"parts":[{"content":"Be kind.","type":"text"}],"role":"system"},{"parts":[{"content":"Who?","type":"text"}],"role":"user"}]`,
		"gen_ai.output.messages": `[{"finish_reason":"stop","parts":[{"content":"Me.","type":"text"}],"role":"assistant"}]`,
		"input.value":            `{"instances":[1]}`,
		"output.value":           `{"predictions":[2]}`,
	} {
		if all[name] != want {
			t.Errorf("%s is %s, want %s", name, all[name], want)
		}
	}
}

// TestABackendThatHangsHoldsUpNoEvent, and what has no room is counted.
func TestABackendThatHangsHoldsUpNoEvent(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	hangs := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-hangs }))
	defer server.Close()
	to, _ := open(t, func(o *table.Options) { o.OTLP, o.NoSync = server.URL, true })
	defer to.Close()
	defer close(hangs)
	body := `"` + strings.Repeat("x", 8<<20) + `"`
	for n := range 9 {
		add(t, to, event("request", n+1, noon, "{}"), event("response", n+1, noon, body))
	}
	page := httptest.NewRecorder()
	to.Metrics(page, nil)
	if metrics := page.Body.String(); !strings.HasSuffix(metrics, "\nsidenote_table_spans_lost_total 2\n") {
		t.Error(metrics)
	}
}

// TestWhatABackendResponds decides whether its spans are sent again, and how many count as lost.
func TestWhatABackendResponds(t *testing.T) {
	rejects, err := proto.Marshal(&collector.ExportTraceServiceResponse{PartialSuccess: &collector.ExportTracePartialSuccess{RejectedSpans: 1}})
	if err != nil {
		t.Fatal(err)
	}
	for what, test := range map[string]struct {
		statuses []int
		body     string
		lost     int
	}{
		"a success in JSON":      {[]int{200}, `{"partialSuccess":{}}`, 0},
		"it is busy at first":    {[]int{503, 429, 200}, "", 0},
		"the key is wrong":       {[]int{401}, "", 1},
		"a span that it rejects": {[]int{200}, string(rejects), 1},
	} {
		var asked atomic.Int64
		backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(test.statuses[int(asked.Add(1)-1)%len(test.statuses)])
			_, _ = io.WriteString(w, test.body)
		}))
		defer backend.Close()
		to, _ := open(t, func(o *table.Options) { o.OTLP = backend.URL })
		add(t, to, event("request", 1, noon, "{}"), event("response", 1, noon, "{}"))
		if err := to.Close(); err != nil {
			t.Fatal(err)
		}
		page := httptest.NewRecorder()
		to.Metrics(page, nil)
		if want := fmt.Sprintf("\nsidenote_table_spans_lost_total %d\n", test.lost); int(asked.Load()) != len(test.statuses) || !strings.HasSuffix(page.Body.String(), want) {
			t.Errorf("%s: %d requests\n%s", what, asked.Load(), page.Body)
		}
	}
}

// TestSpansComeAgainLater to a backend that asks for a pause, or doesn't respond in time.
func TestSpansComeAgainLater(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	t.Parallel()
	asked := make(chan time.Time, 3)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch asked <- time.Now(); len(asked) {
		case 1:
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(http.StatusTooManyRequests)
		case 2:
			<-r.Context().Done()
		}
	}))
	defer backend.Close()
	to, _ := open(t, func(o *table.Options) { o.OTLP = backend.URL })
	add(t, to, event("request", 1, noon, "{}"), event("response", 1, noon, "{}"))
	agenttest.Eventually(t, "the third request", func() bool { return len(asked) == 3 })
	if first, second := <-asked, <-asked; second.Sub(first) < 2*time.Second {
		t.Errorf("the pause took %s", second.Sub(first))
	}
}

// TestSpansFollowNoRedirect: they and their keys are for one backend.
func TestSpansFollowNoRedirect(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("spans went elsewhere") }))
	defer elsewhere.Close()
	asked := false
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = true
		http.Redirect(w, r, elsewhere.URL, http.StatusPermanentRedirect)
	}))
	defer backend.Close()
	to, _ := open(t, func(o *table.Options) { o.OTLP = backend.URL })
	add(t, to, event("request", 1, noon, "{}"), event("response", 1, noon, "{}"))
	if err := to.Close(); err != nil || !asked {
		t.Errorf("%v, the backend was asked: %v", err, asked)
	}
}

// TestTheAddressOfABackend must be whole, and its secrets are elsewhere.
func TestTheAddressOfABackend(t *testing.T) {
	for _, address := range []string{"localhost:4318", "localhost", "ftp://localhost", "http://", "http://key:hidden@localhost:4318"} {
		if _, err := table.Open(table.Options{Dir: t.TempDir(), OTLP: address}); err == nil || !strings.Contains(err.Error(), "--otlp") || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", address, err)
		}
	}
	for _, fields := range []string{"Authorization: hidden", "My Key=hidden", "Key=hidden%0Amore"} {
		t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", fields)
		if _, err := table.Open(table.Options{Dir: t.TempDir(), OTLP: "http://localhost"}); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", fields, err)
		}
	}
}
