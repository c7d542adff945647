/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// kinds are those of the events that arrived, in the order of their numbers.
func kinds(r *agenttest.Harness) string {
	events := r.Sink.Events()
	slices.SortFunc(events, func(a, b agenttest.Event) int {
		return strings.Compare(a.Attribute("agentsequence"), b.Attribute("agentsequence"))
	})
	var kinds []string
	for _, e := range events {
		kinds = append(kinds, e.Kind())
	}
	return strings.Join(kinds, " ")
}

// TestWhatSettingsLeaveOut is counted, and leaves no gap in the numbers.
func TestWhatSettingsLeaveOut(t *testing.T) {
	fails := responds(http.StatusTeapot, "text/plain", "", "no")
	for _, test := range []struct {
		name, settings string
		method, path   string
		header         http.Header
		model          http.HandlerFunc
		kinds          string
		filtered       map[string]uint64
	}{
		{name: "nothing", kinds: "request response"},
		{name: "the response", settings: "mode: request", kinds: "request", filtered: map[string]uint64{"mode": 1}},
		{name: "the request", settings: "mode: response", kinds: "response", filtered: map[string]uint64{"mode": 1}},
		{name: "the request of a failure", settings: "mode: response", model: fails, kinds: "failure", filtered: map[string]uint64{"mode": 1}},
		{name: "a failure", settings: "mode: request", model: fails, kinds: "request", filtered: map[string]uint64{"mode": 1}},
		{name: "everything", settings: "off: true", filtered: map[string]uint64{"off": 2}},
		{name: "other paths", settings: "paths: ['/v2/*']", filtered: map[string]uint64{"path": 2}},
		{name: "all but a sample", settings: "sampling: {percent: 0.0001}", filtered: map[string]uint64{"sampling": 2}},
		{name: "all but a sample of a language model", settings: "sampling: {percent: 0.0001}", path: "/v1/chat/completions", filtered: map[string]uint64{"sampling": 2}},
		{name: "all but a sample, and it fails", settings: "sampling: {percent: 0.0001}", model: fails, kinds: "failure", filtered: map[string]uint64{"sampling": 1}},
		{name: "all but a sample, and it fails in a stream", settings: "sampling: {percent: 0.0001}", path: "/v1/chat/completions",
			model: responds(200, "text/event-stream", "", stream(t, "error.sse")), kinds: "failure", filtered: map[string]uint64{"sampling": 1}},
		{name: "a health check", method: http.MethodGet, path: "/v2/health/ready", filtered: map[string]uint64{"path": 2}},
		{name: "a health check of Java's client", method: http.MethodGet, path: "/v2/health/ready", filtered: map[string]uint64{"path": 2},
			header: http.Header{"Connection": {"Upgrade, HTTP2-Settings"}, "Upgrade": {"h2c"}, "Http2-Settings": {"AAEAAEAA"}}},
		{name: "a client of tools that waits for notices", method: http.MethodGet, path: "/mcp", model: fails, filtered: map[string]uint64{"path": 2}},
		{name: "a client of tools that ends", method: http.MethodDelete, path: "/mcp", model: fails, filtered: map[string]uint64{"path": 2}},
		{name: "a health check that is chosen", settings: "paths: ['/v2/*']", method: http.MethodGet, path: "/v2/health/ready", kinds: "request response"},
		{name: "a browser's question before a prediction", settings: "paths: ['/v1/*']", method: http.MethodOptions, header: http.Header{"Access-Control-Request-Method": {"POST"}}, filtered: map[string]uint64{"path": 2}},
		{name: "a probe of the kubelet", method: http.MethodGet, path: "/v1/x", header: http.Header{"User-Agent": {"kube-probe/1.35"}}, filtered: map[string]uint64{"path": 2}},
		{name: "a prediction that calls itself a probe", header: http.Header{"User-Agent": {"kube-probe/1.35"}}, kinds: "request response"},
		{name: "an event", header: http.Header{"Ce-Id": {"1"}}, kinds: "request response"},
		{name: "an event that two others caused", header: http.Header{"Ce-Id": {"1"}, "Ce-Agenthops": {"1"}}, kinds: "request response"},
		{name: "an event that three others caused", header: http.Header{"Ce-Id": {"1"}, "Ce-Agenthops": {"2"}}, filtered: map[string]uint64{"loop": 2}},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.model == nil {
				test.model = agenttest.Predictor().ServeHTTP
			}
			if test.method == "" {
				test.method = http.MethodPost
			}
			if test.path == "" {
				test.path = "/v1/models/m:predict"
			}
			r := newRig(t, agenttest.WithModel(test.model), agenttest.WithSettings(test.settings))
			var body io.Reader
			if test.method == http.MethodPost {
				body = strings.NewReader("{}")
			}
			r.Do(test.method, test.path, test.header, body)
			counts := r.WaitIdle().Events
			if got := kinds(r); got != test.kinds || !maps.Equal(counts.Filtered, test.filtered) || counts.Numbered != uint64(len(strings.Fields(test.kinds))) {
				t.Errorf("got %q; counted %+v", got, counts)
			}
		})
	}
}

// TestAChunkedHealthCheckIsNone: only its end tells that it has no body.
func TestAChunkedHealthCheckIsNone(t *testing.T) {
	r := newRig(t)
	for _, body := range []string{"0\r\n\r\n", "1\r\nx\r\n0\r\n\r\n"} {
		connection := r.Dial()
		fmt.Fprintf(connection, "GET /v2/health/ready HTTP/1.1\r\nHost: h\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n%s", body)
		_, _ = io.ReadAll(connection)
		connection.Close()
	}
	if counts := r.WaitIdle().Events; counts.Filtered["path"] != 2 || counts.Numbered != 2 {
		t.Errorf("counted %+v", counts)
	}
}

// TestRatesEstimateTheTotal: the sum of sampledrate is the number of exchanges, on average.
func TestRatesEstimateTheTotal(t *testing.T) {
	const count = 2000
	r := newRig(t, agenttest.WithSettings("sampling: {percent: 30}"))
	for range count {
		r.Post("/v1/models/m:predict", `{}`)
	}
	r.WaitIdle()
	total := map[string]int{}
	for _, e := range r.Sink.Events() {
		rate := 0
		_, _ = fmt.Sscan(e.Attribute("sampledrate"), &rate)
		if rate != 3 && rate != 4 {
			t.Fatalf("the rate %d is not beside 3.33", rate)
		}
		total[e.Kind()] += rate
	}
	// Six standard deviations of 70.
	if total["request"] != total["response"] || total["request"] < count-420 || total["request"] > count+420 {
		t.Errorf("%v exchanges of %d", total, count)
	}
}

// TestPayloadNone sends everything but the bodies.
func TestPayloadNone(t *testing.T) {
	for _, payload := range []string{"None", "OnlyOnSundays"} {
		chat := stream(t, "chat.sse")
		r := newRig(t, agenttest.WithModel(responds(200, "text/event-stream", "", chat)), agenttest.WithSettings("payload: "+payload), agenttest.WithArgs("--metadata=team=x"))
		r.Post("/v1/chat/completions", `{"model":"m-1"}`)
		r.Post("/v1/models/m:predict", `{"instances":[]}`)
		r.WaitIdle()
		for _, e := range r.Sink.Events() {
			tokens := e.Attribute("genaiinputtokens") == "40" && e.Attribute("genairesponsemodel") == "m-1" || e.Attribute("genairequestmodel") == "m-1"
			if len(e.Data()) > 0 || e.Attribute("omitted") != "policy" || e.Attribute("team") != "x" || tokens != strings.HasSuffix(e.Subject(), "completions") {
				t.Errorf("%s: unexpected event: %v", payload, e)
			}
		}
	}
}

// TestAttributesOfHeaders never have a secret or what no attribute can have.
func TestAttributesOfHeaders(t *testing.T) {
	r := newRig(t, agenttest.WithSettings("headers: {tenant: X-Tenant, caller: X-Caller, host: Host}"), agenttest.WithArgs("--metadata=caller=owner"))
	for _, test := range []struct {
		value  []string
		tenant string
	}{
		{[]string{"acme"}, "acme"},
		{[]string{"a", "東京"}, "a, 東京"},
		{[]string{""}, ""},
		{[]string{strings.Repeat("x", 2000)}, ""},
		{[]string{"\xff"}, ""},
		{[]string{"Bearer eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxMjM0In0.c2lnbmF0dXJlLW9mLWl0"}, ""},
	} {
		before := len(r.Sink.Events())
		r.Do(http.MethodPost, "/", http.Header{"X-Tenant": test.value, "X-Caller": {"client"}}, strings.NewReader("{}"))
		for _, e := range r.Sink.WaitForEvents(before + 2)[before:] {
			if e.Attribute("tenant") != test.tenant || e.Attribute("caller") != "owner" || e.Attribute("host") != r.Address() {
				t.Errorf("%q gives %v", test.value, e)
			}
		}
	}
}

// TestALoopEnds: a Trigger that sends every event back to the model.
func TestALoopEnds(t *testing.T) {
	for _, team := range []string{"x", "東京"} { // in binary and in structured mode
		var calls atomic.Int64
		var address atomic.Value
		broker := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if strings.HasSuffix(r.Header.Get("Ce-Type"), "report") || calls.Load() > 50 {
				return // The agent ends, or never would.
			}
			delivered, err := http.NewRequest(http.MethodPost, address.Load().(string), bytes.NewReader(body))
			if err != nil {
				t.Error(err)
				return
			}
			delivered.Header = r.Header.Clone()
			response, err := agenttest.HTTP1Client(t).Do(delivered)
			if err != nil {
				t.Error(err)
				return
			}
			response.Body.Close()
			w.WriteHeader(http.StatusAccepted)
		}))
		r := newRig(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			calls.Add(1)
			agenttest.Predictor().ServeHTTP(w, r)
		})), agenttest.WithArgs("--sink="+broker.URL, "--metadata=team="+team))
		address.Store(r.URL + "/v1/models/m:predict")
		r.Post("/v1/models/m:predict", "{}")
		// Each call gives two events, and each of those a call: 1, 2, 4 and 8 calls.
		if counts := r.WaitIdle().Events; calls.Load() != 15 || counts.Filtered["loop"] != 16 || counts.Sent != 14 {
			t.Errorf("%s: %d calls; counted %+v", team, calls.Load(), counts)
		}
	}
}

// source serves a document to agents. Without one it has none.
type source struct {
	*agenttest.Server
	document atomic.Pointer[string]
	answered atomic.Int64
	// latency is the time that each answer takes.
	latency time.Duration
}

func newSource(t *testing.T) *source {
	s := new(source)
	s.Server = agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer s.answered.Add(1)
		time.Sleep(s.latency)
		document := s.document.Load()
		if document == nil || r.URL.Path != "/"+place {
			http.NotFound(w, r)
			return
		}
		// One tag for two documents would hide the second one.
		w.Header().Set("ETag", strconv.Quote(*document))
		if r.Header.Get("If-None-Match") == strconv.Quote(*document) {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		_, _ = io.WriteString(w, *document)
	}))
	return s
}

func (s *source) serve(document string) { s.document.Store(&document) }

// argument has an agent ask it.
func (s *source) argument() string { return "--settings-url=" + s.URL + "/" + place }

// TestTheDocumentReachesARunningAgent, and the last valid one holds. agentconfig.Follower has the other cases.
func TestTheDocumentReachesARunningAgent(t *testing.T) {
	source := newSource(t)
	r := newRig(t, agenttest.WithArgs(source.argument(), "--metadata=version=1"))
	// next sends predictions until one gives an event with this version, and with a body or without one.
	next := func(what, version string, bodiless bool) {
		t.Helper()
		agenttest.Eventually(t, what, func() bool {
			before := len(r.Sink.Events())
			r.Post("/", `{"instances":[]}`)
			r.WaitIdle()
			events := r.Sink.Events()[before:]
			return len(events) > 0 && events[0].Attribute("version") == version && (len(events[0].Data()) == 0) == bodiless
		})
	}
	next("without a document the arguments hold", "1", false)
	source.serve("metadata: {version: '1-beta'}\npayload: None")
	next("the document holds", "1-beta", true)
	source.serve("mode: [")
	agenttest.Eventually(t, "an invalid document is counted", func() bool { return r.Status().SettingsErrors == 1 })
	next("the last valid one holds", "1-beta", true)
	source.document.Store(nil)
	before := source.answered.Load()
	agenttest.Eventually(t, "the agent asks again", func() bool { return source.answered.Load() > before+2 })
	next("without a document the last one holds", "1-beta", true)
	source.Close()
	next("without an answer the last one holds", "1-beta", true)
	if r.Status().SettingsErrors != 1 || strings.Contains(r.Logs.String(), "1-beta") {
		t.Errorf("the log has a value, or an absent answer is an error: %s", r.Logs)
	}
}

// TestAMountedConfigMapReachesARunningAgent, as the kubelet writes it. It says nothing of the model.
func TestAMountedConfigMapReachesARunningAgent(t *testing.T) {
	mount := t.TempDir()
	r := newRig(t, agenttest.WithArgs("--settings-url=file://"+mount+"/settings", "--metadata=team=risk"))
	for i, test := range []struct{ document, omitted, subject string }{
		{"", "", "/v1/models/m:predict"}, // It may be created later.
		{"payload: None", "policy", "/v1/models/m:predict"},
		{"paths: ['/v2/*']", "", "/v2/models/m/infer"},
		{"", "", "/v1/models/m:predict"},
	} {
		if i > 0 {
			version := filepath.Join(mount, strconv.Itoa(i))
			if err := errors.Join(os.Mkdir(version, 0o700), os.WriteFile(version+"/settings", []byte(test.document), 0o600),
				os.Symlink(version, mount+"/..next"), os.Rename(mount+"/..next", mount+"/..data")); err != nil {
				t.Fatal(err)
			}
			_ = os.Symlink("..data/settings", mount+"/settings") // It is there from the second one on.
		}
		agenttest.Eventually(t, test.document, func() bool {
			before := len(r.Sink.Events())
			r.Post("/v1/models/m:predict", "{}")
			r.Post("/v2/models/m/infer", "{}")
			r.WaitIdle()
			events := r.Sink.Events()[before:]
			return len(events) > 0 && events[0].Subject() == test.subject && events[0].Attribute("omitted") == test.omitted &&
				events[0].Attribute("team") == "risk" && events[0].Source() == agenttest.Source
		})
	}
}

// TestTheFirstPredictionFollowsTheDocument: a pod that starts from zero may be much younger than its arguments.
func TestTheFirstPredictionFollowsTheDocument(t *testing.T) {
	source := newSource(t)
	source.latency = 200 * time.Millisecond
	source.serve("payload: None")
	r := newRig(t, agenttest.WithArgs(source.argument()))
	r.Post("/", `{"instances":[]}`)
	for _, e := range r.Sink.WaitForEvents(2) {
		if len(e.Data()) > 0 {
			t.Errorf("unexpected event: %v", e)
		}
	}
}

// TestAnAgentThatIsSwitchedOffSaysSo when the last exchange is over, to the sink that it had, which also gets what still
// waits for it: without the last report, its silence looks like a loss.
func TestAnAgentThatIsSwitchedOffSaysSo(t *testing.T) {
	source, moved, goesOn := newSource(t), agenttest.NewSink(t, agenttest.StartUnavailable), make(chan struct{})
	source.serve("sink: {url: " + moved.URL + "}")
	r := newRig(t, agenttest.WithArgs(source.argument()), agenttest.WithModel(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-goesOn })))
	var exchange sync.WaitGroup
	exchange.Go(func() { r.Post("/", `{}`) })
	agenttest.Eventually(t, "the exchange is under way", func() bool { return r.Status().Events.Numbered == 1 })
	source.serve("off: true")
	agenttest.Eventually(t, "the agent is off", func() bool { return strings.Contains(r.Logs.String(), `"off":true`) })
	close(goesOn)
	exchange.Wait()
	moved.Recover()
	moved.WaitForEvents(3)
	r.WaitIdle()
	if events := r.Sink.Events(); len(events) > 0 {
		t.Fatalf("a former sink got %v", events)
	}
	if last := moved.WaitForKind("report"); last.Attribute("agentsequence") != "000000000003" || !strings.Contains(string(last.Data()), `"final":true`) {
		t.Errorf("the sink got %v", moved.Events())
	}
}

// TestACopiedAgentSendsNothing: its settings are those of another team's Knative Service.
func TestACopiedAgentSendsNothing(t *testing.T) {
	source := newSource(t)
	source.serve("mode: all")
	for _, of := range []string{"team-b/" + agenttest.Source, "team-b/", "models/another", agenttest.Source, ""} {
		r := newRig(t, agenttest.WithArgs("--settings-url="+source.URL+"/"+of))
		if status, _ := r.Post("/", `{}`); status != http.StatusOK {
			t.Errorf("%s: the client got %d", of, status)
		}
		if status := r.WaitIdle(); status.Events.Filtered["off"] != 2 || status.Events.Numbered != 0 || status.SettingsErrors != 1 {
			t.Errorf("%s: counted %+v", of, status)
		}
	}
}

// TestAnAgentTakesAGeneratedNameFromItsPod: admission comes before Kubernetes generates a name.
func TestAnAgentTakesAGeneratedNameFromItsPod(t *testing.T) {
	source := newSource(t)
	for _, document := range []string{"", "metadata: {team: risk}"} {
		if document != "" {
			source.serve(document)
		}
		r := newRig(t, agenttest.WithArgs(strings.TrimSuffix(source.argument(), agenttest.Source), "--settings={}"))
		agenttest.Eventually(t, "an event follows the document: "+document, func() bool {
			r.Post("/", `{}`)
			r.WaitIdle()
			events := r.Sink.Events()
			return len(events) > 0 && (events[len(events)-1].Attribute("team") == "risk") == (document != "")
		})
		if e := r.Sink.Events()[0]; e.Source() != agenttest.Source || e.Attribute("inferenceservicename") != agenttest.Source {
			t.Errorf("with the document %q: %v", document, e)
		}
	}
}

// TestWithoutValidArgumentsNoBodyIsSent, and the model serves.
func TestWithoutValidArgumentsNoBodyIsSent(t *testing.T) {
	source := newSource(t)
	source.serve("mode: both")
	for _, line := range [][]string{{"--settings=mode: both"}, {"--settings=mode: both", source.argument()}} {
		r := newRig(t, agenttest.WithArgs(append(line, "--port=none")...))
		if status, _ := r.Post("/", `{}`); status != http.StatusOK {
			t.Errorf("the client got %d", status)
		}
		for _, e := range r.Sink.WaitForEvents(2) {
			if len(e.Data()) > 0 || e.Attribute("omitted") != "policy" {
				t.Errorf("unexpected event: %v", e)
			}
		}
		if errors := r.Status().SettingsErrors; errors != uint64(len(line))+1 {
			t.Errorf("%d errors are counted", errors)
		}
	}
}

func TestWebSockets(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			http.Error(w, "no upgrade", http.StatusUpgradeRequired)
			return
		}
		agenttest.EchoTunnel(w, r)
	})
	r := newRig(t, agenttest.WithModel(model))
	for _, test := range []struct {
		upgrade string
		status  int
		want    []string
	}{
		{"websocket", http.StatusSwitchingProtocols, []string{"request", "response statuscode=101 omitted=upgrade"}},
		// Predictions would pass unseen.
		{"h2c", http.StatusUpgradeRequired, []string{"request", "failure statuscode=426 text/plain; charset=utf-8 no upgrade\n"}},
	} {
		before := len(r.Sink.Events())
		connection := r.Dial()
		fmt.Fprintf(connection, "GET /ws HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", test.upgrade)
		reader := bufio.NewReader(connection)
		response, err := http.ReadResponse(reader, nil)
		if err != nil || response.StatusCode != test.status {
			t.Fatalf("upgrade to %s: %v, %v", test.upgrade, response, err)
		}
		if test.status == http.StatusSwitchingProtocols {
			fmt.Fprint(connection, "hello\n")
			if line, err := reader.ReadString('\n'); line != "echo hello\n" || err != nil {
				t.Errorf("through the WebSocket: %q, %v", line, err)
			}
			// The model has the client's end, and may still say something.
			if err := connection.CloseWrite(); err != nil {
				t.Error(err)
			}
			if rest, err := io.ReadAll(reader); len(rest) > 0 || err != nil {
				t.Errorf("at the end: %q, %v", rest, err)
			}
		}
		connection.Close()
		events := r.Sink.WaitForEvents(before + 2)[before:]
		if got := []string{describe(events[0]), describe(events[1])}; !slices.Equal(got, test.want) {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
