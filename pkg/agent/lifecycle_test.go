/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/agent/proxy"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestDrainServesAndDelivers: what is in flight ends, what comes is still served, and every event arrives,
// the report last.
func TestDrainServesAndDelivers(t *testing.T) {
	goOn := make(chan struct{})
	r := newRig(t, agenttest.WithModel(agenttest.BlockingModel("/slow", goOn)))
	slow := make(chan int)
	go func() {
		response, err := agenttest.HTTP1Client(t).Get(r.URL + "/slow")
		if err != nil {
			slow <- 0
			return
		}
		defer response.Body.Close()
		slow <- response.StatusCode
	}()
	agenttest.Eventually(t, "the slow exchange is under way", func() bool { return r.Status().OpenRequests == 1 })
	closed := make(chan struct{})
	r.Sink.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		<-closed
		w.WriteHeader(http.StatusAccepted)
	})
	r.Terminate()
	if status, _ := r.Post("/", "{}"); status != http.StatusOK {
		t.Errorf("while draining the client got %d", status)
	}
	close(goOn)
	if status := <-slow; status != http.StatusOK {
		t.Errorf("the slow client got %d", status)
	}
	agenttest.Eventually(t, "the port is closed", func() bool { return !r.IsListening() })
	close(closed)
	r.Wait()
	events := r.Sink.Events()
	if got := kinds(r); len(events) != 5 || !strings.HasSuffix(got, " report") {
		t.Errorf("the subscriber got %s", got)
	}
	if report := string(r.Sink.WaitForKind("report").Data()); !strings.Contains(report, `"numbered":4`) || !strings.Contains(report, `"final":true`) {
		t.Errorf("the report says %s", report)
	}
}

// TestAnEndAtOnceLosesNoCount: a sink that hangs can't hold the agent.
func TestAnEndAtOnceLosesNoCount(t *testing.T) {
	r := newRig(t)
	r.Sink.SetResponder(agenttest.Hang)
	r.Post("/", "{}")
	agenttest.Eventually(t, "events are under way", func() bool { return r.Status().Events.Pending == 2 })
	r.Kill()
	if last := r.Logs.Tail(600); !strings.Contains(last, `"lost":{"shutdown":3}`) {
		t.Errorf("the last line is %s", last)
	}
}

// TestThePortOpensWhenTheModelAnswers, so that a probe of the agent's port tells of the model.
func TestThePortOpensWhenTheModelAnswers(t *testing.T) {
	place := agenttest.Serve(t, http.NotFoundHandler())
	place.Close()
	answered := make(chan int, 1)
	r := newRig(t, agenttest.WithArgs("--target="+place.URL))
	go func() {
		response, err := agenttest.HTTP1Client(t).Get(r.URL + "/v1/x")
		if err != nil {
			answered <- 0
			return
		}
		defer response.Body.Close()
		answered <- response.StatusCode
	}()
	if status, why := r.AdminGet("/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(why, place.Address) {
		t.Errorf("/readyz gives %d before the model answers: %s", status, why)
	}
	agenttest.Eventually(t, "the log says where the model is expected", func() bool { return strings.Contains(r.Logs.String(), place.Address) })
	agenttest.ServeAt(t, place.Address, agenttest.Predictor())
	if status := <-answered; status != http.StatusOK {
		t.Errorf("the client got %d", status)
	}
	if status, _ := r.AdminGet("/readyz"); status != http.StatusOK {
		t.Errorf("/readyz gives %d", status)
	}
}

// TestAnAgentEndsWithoutItsModel, of which a pod that never got ready has none.
func TestAnAgentEndsWithoutItsModel(t *testing.T) {
	r := newRig(t, agenttest.WithArgs("--target=http://127.0.0.1:1"))
	r.Terminate()
	r.Wait()
}

// TestLogsHaveNoExchangeData looks for canaries in the agent's own words.
func TestLogsHaveNoExchangeData(t *testing.T) {
	const canary = "canary4711"
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if connection, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(connection, canary+" is not HTTP\r\n\r\n")
			connection.Close()
		}
	})
	r := newRig(t, agenttest.WithModel(model), agenttest.WithArgs("--metadata=team="+canary, "--metadata="+canary, "--target", "ftp://"+canary))
	r.Sink.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Answer", canary)
		http.Error(w, canary, http.StatusBadRequest)
	})
	for _, raw := range []string{
		"POST /" + canary + "?q=" + canary + " HTTP/1.1\r\nHost: " + canary + "\r\nAuthorization: " + canary + "\r\nContent-Length: 10\r\nConnection: close\r\n\r\n" + canary,
		"BAD" + canary + "\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: h\r\n" + canary + "\r\n\r\n",
	} {
		connection := r.Dial()
		_, _ = io.WriteString(connection, raw)
		_ = connection.CloseWrite()
		_ = connection.SetReadDeadline(time.Now().Add(5 * time.Second))
		_, _ = io.ReadAll(connection)
		connection.Close()
	}
	if counts := r.WaitIdle().Events; counts.Lost["rejected"] != 2 {
		t.Errorf("counted %+v", counts)
	}
	pages := r.AdminBody("/status") + r.AdminBody("/metrics")
	r.Kill()
	if strings.Contains(r.Logs.String()+pages, canary) {
		t.Errorf("the agent tells of an exchange:\n%s\n%s", r.Logs, pages)
	}
}

// TestNoPageHasTheInstance: any pod can read the pages, and could send events in the agent's name.
func TestNoPageHasTheInstance(t *testing.T) {
	r := newRig(t)
	r.Post("/", "{}")
	instance := r.Sink.WaitForKind("request").Attribute("agentinstance")
	if pages := r.AdminBody("/status") + r.AdminBody("/metrics"); instance == "" || strings.Contains(pages, instance) {
		t.Errorf("of agent %q the pages say %s", instance, pages)
	}
}

// TestMemoryIsShort: the model serves, and events go without their bodies.
func TestMemoryIsShort(t *testing.T) {
	r := newRig(t, agenttest.WithModel(agenttest.Echo("Content-Type")), agenttest.WithArgs("--buffer-bytes=65536"))
	body := `"` + strings.Repeat("x", 100_000) + `"`
	if status, got := r.Post("/", body); status != http.StatusOK || got != body {
		t.Errorf("the client got %d with %d bytes", status, len(got))
	}
	for _, e := range r.Sink.WaitForEvents(2) {
		if len(e.Data()) > 0 || e.Attribute("omitted") != "memory" {
			t.Errorf("unexpected event: %v", e)
		}
	}
	if omitted := r.WaitIdle().Omitted["memory"]; omitted != 2 {
		t.Errorf("%d are counted", omitted)
	}
	// A sink that hangs holds them all. What has no room at all leaves a count.
	r.Sink.SetResponder(agenttest.Hang)
	for range 50 {
		r.Post("/", `{}`)
	}
	agenttest.Eventually(t, "events are lost", func() bool { return r.Status().Events.Lost["memory"] > 0 })
	if status := r.Status(); status.MemoryUsed > 65536 {
		t.Errorf("%d bytes are held", status.MemoryUsed)
	}
}

// TestEachEventHasItsOwnBody, although later exchanges get the buffers of earlier ones, and events wait for a retry
// meanwhile.
func TestEachEventHasItsOwnBody(t *testing.T) {
	r := newRig(t, agenttest.WithModel(agenttest.Echo("Content-Type")), agenttest.WithSettings("delivery: {backoffDelay: 20ms}"),
		agenttest.WithSinkResponder(func(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
			if attempt.Try == 1 && attempt.Total%10 == 0 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
	bodies := make(map[string]string)
	for i := range 300 {
		path := fmt.Sprint("/", i)
		// Some lengths share their buffers, and the longest ones grow.
		bodies[path] = strings.Repeat(fmt.Sprintf("%04d", i), []int{1000, 1010, 990, 25_000}[i%4])
		r.Post(path, bodies[path])
	}
	for _, e := range r.Sink.WaitForEvents(2 * len(bodies)) {
		if got := string(e.Data()); got != bodies[e.Subject()] {
			t.Fatalf("the %s of %s has %d bytes, which begin with %.8s", e.Kind(), e.Subject(), len(got), got)
		}
	}
}

// TestAnEventTakesTheMemoryThatItNeeds, and not what the largest body would.
func TestAnEventTakesTheMemoryThatItNeeds(t *testing.T) {
	const frame = `data: {"object":"chat.completion.chunk","choices":[{"index":0,"delta":{"content":"Hi"},"finish_reason":"stop"}]}` + "\n\n"
	r := newRig(t, agenttest.WithModel(agenttest.Echo("Content-Type", "Content-Encoding")),
		agenttest.WithSettings("maxPayloadBytes: 16777216", "streams: merged"), agenttest.WithArgs("--buffer-bytes=16777216"))
	for _, test := range []struct{ name, coding, text, omitted string }{
		{name: "small in gzip", coding: "gzip", text: "{}"},
		{name: "small in br", coding: "br", text: "{}"},
		{name: "small in zstd", coding: "zstd", text: "{}"},
		{name: "too large in gzip", coding: "gzip", text: strings.Repeat("0", 12<<20), omitted: "memory"},
		{name: "a large answer", text: `"` + strings.Repeat("x", 3<<20) + `"`},
		{name: "a stream too large to be merged", text: strings.Repeat(frame, 3<<20/len(frame))},
	} {
		body := test.text
		if test.coding != "" {
			body = compressed(t, test.coding, test.text)
		}
		before := len(r.Sink.Events())
		r.Do(http.MethodPost, "/v1/chat/completions", http.Header{"Content-Encoding": {test.coding}}, strings.NewReader(body))
		r.WaitIdle()
		for _, e := range r.Sink.WaitForEvents(before + 2)[before:] {
			if got := string(e.Data()); e.Attribute("omitted") != test.omitted || test.omitted == "" && got != test.text {
				t.Errorf("%s: a %s has %d bytes, omitted=%s", test.name, e.Kind(), len(got), e.Attribute("omitted"))
			}
		}
	}
}

// TestOnlyTheStackOfAPanicIsLogged: the line of the server has what panicked, which may be a client's.
func TestOnlyTheStackOfAPanicIsLogged(t *testing.T) {
	const canary = "canary4711"
	logs := new(agenttest.SyncBuffer)
	config := agentconfig.Default()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	core := zapcore.NewCore(zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig()), zapcore.AddSync(logs), zap.DebugLevel)
	p := proxy.New(config.Target, func(http.RoundTripper) http.RoundTripper { return (*http.Transport)(nil) }, 1, 2, zap.New(core)) // It panics.
	go func() { _ = p.Serve(listener) }()
	defer p.Shutdown(t.Context())
	if response, err := agenttest.HTTP1Client(t).Get("http://" + listener.Addr().String() + "/" + canary); err == nil {
		response.Body.Close()
		t.Error("the client got a response")
	}
	agenttest.Eventually(t, "the stack is logged", func() bool { return strings.Contains(logs.String(), "ServeHTTP") })
	if strings.Contains(logs.String(), canary) || strings.Contains(logs.String(), "127.0.0.1") {
		t.Errorf("the log says %s", logs)
	}
}
