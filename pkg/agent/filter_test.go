/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// Filtered events are counted by reason, and do not use up a sequence number.
func TestFilteredEvents(t *testing.T) {
	const (
		healthPath    = "/v2/health/ready"
		sampleNothing = "sampling: {percent: 0.0001}"
	)
	failingModel := respondWith(http.StatusTeapot, contentTypeText, "no")
	bothEvents := []string{"request", "response"}

	tests := []struct {
		name     string
		settings string
		args     []string
		method   string // Defaults to POST.
		path     string // Defaults to predictPath.
		header   http.Header
		hasBody  bool         // A POST always has one.
		model    http.Handler // Defaults to agenttest.Predictor.

		wantKinds    []string
		wantFiltered map[string]uint64
	}{{
		name:      "default settings",
		wantKinds: bothEvents,
	}, {
		name:         "mode request",
		settings:     "mode: request",
		wantKinds:    []string{"request"},
		wantFiltered: map[string]uint64{"mode": 1},
	}, {
		name:         "mode response",
		settings:     "mode: response",
		wantKinds:    []string{"response"},
		wantFiltered: map[string]uint64{"mode": 1},
	}, {
		name:         "mode response includes failures",
		settings:     "mode: response",
		model:        failingModel,
		wantKinds:    []string{"failure"},
		wantFiltered: map[string]uint64{"mode": 1},
	}, {
		name:         "mode request excludes failures",
		settings:     "mode: request",
		model:        failingModel,
		wantKinds:    []string{"request"},
		wantFiltered: map[string]uint64{"mode": 1},
	}, {
		name:      "sampled failure",
		settings:  "sampling: {percent: 100}",
		model:     failingModel,
		wantKinds: []string{"request", "failure"},
	}, {
		name:         "logging off",
		settings:     "off: true",
		wantFiltered: map[string]uint64{"off": 2},
	}, {
		name:         "path not selected",
		settings:     "paths: ['/v2/*']",
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "not sampled",
		settings:     sampleNothing,
		wantFiltered: map[string]uint64{"sampling": 2},
	}, {
		name:         "LLM request not sampled",
		model:        respondWith(http.StatusOK, contentTypeJSON, `{"choices":[{}]}`),
		settings:     sampleNothing,
		path:         chatPath,
		wantFiltered: map[string]uint64{"sampling": 2},
	}, {
		name:      "failure bypasses sampling",
		settings:  sampleNothing,
		model:     failingModel,
		wantKinds: []string{"request", "failure"},
	}, {
		name:      "failure inside a stream bypasses sampling",
		settings:  sampleNothing,
		path:      chatPath,
		model:     respondWith(http.StatusOK, contentTypeSSE, readTestdata(t, "error.sse")),
		wantKinds: []string{"request", "failure"},
	}, {
		name:         "health check",
		method:       http.MethodGet,
		path:         healthPath,
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:   "health check with the h2c upgrade of Java's HTTP client",
		method: http.MethodGet,
		path:   healthPath,
		header: http.Header{
			"Connection":     {"Upgrade, HTTP2-Settings"},
			"Upgrade":        {"h2c"},
			"Http2-Settings": {"AAEAAEAA"},
		},
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "MCP notification stream",
		method:       http.MethodGet,
		path:         "/mcp",
		model:        failingModel,
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "MCP session termination",
		method:       http.MethodDelete,
		path:         "/mcp",
		model:        failingModel,
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:      "explicitly selected health check",
		settings:  "paths: ['/v2/*']",
		method:    http.MethodGet,
		path:      healthPath,
		wantKinds: bothEvents,
	}, {
		name:         "CORS preflight",
		settings:     "paths: ['/v1/*']",
		method:       http.MethodOptions,
		header:       http.Header{"Access-Control-Request-Method": {"POST"}},
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "probe on the probe path",
		args:         []string{"--probe-path=/v1/x"},
		method:       http.MethodGet,
		path:         "/v1/x",
		header:       http.Header{"User-Agent": {"kube-probe/1.35"}},
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "probe with a query on a selected path",
		settings:     "paths: ['*']",
		args:         []string{"--probe-path=/v1/x?deep=1"},
		method:       http.MethodGet,
		path:         "/v1/x?deep=1",
		header:       http.Header{"User-Agent": {"kube-probe/1.35"}},
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "probe on a selected health check path",
		settings:     "paths: ['*']",
		method:       http.MethodGet,
		path:         healthPath,
		header:       http.Header{"User-Agent": {"kube-probe/1.35"}},
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:      "headers of a probe without a probe path",
		method:    http.MethodGet,
		path:      "/v1/x",
		header:    http.Header{"User-Agent": {"kube-probe/1.35"}, "K-Network-Probe": {"probe"}},
		wantKinds: bothEvents,
	}, {
		name:      "headers of a probe on another path",
		args:      []string{"--probe-path=/v1/x"},
		method:    http.MethodGet,
		path:      "/v1/x/y",
		header:    http.Header{"User-Agent": {"kube-probe/1.35"}},
		wantKinds: bothEvents,
	}, {
		name:      "forwarded GET with the user agent of a probe",
		args:      []string{"--probe-path=/v1/x"},
		method:    http.MethodGet,
		path:      "/v1/x",
		header:    http.Header{"User-Agent": {"kube-probe/1.35"}, "X-Forwarded-For": {"192.0.2.1"}},
		wantKinds: bothEvents,
	}, {
		name:      "GET with a query and the header of a probe",
		args:      []string{"--probe-path=/generate"},
		method:    http.MethodGet,
		path:      "/generate?prompt=hi",
		header:    http.Header{"K-Kubelet-Probe": {"1"}},
		wantKinds: bothEvents,
	}, {
		name:      "gRPC content type on a path that leaves the health service",
		path:      "/grpc.health.v1.Health/../generate",
		header:    http.Header{"Content-Type": {"application/grpc"}},
		wantKinds: bothEvents,
	}, {
		name:      "GET that leaves a health check path",
		method:    http.MethodGet,
		path:      "/health/../generate",
		wantKinds: bothEvents,
	}, {
		name:      "OPTIONS with a body",
		method:    http.MethodOptions,
		hasBody:   true,
		wantKinds: bothEvents,
	}, {
		name:         "management call",
		path:         "/api/copy",
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "static file",
		method:       http.MethodGet,
		path:         "/assets/js/app.js",
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "discovery request",
		method:       http.MethodGet,
		path:         "/api/tags",
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "management call over gRPC",
		path:         "/inference.GRPCInferenceService/RepositoryModelLoad",
		header:       http.Header{"Content-Type": {"application/grpc"}},
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:         "discovery over gRPC",
		path:         "/inference.GRPCInferenceService/ModelConfig",
		header:       http.Header{"Content-Type": {"application/grpc"}},
		wantFiltered: map[string]uint64{"path": 2},
	}, {
		name:      "explicitly selected management call",
		settings:  "paths: ['/api/*']",
		path:      "/api/copy",
		wantKinds: bothEvents,
	}, {
		name:      "listed path with another method",
		path:      "/api/tags",
		wantKinds: bothEvents,
	}, {
		name:      "path that only ends like a listed one",
		path:      "/v1/api/copy",
		wantKinds: bothEvents,
	}, {
		name:      "parameter that ends like the path of MCP",
		method:    http.MethodGet,
		path:      "/generate/hello%2Fmcp",
		wantKinds: bothEvents,
	}, {
		name:      "parameter that looks like a management call",
		path:      "/slots%2fhello",
		wantKinds: bothEvents,
	}, {
		name:      "GET with the headers of MCP",
		method:    http.MethodGet,
		path:      "/v1/x",
		header:    http.Header{"Mcp-Session-Id": {"1"}, "Mcp-Method": {"tools/list"}},
		wantKinds: bothEvents,
	}, {
		name:      "POST with the user agent of a probe",
		header:    http.Header{"User-Agent": {"kube-probe/1.35"}},
		wantKinds: bothEvents,
	}, {
		name:      "CloudEvent at the first hop",
		header:    http.Header{"Ce-Id": {"1"}},
		wantKinds: bothEvents,
	}, {
		name:      "CloudEvent at the second hop",
		header:    http.Header{"Ce-Id": {"1"}, "Ce-Agenthops": {"1"}},
		wantKinds: bothEvents,
	}, {
		name:      "forged event loop",
		header:    http.Header{"Ce-Id": {"1"}, "Ce-Agenthops": {"9"}, "Ce-Agentchain": {"AAAAAAAAAA,AAAAAAAAAA"}},
		wantKinds: bothEvents,
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			model := test.model
			if model == nil {
				model = agenttest.Predictor()
			}
			h := newHarness(t,
				agenttest.WithModel(model),
				agenttest.WithSettings(test.settings),
				agenttest.WithArgs(test.args...))

			method := cmp.Or(test.method, http.MethodPost)
			var body io.Reader
			if method == http.MethodPost || test.hasBody {
				body = strings.NewReader("{}")
			}
			h.Do(method, cmp.Or(test.path, predictPath), test.header, body)

			stats := h.WaitIdle().Events
			if got := eventKinds(h.Sink); !slices.Equal(got, test.wantKinds) {
				t.Errorf("got events %q, want %q", got, test.wantKinds)
			}
			for _, e := range h.Sink.Events() {
				if got, want := e.Attribute("unpaired") == "true", len(test.wantKinds) == 1; got != want {
					t.Errorf("%s event: got unpaired %t, want %t", e.Kind(), got, want)
				}
			}
			if !maps.Equal(stats.Filtered, test.wantFiltered) {
				t.Errorf("got filtered counts %v, want %v", stats.Filtered, test.wantFiltered)
			}
			if want := uint64(len(test.wantKinds)); stats.Numbered != want {
				t.Errorf("got last sequence number %d, want %d", stats.Numbered, want)
			}
		})
	}
}

// A chunked GET on a health check path is filtered only if its body turns out to be empty.
func TestChunkedHealthCheck(t *testing.T) {
	const (
		headers = "GET /v2/health/ready HTTP/1.1\r\n" +
			"Host: h\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
		emptyBody    = "0\r\n\r\n"
		nonEmptyBody = "1\r\nx\r\n0\r\n\r\n"
	)
	h := newHarness(t)

	sendRaw(t, h, headers+emptyBody)
	sendRaw(t, h, headers+nonEmptyBody)

	if stats := h.WaitIdle().Events; stats.Filtered["path"] != 2 || stats.Numbered != 2 {
		t.Errorf("got stats %+v, want 2 events filtered by path and 2 numbered", stats)
	}
}

// The sum of the sampledrate attributes estimates the total number of exchanges.
func TestSampledRateEstimatesTotal(t *testing.T) {
	const (
		exchanges = 2000
		tolerance = 6 * 70 // Six standard deviations.
	)
	h := newHarness(t, agenttest.WithSettings("sampling: {percent: 30}"))
	client := agenttest.HTTP1Client(t) // h.Post would keep a connection open for each request.
	for range exchanges {
		response, err := client.Post(h.URL+predictPath, "application/json", strings.NewReader(`{}`))
		if err != nil {
			t.Fatal(err)
		}
		agenttest.ReadAll(t, response)
		response.Body.Close()
	}
	h.WaitIdle()

	estimateByKind := make(map[string]int)
	for _, e := range h.Sink.Events() {
		rate, _ := strconv.Atoi(e.Attribute("sampledrate"))
		if rate != 3 && rate != 4 {
			t.Fatalf("got sampledrate %q, want 3 or 4", e.Attribute("sampledrate"))
		}
		estimateByKind[e.Kind()] += rate
	}

	estimate := estimateByKind["request"]
	if estimate < exchanges-tolerance || estimate > exchanges+tolerance {
		t.Errorf("got an estimate of %d exchanges, want %d ± %d", estimate, exchanges, tolerance)
	}
	if got := estimateByKind["response"]; got != estimate {
		t.Errorf("got an estimate of %d from the responses, want %d as from the requests", got, estimate)
	}
}

// A Trigger that routes every event back to the model must not cause an endless loop.
func TestEventLoopTerminates(t *testing.T) {
	// A non-ASCII attribute forces structured mode.
	teamByMode := map[string]string{"binary mode": "x", "structured mode": "東京"}
	for mode, team := range teamByMode {
		t.Run(mode, func(t *testing.T) {
			var modelCalls atomic.Int64
			model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				modelCalls.Add(1)
				agenttest.Predictor().ServeHTTP(w, r)
			})

			var subscriberURL atomic.Value
			broker := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				isReport := strings.HasSuffix(r.Header.Get("Ce-Type"), "report") // Sent while the agent shuts down.
				isRunaway := modelCalls.Load() > 50
				if isReport || isRunaway {
					return
				}

				request, err := http.NewRequest(http.MethodPost, subscriberURL.Load().(string), bytes.NewReader(body))
				if err != nil {
					t.Error(err)
					return
				}
				request.Header = r.Header.Clone()
				response, err := agenttest.HTTP1Client(t).Do(request)
				if err != nil {
					t.Error(err)
					return
				}
				response.Body.Close()
				w.WriteHeader(http.StatusAccepted)
			}))

			h := newHarness(t,
				agenttest.WithModel(model),
				agenttest.WithArgs("--sink="+broker.URL, "--metadata=team="+team),
			)
			subscriberURL.Store(h.URL + predictPath)
			h.Post(predictPath, "{}")

			// Each call produces two events, and each event causes another call. That makes 1+2+4+8 calls. The events
			// of the last 8 are filtered.
			stats := h.WaitIdle().Events
			if got := modelCalls.Load(); got != 15 {
				t.Errorf("got %d calls to the model server, want 15", got)
			}
			if stats.Sent != 14 || stats.Filtered["loop"] != 16 {
				t.Errorf("got stats %+v, want 14 sent events and 16 filtered as a loop", stats)
			}
		})
	}
}

func TestRequestsThatAreNotInference(t *testing.T) {
	tests := []struct {
		method, path, body string
		isLogged           bool
	}{
		{method: "GET", path: "/metrics"},
		{method: "GET", path: "/metrics/"},
		{method: "GET", path: "/v1/metrics"},
		{method: "GET", path: "/v1/metrics/"},
		{method: "GET", path: "/v1/metrics", body: "{}", isLogged: true},
		{method: "POST", path: "/metrics/", body: "{}", isLogged: true},
		{method: "GET", path: "/metrics/customer-7", isLogged: true},
		{method: "GET", path: "/"},
		{method: "GET", path: "/ping/"},
		{method: "GET", path: "/v2/"},
		{method: "GET", path: "/v1/models/"},
		{method: "GET", path: "/predict/", isLogged: true},
		{method: "GET", path: "/monitoring/prometheus/metrics"},
		{method: "GET", path: "/prometheus?format=text"},
		{method: "GET", path: "/actuator/prometheus"},
		{method: "GET", path: "/actuator/health/liveness"},
		{method: "GET", path: "/actuator/healthcare", isLogged: true},
		{method: "GET", path: "/summaries/prometheus", isLogged: true},

		// A query makes a prediction of some GETs.
		{method: "GET", path: "/?text=hello", isLogged: true},
		{method: "GET", path: "/v2/recommend"},
		{method: "GET", path: "/v2/recommend?user=7", isLogged: true},
		{method: "GET", path: "/v2/models-of-cars?year=1999", isLogged: true},
		{method: "GET", path: "/health-risk"},
		{method: "GET", path: "/health-risk/?age=50", isLogged: true},
		{method: "GET", path: "/health/../predict?text=hello", isLogged: true},
		{method: "GET", path: "/?ready=1"}, // The readiness probe.
		{method: "GET", path: "/healthz/ready?verbose"},
		{method: "GET", path: "/health_generate?timeout=5"},
		{method: "GET", path: "/v1/models?limit=5"},
		{method: "GET", path: "/v2/health/ready?strict=1"},
		{method: "GET", path: "/v2/models/m/stats?window=1"},
		{method: "GET", path: "/v2/model/info?page=1"},

		// Xinference 4.1 serves its logins and API keys on the inference port.
		{method: "POST", path: "/token", body: "{}"},
		{method: "POST", path: "/token/", body: "{}"}, // FastAPI redirects it, so the login works.
		{method: "POST", path: "/v1/auth/refresh", body: "{}"},
		{method: "POST", path: "/v1/admin/keys", body: "{}"},
		{method: "GET", path: "/v1/admin/keys/1/reveal"},
		{method: "PUT", path: "/v1/admin/users/1/password", body: "{}"},
		{method: "DELETE", path: "/v1/admin/keys/1"},
		{method: "GET", path: "/api/oidc/callback?code=1"},
		{method: "POST", path: "/token-classification", body: "{}", isLogged: true},
		{method: "POST", path: "/v1/authorship", body: "{}", isLogged: true},

		// The polls of vLLM 0.33.
		{method: "GET", path: "/is_paused"},
		{method: "GET", path: "/kv_event_sources"},
		{method: "POST", path: "/is_scaling_elastic_ep"},
	}
	h := newHarness(t, agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, "{}")),
		agenttest.WithArgs("--probe-path=/?ready=1"))
	for _, test := range tests {
		before := h.Status().Events.Filtered["path"]
		h.Do(test.method, test.path, nil, strings.NewReader(test.body))
		h.WaitIdle()

		if isLogged := h.Status().Events.Filtered["path"] == before; isLogged != test.isLogged {
			t.Errorf("%s %s with the body %q: got logged %t, want %t",
				test.method, test.path, test.body, isLogged, test.isLogged)
		}
	}
}
