/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// rawSink accepts every event and records header names exactly as they were sent. net/http would canonicalize the
// names. Their case matters to the Java version of TrustyAI, because its framework (Quarkus) does not canonicalize
// them.
type rawSink struct {
	url string

	mu       sync.Mutex
	received []rawRequest
}

type rawRequest struct {
	path   string
	header map[string]string
	body   string
}

func newRawSink(t *testing.T) *rawSink {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	sink := &rawSink{url: "http://" + listener.Addr().String()}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { conn.Close() })
			go sink.serveConn(conn)
		}
	}()
	return sink
}

func (s *rawSink) serveConn(conn net.Conn) {
	defer conn.Close()
	reader := bufio.NewReader(conn)
	for {
		request, err := readRawRequest(reader)
		if err != nil {
			return
		}
		s.mu.Lock()
		s.received = append(s.received, request)
		s.mu.Unlock()
		_, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
	}
}

func (s *rawSink) requests() []rawRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.received)
}

func readRawRequest(reader *bufio.Reader) (rawRequest, error) {
	requestLine, err := reader.ReadString('\n')
	if err != nil {
		return rawRequest{}, err
	}
	request := rawRequest{path: strings.Fields(requestLine)[1], header: make(map[string]string)}

	for {
		line, err := reader.ReadString('\n')
		if err != nil {
			return rawRequest{}, err
		}
		if line == "\r\n" {
			break
		}
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		request.header[name] = value
	}

	contentLength, _ := strconv.Atoi(request.header["Content-Length"]) // A missing header means no body.
	body := make([]byte, contentLength)
	if _, err := io.ReadFull(reader, body); err != nil {
		return rawRequest{}, err
	}
	request.body = string(body)
	return request, nil
}

func checkHeaders(t *testing.T, request rawRequest, want map[string]string) {
	t.Helper()
	for name, wantValue := range want {
		if got := request.header[name]; got != wantValue {
			t.Errorf("header %s: got %q, want %q", name, got, wantValue)
		}
	}
}

// The kserve profile must work with the known subscribers of KServe's logger:
//
//   - TrustyAI for Java (CloudEventConsumer.java) matches the exact type, joins on Ce-Id, and reads
//     Ce-Inferenceservicename.
//   - TrustyAI for Python (consumer_endpoint.py) joins on Ce-Id, and reads only bodies with a JSON content type.
//   - The Alibi Detect server (server.py) reads the body at "/", and copies the extension attributes.
//   - Seldon's request logger (log_helper.py) names an index after Ce-Namespace and Ce-Inferenceservicename, and a
//     document after Ce-Id.
func TestKServeProfile(t *testing.T) {
	const (
		irisPath     = "/v1/models/iris:predict"
		requestBody  = `{"instances": [[6.8, 2.8]]}`
		responseBody = `{"predictions": [1]}`
		team         = `ml, "é"`
		clientID     = "Y2xp+ZW50=@1"
	)
	sink := newRawSink(t)
	model := http.NewServeMux()
	model.Handle(irisPath, respondWith(http.StatusOK, contentTypeJSON, responseBody))
	model.Handle("/error", respondWith(http.StatusInternalServerError, contentTypeText, "no"))
	model.Handle("/accepted", respondWith(http.StatusAccepted, contentTypeJSON, `{"job": 1}`))
	model.Handle("/large", respondWith(http.StatusOK, contentTypeJSON, jsonString(2000)))
	h := newHarness(t,
		agenttest.WithModel(model),
		agenttest.WithSettings(
			"profile: kserve",
			"inferenceService: iris",
			"namespace: team-a",
			"component: predictor",
			"maxPayloadBytes: 1000",
			"headers: {tenant: X-Tenant}",
		),
		agenttest.WithArgs("--sink="+sink.url, "--metadata=team="+team),
	)

	header := http.Header{"Content-Type": {contentTypeJSON}, "X-Tenant": {"acme"}}
	h.Do(http.MethodPost, irisPath, header, strings.NewReader(requestBody))
	header.Set("Ce-Id", clientID)
	h.Do(http.MethodPost, irisPath, header, strings.NewReader(requestBody))
	h.WaitIdle()

	bodiesByID := make(map[string]map[string]string)
	for _, event := range sink.requests() {
		checkHeaders(t, event, map[string]string{
			"Content-Type":            contentTypeJSON,
			"Ce-Specversion":          "1.0",
			"Ce-Source":               agenttest.Source,
			"Ce-Inferenceservicename": "iris",
			"Ce-Namespace":            "team-a",
			"Ce-Component":            "predictor",
			"Ce-Metadata":             `{"X-Tenant":["acme"]}`,
		})
		if event.path != "/" {
			t.Errorf("got path %q, want /", event.path)
		}
		if event.header["Ce-Time"] == "" || event.header["Ce-Recordedtime"] == "" {
			t.Errorf("got headers %v, want Ce-Time and Ce-Recordedtime", event.header)
		}
		var annotations map[string]string
		err := json.Unmarshal([]byte(event.header["Ce-Annotations"]), &annotations)
		if err != nil || annotations["team"] != team {
			t.Errorf("got Ce-Annotations %s (error: %v), want team %q", event.header["Ce-Annotations"], err, team)
		}

		id := event.header["Ce-Id"]
		if bodiesByID[id] == nil {
			bodiesByID[id] = make(map[string]string)
		}
		bodiesByID[id][event.header["Ce-Type"]] = event.body
	}

	// Subscribers join a request and its response on the event ID.
	if len(bodiesByID) != 2 || bodiesByID[clientID] == nil {
		t.Errorf("got events by ID %v, want two IDs including %s", bodiesByID, clientID)
	}
	wantBodies := map[string]string{
		"org.kubeflow.serving.inference.request":  requestBody,
		"org.kubeflow.serving.inference.response": responseBody,
	}
	for id, bodies := range bodiesByID {
		if !maps.Equal(bodies, wantBodies) {
			t.Errorf("ID %s: got bodies %v, want %v", id, bodies, wantBodies)
		}
	}

	// Events that these subscribers cannot read are filtered. Each request below has one of its two events
	// filtered.
	for _, path := range []string{"/error", "/accepted", "/large"} {
		h.Do(http.MethodPost, path, header, strings.NewReader(requestBody))
	}
	h.Do(http.MethodPost, irisPath, http.Header{"Content-Encoding": {"compress"}}, strings.NewReader("\x1f\x9d"))
	if stats := h.WaitIdle().Events; stats.Filtered["profile"] != 4 {
		t.Errorf("got stats %+v, want 4 events filtered by the profile", stats)
	}
	if got := len(sink.requests()); got != 8 {
		t.Errorf("got %d events in total, want 8", got)
	}
}

// KServe's logger sends the body of every 200 as it is, so the agent neither merges nor judges a stream.
func TestKServeProfileStreams(t *testing.T) {
	complete := agenttest.ChatStream(3).Body()
	tests := map[string]string{
		"complete":         complete,
		"with an error":    `data: {"error":{"type":"server_error","message":"out of memory"}}` + "\n\n",
		"without its end":  strings.SplitAfter(complete, "\n\n")[0],
		"of another shape": "data: 1\n\n",
	}
	for name, stream := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t,
				agenttest.WithModel(respondWith(http.StatusOK, contentTypeSSE, stream)),
				agenttest.WithSettings("profile: kserve"),
			)
			h.Post(chatPath, `{"model":"m","messages":[],"stream":true}`)
			h.WaitIdle()

			events := h.Sink.Events()
			if len(events) != 2 || events[0].ID() != events[1].ID() {
				t.Fatalf("got the events %v, want two with one ID", events)
			}
			isStream := func(e agenttest.Event) bool {
				return e.Type() == "org.kubeflow.serving.inference.response" && string(e.Data()) == stream
			}
			if !slices.ContainsFunc(events, isStream) {
				t.Errorf("got the events %v, want a response with the data %q", events, stream)
			}
		})
	}
}

func TestKServeProfileKeepsGRPCFrames(t *testing.T) {
	const frame = "\x00\x00\x00\x00\x03\n\x01m"
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", "0")
		_, _ = io.Copy(w, r.Body)
	})
	h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings("profile: kserve"))
	header := http.Header{"Content-Type": {"application/grpc"}}
	h.Do(http.MethodPost, "/inference.GRPCInferenceService/ModelInfer", header, strings.NewReader(frame))
	h.WaitIdle()

	events := h.Sink.Events()
	if len(events) != 2 {
		t.Fatalf("got the events %v, want two", events)
	}
	for _, e := range events {
		if string(e.Data()) != frame || e.DataContentType() != "application/grpc" {
			t.Errorf("%s: got %q as %s, want %q as application/grpc", e.Type(), e.Data(), e.DataContentType(), frame)
		}
	}
}

func TestKServeProfileLosesBodiesWithoutMemory(t *testing.T) {
	h := newHarness(t,
		agenttest.WithModel(agenttest.Echo("Content-Type")),
		agenttest.WithSettings("profile: kserve"),
		agenttest.WithArgs("--buffer-bytes=65536"),
	)
	h.Post("/", jsonString(100_000))

	if stats := h.WaitIdle().Events; stats.Lost["memory"] != 2 || len(stats.Filtered) > 0 || stats.Sent > 0 {
		t.Errorf("got stats %+v, want 2 events lost for memory, and no others", stats)
	}
}

// These are the cases of pkg/logger/handler_test.go in KServe 0.17, with the arguments that KServe's webhook injects.
// The last one differs on purpose: the agent does not write events to object storage.
func TestKServeLoggerCompatibility(t *testing.T) {
	const (
		requestBody  = `{"instances":[[0,0,0]]}`
		responseBody = `{"instances":[[4,5,6]]}`
	)
	tests := []struct {
		name        string
		modelStatus int
		// logURL defaults to the URL of the test's sink.
		logURL      string
		extraArgs   []string
		wantBodies  []string
		wantHeaders map[string]string
	}{{
		name:        "logger",
		modelStatus: http.StatusOK,
		wantBodies:  []string{requestBody, responseBody},
	}, {
		name:        "with metadata",
		modelStatus: http.StatusOK,
		extraArgs:   []string{"--metadata-headers", "Foo,Fizz"},
		wantBodies:  []string{requestBody, responseBody},
		wantHeaders: map[string]string{"Ce-Metadata": `{"Fizz":["buzz"],"Foo":["bar"]}`},
	}, {
		name:        "with annotation",
		modelStatus: http.StatusOK,
		extraArgs:   []string{"--metadata-annotations", "Foo=Bar,Fizz=Buzz"},
		wantBodies:  []string{requestBody, responseBody},
		wantHeaders: map[string]string{"Ce-Annotations": `{"Fizz":"Buzz","Foo":"Bar"}`},
	}, {
		name:        "bad response",
		modelStatus: http.StatusBadRequest,
		wantBodies:  []string{requestBody},
	}, {
		name:        "object storage",
		modelStatus: http.StatusOK,
		logURL:      "s3://bucket",
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			sink := newRawSink(t)
			model := agenttest.Serve(t, respondWith(test.modelStatus, contentTypeJSON, responseBody))
			args := []string{
				"--log-url", cmp.Or(test.logURL, sink.url),
				"--log-mode", "all",
				"--inference-service", "mymodel",
				"--namespace", "default",
				"--endpoint", "default",
				"--component", "default",
				"--component-port", model.Port(),
			}
			startAgent := agenttest.InProcess(newAgent)
			agent := startAgent(t, append(args, test.extraArgs...))

			header := http.Header{"Foo": {"bar"}, "Fizz": {"buzz"}}
			response, body := agent.Do(http.MethodPost, "/", header, strings.NewReader(requestBody))
			if response.StatusCode != test.modelStatus || body != responseBody {
				t.Errorf("got response %d %q, want %d %q", response.StatusCode, body, test.modelStatus, responseBody)
			}
			agent.WaitIdle()

			var bodies []string
			for _, event := range sink.requests() {
				bodies = append(bodies, event.body)
				checkHeaders(t, event, test.wantHeaders)
			}
			slices.Sort(bodies)
			if !slices.Equal(bodies, test.wantBodies) {
				t.Errorf("got event bodies %q, want %q", bodies, test.wantBodies)
			}
		})
	}
}

func TestKServeMetadataHasListedHeaders(t *testing.T) {
	long := strings.Repeat("x", 1000)
	tests := map[string]struct {
		// The request has both sets of headers, and the logger lists all of them.
		logged, dropped http.Header
		wantPartial     bool
	}{
		"reserved and long names": {
			logged: http.Header{"Correlation-Id": {"a"}, "Traceparent": {"b"}, "X-Envoy-External-Address": {"c"}},
		},
		"names of the same attribute": {logged: http.Header{"X-Tenant": {"a"}, "Xtenant": {"b"}}},
		"repeated and unusual values": {logged: http.Header{"A": {"one", "two"}, "B": {""}, "C": {"é\t1"}}},
		"values that fit only once":   {logged: http.Header{"A": {long}, "B": {long}, "C": {long}}},
		"secrets": {
			logged: http.Header{"X-Tenant": {"a"}},
			dropped: http.Header{
				"Authorization": {"a"}, "Cookie": {"b"}, "X-Forwarded-Access-Token": {"c"},
				"Request-Id": {"d", "Bearer 0123456789abcdefghij"},
			},
		},
		"oversized value": {
			logged:      http.Header{"X-Tenant": {"a"}},
			dropped:     http.Header{"Request-Id": {strings.Repeat("<", 1000)}},
			wantPartial: true,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			header := test.logged.Clone()
			maps.Copy(header, test.dropped)
			list := strings.ToLower(strings.Join(slices.Sorted(maps.Keys(header)), ","))
			header.Set("X-Unlisted", "a")

			sink := agenttest.NewSink(t)
			agent := agenttest.InProcess(newAgent)(t, []string{
				"--log-url", sink.URL,
				"--metadata-headers", list + ",x-absent",
				"--component-port", agenttest.Serve(t, agenttest.Predictor()).Port(),
			})
			agent.Do(http.MethodPost, "/", header, strings.NewReader("{}"))

			for _, e := range sink.WaitForEvents(2) {
				var got http.Header
				err := json.Unmarshal([]byte(e.Attribute("metadata")), &got)
				if err != nil || !maps.EqualFunc(got, test.logged, slices.Equal) {
					t.Errorf("got the metadata %q (error: %v), want %q", got, err, test.logged)
				}
				omitted := e.Attribute("omittedattributes")
				if strings.Contains(omitted, "metadata") != test.wantPartial {
					t.Errorf("got the omitted attributes %q, want metadata among them: %t", omitted, test.wantPartial)
				}
			}
		})
	}
}
