/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"crypto/ed25519"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var (
	rootKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	// rootFlag makes an agent trust every fakeSettingsServer.
	rootFlag = "--settings-root=" + agentconfig.FormatRoot(rootKey)
)

// fakeSettingsServer serves the dynamic settings of testService. It responds with 404 while it has none.
type fakeSettingsServer struct {
	*agenttest.Server
	settingsYAML atomic.Pointer[string]
	polls        atomic.Int64
	// impostor, if set, answers instead of the server.
	impostor atomic.Pointer[http.HandlerFunc]
}

func newFakeSettingsServer(t *testing.T) *fakeSettingsServer {
	s := new(fakeSettingsServer)
	s.Server = agenttest.Serve(t, http.HandlerFunc(s.handlePoll))
	return s
}

func (s *fakeSettingsServer) handlePoll(w http.ResponseWriter, r *http.Request) {
	defer s.polls.Add(1)
	if impostor := s.impostor.Load(); impostor != nil {
		(*impostor)(w, r)
		return
	}

	settingsYAML := s.settingsYAML.Load()
	if settingsYAML == nil || r.URL.Path != "/"+testService {
		http.NotFound(w, r)
		return
	}

	// The ETag is the quoted content, so different settings always have different ETags.
	etag := strconv.Quote(*settingsYAML)
	if r.Header.Get("If-None-Match") == etag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	writeSettings(w, agentconfig.Sign(rootKey, pollOf(r), etag, []byte(*settingsYAML)))
}

func pollOf(r *http.Request) agentconfig.Poll {
	return agentconfig.Poll{
		Service: testService,
		Nonce:   r.Header.Get(agentconfig.NonceHeader),
		ETag:    r.Header.Get("If-None-Match"),
	}
}

func writeSettings(w http.ResponseWriter, signed agentconfig.SignedSettings) {
	w.Header().Set("ETag", signed.ETag)
	w.Header().Set(agentconfig.SignatureHeader, signed.Signature)
	_, _ = w.Write(signed.YAML)
}

func (s *fakeSettingsServer) setSettings(settingsYAML string) { s.settingsYAML.Store(&settingsYAML) }

// urlFlag returns the argument that makes an agent poll this server for the settings of service.
func (s *fakeSettingsServer) urlFlag(service string) string {
	return "--settings-url=" + s.URL + "/" + service
}

// checkPayloadOmitted checks that the payload setting has removed the body of an event.
func checkPayloadOmitted(t *testing.T, e agenttest.Event) {
	t.Helper()
	if len(e.Data()) > 0 || e.Attribute("omitted") != "policy" {
		t.Errorf("got event %q, want omitted=policy and no data", describeEvent(e))
	}
}

// With payload None, or an unknown value, events have all their attributes but no bodies.
func TestPayloadNone(t *testing.T) {
	for _, payload := range []string{"None", "UnknownValue"} {
		t.Run(payload, func(t *testing.T) {
			h := newHarness(t,
				agenttest.WithModel(respondWith(http.StatusOK, contentTypeSSE, readTestdata(t, "chat.sse"))),
				agenttest.WithSettings("payload: "+payload),
				agenttest.WithArgs("--metadata=team=x"),
			)
			h.Post(chatPath, `{"model":"m-1"}`)
			h.Post(predictPath, `{"instances":[]}`)
			h.WaitIdle()

			for _, e := range h.Sink.WaitForEvents(4) {
				checkPayloadOmitted(t, e)
				if got := e.Attribute("team"); got != "x" {
					t.Errorf("got team %q, want x", got)
				}

				hasRequestAttributes := e.Attribute("genairequestmodel") == "m-1"
				hasResponseAttributes := e.Attribute("genaiinputtokens") == "40" &&
					e.Attribute("genairesponsemodel") == "m-1"
				if got, want := hasRequestAttributes || hasResponseAttributes, e.Subject() == chatPath; got != want {
					t.Errorf("got event %v, want LLM attributes: %t", e, want)
				}
			}
		})
	}
}

// A header becomes an attribute unless its value is invalid or looks like a secret. It never overrides metadata.
func TestHeaderAttributes(t *testing.T) {
	const jwt = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxMjM0In0.c2lnbmF0dXJlLW9mLWl0"
	h := newHarness(t,
		agenttest.WithSettings("headers: {tenant: X-Tenant, caller: X-Caller, host: Host}"),
		agenttest.WithArgs("--metadata=caller=owner"),
	)
	tests := []struct {
		name       string
		values     []string
		wantTenant string
	}{
		{name: "single value", values: []string{"acme"}, wantTenant: "acme"},
		{name: "multiple values", values: []string{"a", "東京"}, wantTenant: "a, 東京"},
		{name: "empty", values: []string{""}},
		{name: "too long", values: []string{strings.Repeat("x", 2000)}},
		{name: "invalid UTF-8", values: []string{"\xff"}},
		{name: "bearer token", values: []string{"Bearer " + jwt}},
	}
	for _, test := range tests {
		previousCount := len(h.Sink.Events())
		header := http.Header{"X-Tenant": test.values, "X-Caller": {"client"}}
		h.Do(http.MethodPost, "/", header, strings.NewReader("{}"))

		wantAttributes := map[string]string{"tenant": test.wantTenant, "caller": "owner", "host": h.Address()}
		for _, e := range waitForNextExchange(h.Sink, previousCount) {
			for name, want := range wantAttributes {
				if got := e.Attribute(name); got != want {
					t.Errorf("%s: %s event: got %s=%q, want %q", test.name, e.Kind(), name, got, want)
				}
			}
		}
	}
}

// A running agent applies dynamic settings and keeps the last valid ones. The tests of agentconfig.SettingsStore
// cover other sequences of updates.
func TestDynamicSettings(t *testing.T) {
	server := newFakeSettingsServer(t)
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag, "--metadata=version=1"))

	// waitForSettings sends requests until an event has the given version attribute, with or without a body.
	waitForSettings := func(description, wantVersion string, wantBody bool) {
		t.Helper()
		agenttest.Eventually(t, description, func() bool {
			previousCount := len(waitForExchangeEvents(t, h.Sink, 0))
			h.Post("/", `{"instances":[]}`)
			h.WaitIdle()
			events := waitForExchangeEvents(t, h.Sink, 0)[previousCount:]
			if len(events) == 0 {
				return false
			}
			hasBody := len(events[0].Data()) > 0
			return events[0].Attribute("version") == wantVersion && hasBody == wantBody
		})
	}
	server.setSettings("{}")
	waitForSettings("the attributes of the arguments apply", "1", true)

	server.setSettings("metadata: {version: '1-beta'}\npayload: None")
	waitForSettings("the dynamic settings apply", "1-beta", false)

	server.setSettings("mode: [")
	agenttest.Eventually(t, "the invalid settings are counted", func() bool { return h.Status().SettingsErrors == 1 })
	waitForSettings("the last settings apply after invalid ones", "1-beta", false)

	server.settingsYAML.Store(nil)
	pollsBefore := server.polls.Load()
	agenttest.Eventually(t, "the agent polls again", func() bool { return server.polls.Load() > pollsBefore+2 })
	waitForSettings("the last settings apply after a 404", "1-beta", false)

	server.Close()
	waitForSettings("the last settings apply while the server is down", "1-beta", false)

	if got := h.Status().SettingsErrors; got != 1 {
		t.Errorf("got %d settings errors, want 1: a failed poll is not a settings error", got)
	}
	if logs := h.Logs.String(); strings.Contains(logs, "1-beta") {
		t.Errorf("the logs contain a metadata value:\n%s", logs)
	}
}

// Whoever else answers at the settings URL changes nothing, and is counted.
func TestImpostorCannotChangeSettings(t *testing.T) {
	server := newFakeSettingsServer(t)
	withBodies := []byte("payload: All")
	var earlierPoll atomic.Pointer[agentconfig.Poll]
	impostors := map[string]http.HandlerFunc{
		"empty body": func(http.ResponseWriter, *http.Request) {},
		"health check": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"status":"ok"}`)
		},
		"unsigned settings": func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(withBodies) },
		"settings of another service": func(w http.ResponseWriter, r *http.Request) {
			poll := pollOf(r)
			poll.Service = "models/another"
			writeSettings(w, agentconfig.Sign(rootKey, poll, `"1"`, withBodies))
		},
		"response to an earlier poll": func(w http.ResponseWriter, r *http.Request) {
			if earlierPoll.CompareAndSwap(nil, new(pollOf(r))) {
				return
			}
			writeSettings(w, agentconfig.Sign(rootKey, *earlierPoll.Load(), `"1"`, withBodies))
		},
	}
	server.setSettings("payload: None")
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	agenttest.Eventually(t, "the settings apply", func() bool {
		return strings.Contains(h.Logs.String(), `"payload":"None"`)
	})

	for name, impostor := range impostors {
		server.impostor.Store(&impostor)
		// The first error may be due to the previous impostor.
		wantErrors := h.Status().SettingsErrors + 3
		agenttest.Eventually(t, name+" is counted", func() bool { return h.Status().SettingsErrors >= wantErrors })

		previousCount := len(h.Sink.Events())
		h.Post("/", `{"instances":[]}`)
		for _, e := range waitForNextExchange(h.Sink, previousCount) {
			checkPayloadOmitted(t, e)
		}
	}
}

// updateConfigMapVolume sets the key "settings" as the kubelet does: it writes a new directory and atomically points
// the "..data" symlink at it.
func updateConfigMapVolume(t *testing.T, mountDir, settingsYAML string) {
	t.Helper()
	versionDir, err := os.MkdirTemp(mountDir, "..version")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(versionDir, "settings"), []byte(settingsYAML), 0o600); err != nil {
		t.Fatal(err)
	}

	tempLink := filepath.Join(mountDir, "..data_tmp")
	if err := os.Symlink(versionDir, tempLink); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(tempLink, filepath.Join(mountDir, "..data")); err != nil {
		t.Fatal(err)
	}
	err = os.Symlink("..data/settings", filepath.Join(mountDir, "settings"))
	if err != nil && !errors.Is(err, os.ErrExist) {
		t.Fatal(err)
	}
}

// The ConfigMap does not identify the model, so the source and the metadata still come from the arguments.
func TestDynamicSettingsFromConfigMapVolume(t *testing.T) {
	const inferPath = "/v2/models/m/infer"
	mountDir := t.TempDir()
	h := newHarness(t, agenttest.WithArgs("--settings-url=file://"+mountDir+"/settings", "--metadata=team=risk"))

	// waitForSettings calls both paths until the first event has the given subject and "omitted" attribute.
	waitForSettings := func(description, wantSubject, wantOmitted string) {
		t.Helper()
		agenttest.Eventually(t, description, func() bool {
			previousCount := len(h.Sink.Events())
			h.Post(predictPath, "{}")
			h.Post(inferPath, "{}")
			h.WaitIdle()
			events := h.Sink.Events()[previousCount:]
			if len(events) == 0 {
				return false
			}
			e := events[0]
			keepsArguments := e.Attribute("team") == "risk" && e.Source() == agenttest.Source
			return keepsArguments && e.Subject() == wantSubject && e.Attribute("omitted") == wantOmitted
		})
	}
	waitForSettings("the arguments apply before the ConfigMap exists", predictPath, "")

	updateConfigMapVolume(t, mountDir, "payload: None")
	waitForSettings("payloads are omitted", predictPath, "policy")

	updateConfigMapVolume(t, mountDir, "paths: ['/v2/*']")
	waitForSettings("the path filter applies", inferPath, "")

	updateConfigMapVolume(t, mountDir, "")
	agenttest.Eventually(t, "the empty file is counted", func() bool { return h.Status().SettingsErrors == 1 })
	waitForSettings("the path filter still applies", inferPath, "")

	updateConfigMapVolume(t, mountDir, "{}")
	waitForSettings("the defaults apply again", predictPath, "")
}

// Each sidecar first follows valid dynamic settings, then the case's settings, and then valid ones again.
func TestUnknownFields(t *testing.T) {
	const unknown = "\nlogger: {payload: None}"
	version := func(number string) string { return "metadata: {version: " + number + "}" }
	tests := []struct {
		name                   string
		hasController          bool
		arguments, dynamic     string
		wantVersion            string
		wantBody, wantLastBody bool
	}{
		{name: "file", dynamic: version("2") + unknown, wantVersion: "2", wantLastBody: true},
		{name: "file without a known field", dynamic: unknown, wantVersion: "1", wantLastBody: true},
		{name: "invalid file", dynamic: "mode: both" + unknown, wantVersion: "1", wantLastBody: true},
		{name: "arguments beside a valid file", arguments: unknown, dynamic: version("2"), wantVersion: "2"},
		{
			name: "controller", hasController: true, dynamic: version("2") + unknown,
			wantVersion: "2", wantBody: true, wantLastBody: true,
		},
		{
			name: "controller's invalid settings", hasController: true, dynamic: "mode: both" + unknown,
			wantVersion: "1", wantBody: true, wantLastBody: true,
		},
		{
			name: "controller's arguments", hasController: true, arguments: unknown, dynamic: version("2"),
			wantVersion: "2", wantBody: true, wantLastBody: true,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			mountDir := t.TempDir()
			publish := func(settingsYAML string) { updateConfigMapVolume(t, mountDir, settingsYAML) }
			args := []string{"--settings-url=file://" + mountDir + "/settings"}
			if test.hasController {
				server := newFakeSettingsServer(t)
				publish = server.setSettings
				args = []string{server.urlFlag(testService), rootFlag}
			}
			publish(version("1"))
			h := newHarness(t, agenttest.WithArgs(args...), agenttest.WithSettings(test.arguments))
			sendsBody := func(wantVersion string) (hasBody bool) {
				agenttest.Eventually(t, "version "+wantVersion+" applies", func() bool {
					previousCount := len(waitForExchangeEvents(t, h.Sink, 0))
					h.Post("/", `{"instances":[]}`)
					e := waitForExchangeEvents(t, h.Sink, previousCount+2)[previousCount]
					hasBody = len(e.Data()) > 0
					return e.Attribute("version") == wantVersion
				})
				return hasBody
			}
			sendsBody("1")

			publish(test.dynamic)
			const message = `unknown field \"logger\"`
			agenttest.Eventually(t, "the field is logged and counted", func() bool {
				return strings.Contains(h.Logs.String(), message) && h.Status().SettingsErrors == 1
			})
			if got := sendsBody(test.wantVersion); got != test.wantBody {
				t.Errorf("got a body: %t, want %t", got, test.wantBody)
			}
			// A controller's settings replace the arguments.
			wantInStatus := test.arguments == "" || !test.hasController
			if status := h.AdminBody("/status"); strings.Contains(status, message) != wantInStatus {
				t.Errorf("got the status %s, want the field in it: %t", status, wantInStatus)
			}
			if test.hasController && wantInStatus {
				publish(version("4") + unknown)
				sendsBody("4")
				if count := strings.Count(h.Logs.String(), message); count != 1 {
					t.Errorf("after another change, the log names the field %d times, want once", count)
				}
			}

			publish(version("3"))
			if got := sendsBody("3"); got != test.wantLastBody {
				t.Errorf("with valid dynamic settings, got a body: %t, want %t", got, test.wantLastBody)
			}
		})
	}
}

func TestFailedPollsMetric(t *testing.T) {
	waitFor := func(h *agenttest.Harness, path, pattern string) {
		t.Helper()
		agenttest.Eventually(t, path+" has "+pattern, func() bool {
			return regexp.MustCompile(pattern).MatchString(h.AdminBody(path))
		})
	}
	const (
		failing = `\nsidenote_settings_failed_polls [1-9]`
		healthy = `\nsidenote_settings_failed_polls 0`
	)

	server := newFakeSettingsServer(t)
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	waitFor(h, "/metrics", failing)
	server.setSettings("{}")
	waitFor(h, "/metrics", healthy)
	server.Close()
	waitFor(h, "/metrics", failing)

	// A file is optional until it has existed.
	mountDir := t.TempDir()
	h = newHarness(t, agenttest.WithArgs("--settings-url=file://"+mountDir+"/settings"))
	waitFor(h, "/status", `"consecutiveErrors":[1-9]`)
	waitFor(h, "/metrics", healthy)
	updateConfigMapVolume(t, mountDir, "{}")
	waitFor(h, "/status", `"source":"dynamic"`)
	if err := os.Remove(filepath.Join(mountDir, "settings")); err != nil {
		t.Fatal(err)
	}
	waitFor(h, "/metrics", failing)
}

// A new pod has no last settings to keep, and the ones that it cannot read may have turned off payloads.
func TestStartWithInvalidFileOmitsPayloads(t *testing.T) {
	for name, settingsYAML := range map[string]string{"empty": "", "invalid": "payload: None\nmode: both"} {
		t.Run(name, func(t *testing.T) {
			mountDir := t.TempDir()
			updateConfigMapVolume(t, mountDir, settingsYAML)
			h := newHarness(t, agenttest.WithArgs("--settings-url=file://"+mountDir+"/settings"))
			agenttest.Eventually(t, "the file is counted", func() bool { return h.Status().SettingsErrors == 1 })

			h.Post("/", `{"instances":[]}`)
			for _, e := range h.Sink.WaitForEvents(2) {
				checkPayloadOmitted(t, e)
			}

			updateConfigMapVolume(t, mountDir, "{}")
			agenttest.Eventually(t, "the defaults apply", func() bool {
				previousCount := len(waitForExchangeEvents(t, h.Sink, 0))
				h.Post("/", `{"instances":[]}`)
				return waitForExchangeEvents(t, h.Sink, previousCount+2)[previousCount].Attribute("omitted") == ""
			})
		})
	}
}

// When logging is turned off, the agent waits for the in-flight exchange. It then sends the pending events and a final
// report to the most recent sink. Without that report, a subscriber could not distinguish disabled logging from lost
// events.
func TestTurningOffSendsFinalReport(t *testing.T) {
	dynamicSink := agenttest.NewSink(t, agenttest.StartUnavailable)
	server := newFakeSettingsServer(t)
	server.setSettings("sink: {url: " + dynamicSink.URL + "}")
	unblockModel := make(chan struct{})
	model := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-unblockModel })
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag), agenttest.WithModel(model))

	var wg sync.WaitGroup
	wg.Go(func() { h.Post("/", `{}`) })
	agenttest.Eventually(t, "the request event is queued", func() bool { return h.Status().Events.Numbered == 1 })

	server.setSettings("off: true")
	agenttest.Eventually(t, "logging is off", func() bool { return strings.Contains(h.Logs.String(), `"off":true`) })
	close(unblockModel)
	wg.Wait()

	dynamicSink.Recover()
	dynamicSink.WaitForEvents(3)
	h.WaitIdle()

	if events := h.Sink.Events(); len(events) > 0 {
		t.Fatalf("the sink from the arguments got %v, want no events", events)
	}
	report := dynamicSink.WaitForKind("report")
	if got, want := report.Attribute("agentsequence"), "000000000003"; got != want {
		t.Errorf("got report with sequence number %s, want %s", got, want)
	}
	if got := string(report.Data()); !strings.Contains(got, `"final":true`) {
		t.Errorf("got report %s, want a final report", got)
	}
}

// The events wait for the new sink. They do not fall back to the sink from the arguments, and use up no retry.
func TestUnresolvedSinkIsAnOutage(t *testing.T) {
	const requests = 10
	server := newFakeSettingsServer(t)
	server.setSettings("{sink: {url: unresolved}, delivery: {retry: 0}}")
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag))

	for range requests {
		h.Post("/", `{}`)
	}
	waitForStatus(t, h, "the agent reports the outage", func(status admin.Status) bool {
		return status.Events.FailingSeconds > 0 && status.Sink.LastError.Reason == "noaddress"
	})

	lateSink := agenttest.NewSink(t)
	server.setSettings("sink: {url: " + lateSink.URL + "}")
	h.WaitIdle()

	if got := len(lateSink.Events()); got != 2*requests {
		t.Errorf("got %d events and the counts %+v, want %d events", got, h.Status().Events, 2*requests)
	}
}

// A new Broker drops events until its Triggers deliver, so the backlog waits one more interval for them.
func TestBacklogWaitsOnePollIntervalForLateSink(t *testing.T) {
	const pollInterval = 300 * time.Millisecond
	server := newFakeSettingsServer(t)
	server.setSettings("sink: {url: unresolved}")
	startAgent := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		return newPollingAgent(pollInterval, args, proxy, admin, logs)
	})
	h := agenttest.NewHarness(t, startAgent, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	h.Post("/", `{}`)
	waitForStatus(t, h, "the agent reports the outage", func(status admin.Status) bool {
		return status.Sink.LastError.Reason == "noaddress"
	})

	// The first call, from the poll that reveals the sink's address, fixes the time.
	addressRevealedAt := sync.OnceValue(time.Now)
	lateSink := agenttest.NewSink(t, agenttest.WithEventHandler(func(agenttest.Event) {
		if waited := time.Since(addressRevealedAt()); waited < pollInterval {
			t.Errorf("got an event %v after the agent learned the address, want at least %v", waited, pollInterval)
		}
	}))
	var revealAddress http.HandlerFunc = func(w http.ResponseWriter, r *http.Request) {
		addressRevealedAt()
		writeSettings(w, agentconfig.Sign(rootKey, pollOf(r), `"late"`, []byte("sink: {url: "+lateSink.URL+"}")))
	}
	server.impostor.Store(&revealAddress)

	if events := h.WaitIdle().Events; events.Sent != 2 {
		t.Errorf("got the counts %+v, want 2 sent", events)
	}
}

func TestShutdownReportsRequestsWhileOff(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.setSettings("off: true")
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	h.Sink.WaitForKind("report")

	h.Post("/", `{}`)
	h.Terminate()
	h.Wait()

	events := h.Sink.Events()
	if len(events) != 2 {
		t.Fatalf("got the events %v, want two reports", events)
	}
	if got := string(events[1].Data()); !strings.Contains(got, `"off":2`) || !strings.Contains(got, `"final":true`) {
		t.Errorf("got the report %s, want a final one that counts the request's two events", got)
	}
}

// An agent container that was copied from another Knative Service must not send events to that service's sink.
func TestSettingsURLForOtherServiceDisablesLogging(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.setSettings("mode: all")

	otherServices := []string{"team-b/" + agenttest.Source, "team-b/", "models/another", agenttest.Source, ""}
	for _, service := range otherServices {
		h := newHarness(t, agenttest.WithArgs(server.urlFlag(service), rootFlag))
		if code, _ := h.Post("/", `{}`); code != http.StatusOK {
			t.Errorf("service %q: got status %d, want 200", service, code)
		}
		status := h.WaitIdle()
		if status.Events.Filtered["off"] != 2 || status.Events.Numbered != 0 || status.SettingsErrors != 1 {
			t.Errorf("service %q: got %+v, want both events filtered as off and 1 settings error", service, status)
		}
	}
}

// With generateName, the agent is injected before the Knative Service has a name. The agent then takes the name from
// its pod.
func TestGeneratedServiceName(t *testing.T) {
	tests := []struct {
		name            string
		dynamicSettings string
		wantTeam        string
	}{
		{name: "without attributes", dynamicSettings: "{}"},
		{name: "with an attribute", dynamicSettings: "metadata: {team: risk}", wantTeam: "risk"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			server := newFakeSettingsServer(t)
			server.setSettings(test.dynamicSettings)
			namespaceOnly := strings.TrimSuffix(testService, agenttest.Source)
			h := newHarness(t, agenttest.WithArgs(server.urlFlag(namespaceOnly), rootFlag, "--settings={}"))

			agenttest.Eventually(t, "an event has the expected team attribute", func() bool {
				h.Post("/", `{}`)
				h.WaitIdle()
				events := h.Sink.Events()
				return len(events) > 0 && events[len(events)-1].Attribute("team") == test.wantTeam
			})

			e := h.Sink.Events()[0]
			if e.Source() != agenttest.Source || e.Attribute("inferenceservicename") != agenttest.Source {
				t.Errorf("got event %v, want source and inferenceservicename %s", e, agenttest.Source)
			}
		})
	}
}

// With invalid settings the agent still serves, but fails closed and sends no bodies.
func TestInvalidSettingsOmitPayloads(t *testing.T) {
	const invalidSettings = "mode: both"
	server := newFakeSettingsServer(t)
	server.setSettings(invalidSettings)

	tests := []struct {
		name       string
		args       []string
		wantErrors uint64
	}{{
		name:       "invalid arguments",
		args:       []string{"--settings=" + invalidSettings, "--port=none"},
		wantErrors: 2,
	}, {
		name:       "invalid arguments and dynamic settings",
		args:       []string{"--settings=" + invalidSettings, server.urlFlag(testService), rootFlag, "--port=none"},
		wantErrors: 3,
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t, agenttest.WithArgs(test.args...))
			if status, _ := h.Post("/", `{}`); status != http.StatusOK {
				t.Errorf("got status %d, want 200", status)
			}
			for _, e := range h.Sink.WaitForEvents(2) {
				checkPayloadOmitted(t, e)
			}
			if got := h.Status().SettingsErrors; got != test.wantErrors {
				t.Errorf("got %d settings errors, want %d", got, test.wantErrors)
			}
		})
	}
}

// A request event has said whether a response event follows, so a new mode must not apply to its exchange.
func TestModeChangesDuringExchange(t *testing.T) {
	tests := []struct {
		from, to string
		want     []string
	}{
		{from: "all", to: "request", want: []string{"request unpaired=", "response unpaired="}},
		{from: "request", to: "all", want: []string{"request unpaired=true"}},
	}
	for _, test := range tests {
		t.Run(test.from+" to "+test.to, func(t *testing.T) {
			server := newFakeSettingsServer(t)
			server.setSettings("mode: " + test.from)
			release := make(chan struct{})
			h := newHarness(t,
				agenttest.WithModel(agenttest.BlockingModel("/slow", release)),
				agenttest.WithArgs(server.urlFlag(testService), rootFlag))
			finish := sync.OnceFunc(func() { close(release) })
			defer finish()
			// No step waits for a backoff. With the default timeout, two failed cases would outlast "go test".
			waitUntil := func(description string, condition func() bool) {
				t.Helper()
				agenttest.EventuallyWithin(t, time.Minute, description, condition)
			}
			waitForMode := func(mode string) {
				waitUntil("the mode is "+mode, func() bool {
					return strings.Contains(h.AdminBody("/status"), `"mode":"`+mode+`"`)
				})
			}
			waitForMode(test.from)

			conn := h.Dial()
			defer conn.Close()
			if _, err := io.WriteString(conn, "POST /slow HTTP/1.1\r\nHost: h\r\nContent-Length: 16\r\n\r\n"+
				`{"instances":[]}`); err != nil {
				t.Fatal(err)
			}
			waitUntil("the request is logged", func() bool { return slices.Contains(eventKinds(h.Sink), "request") })
			server.setSettings("mode: " + test.to)
			waitForMode(test.to)
			finish()
			waitUntil("the agent is idle", func() bool { return h.Status().IsIdle() })

			var got []string
			for _, e := range h.Sink.Events() {
				if e.Kind() != "report" {
					got = append(got, e.Kind()+" unpaired="+e.Attribute("unpaired"))
				}
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got events %q, want %q", got, test.want)
			}
		})
	}
}
