/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// A third-party proxy needs only this package, not the rest of the agent.
func TestEmbedInReverseProxy(t *testing.T) {
	const requestBody = `{"instances":[1]}`
	sink := agenttest.NewSink(t)
	config := agentconfig.Default()
	config.Settings.Sink.URL = sink.URL
	c := capture.New(config, nil, capture.Environment{Logger: zaptest.NewLogger(t)})
	go c.Run(t.Context())

	modelURL, err := url.Parse(agenttest.Serve(t, agenttest.Predictor()).URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(modelURL)
	proxy.Transport = c.Transport(http.DefaultTransport)
	predictURL := agenttest.Serve(t, proxy).URL + "/v1/models/m:predict"

	response, err := http.Post(predictURL, "application/json", strings.NewReader(requestBody))
	if err != nil {
		t.Fatal(err)
	}
	responseBody := agenttest.ReadAll(t, response)
	c.Drain()

	if got := string(sink.WaitForKind("request").Data()); got != requestBody {
		t.Errorf("got request event data %s, want %s", got, requestBody)
	}
	if got := string(sink.WaitForKind("response").Data()); got != responseBody {
		t.Errorf("got response event data %s, want %s", got, responseBody)
	}
	if got := string(sink.WaitForKind("report").Data()); !strings.Contains(got, `"final":true`) {
		t.Errorf("got report %s, want a final report", got)
	}
}

// Reports must not accumulate without bound during a long outage of the sink.
func TestReportsCountTowardMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := agentconfig.Default()
		config.Settings.Sink.URL = "http://127.0.0.1:1"
		config.BufferBytes = 10 << 10 // Enough for five reports.
		c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop()})
		go c.Run(t.Context())

		time.Sleep(10*time.Minute + time.Second)
		if stats := c.Status().Events; stats.Pending != 5 || stats.Lost["memory"] != 5 {
			t.Errorf("after ten reports: got %+v, want 5 pending and 5 lost", stats)
		}

		c.Drain()
		time.Sleep(time.Minute) // The HTTP client's goroutines exit some time after its connections close.
	})
}

// A pod may hold a GPU, and no address can arrive during a shutdown.
func TestDrainDoesNotWaitForUnresolvedSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := agentconfig.Default()
		config.Settings.Sink.URL = agentconfig.Unresolved
		c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop()})
		go c.Run(t.Context())

		start := time.Now()
		c.Drain()

		if waited := time.Since(start); waited != 0 {
			t.Errorf("Drain advanced the fake clock by %v, want no wait", waited)
		}
		if stats := c.Status().Events; stats.Lost["shutdown"] != 1 {
			t.Errorf("got %+v, want the final report counted as lost", stats)
		}
	})
}

// Only the drain timeout applies, and not the long wait for a sink that is down.
func TestDrainDoesNotWaitForSinkThatNeverAdmitted(t *testing.T) {
	sink := agenttest.NewSink(t, agenttest.WithResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	config := agentconfig.Default()
	config.Settings.Sink.URL = sink.URL
	core, logs := observer.New(zap.WarnLevel)
	c := capture.New(config, nil, capture.Environment{Logger: zap.New(core), DrainTimeout: time.Millisecond})
	go c.Run(t.Context())

	client := http.Client{Transport: c.Transport(http.DefaultTransport)}
	response, err := client.Post(agenttest.Serve(t, agenttest.Predictor()).URL, "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	agenttest.ReadAll(t, response)
	response.Body.Close()
	agenttest.Eventually(t, "the log names the refusal", func() bool {
		return logs.FilterField(zap.Int("status", http.StatusForbidden)).Len() > 0
	})

	go c.Drain()

	// The default timeout would also outlast the long wait.
	agenttest.EventuallyWithin(t, time.Minute, "both events and the final report are lost", func() bool {
		return c.Status().Events.Lost["shutdown"] == 3
	})
}

// A mesh's proxy may start after the agent. A file that appears late stands for the controller behind that proxy.
func TestFirstPollIsRepeated(t *testing.T) {
	tests := map[string]struct {
		delay    time.Duration
		settings string
		// wantApplied is whether bodies are omitted 250 ms after the settings have appeared.
		wantApplied bool
	}{
		"late":             {delay: 2100 * time.Millisecond, settings: "payload: None", wantApplied: true},
		"late and invalid": {delay: 9 * time.Second, settings: "mode: [", wantApplied: true},
		"too late":         {delay: 11 * time.Second, settings: "payload: None"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "settings")
				config := agentconfig.Default()
				config.SettingsURL = "file://" + path
				c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop()})
				start := time.Now()
				go c.Run(t.Context())
				defer c.Drain()

				<-c.SettingsSynced()
				if waited := time.Since(start); waited != 0 {
					t.Errorf("requests waited for %v on the fake clock, want no wait", waited)
				}
				time.Sleep(test.delay)
				synctest.Wait()
				if got := c.Status().Settings.Polls.ConsecutiveErrors; got != 1 {
					t.Errorf("got %d failed polls, want the repetitions to count as one", got)
				}

				if err := os.WriteFile(path, []byte(test.settings), 0o600); err != nil {
					t.Fatal(err)
				}
				time.Sleep(250 * time.Millisecond)
				synctest.Wait()
				if got := c.Status().Settings.Payload; (got == agentconfig.PayloadNone) != test.wantApplied {
					t.Errorf("got payload %s, want None: %t", got, test.wantApplied)
				}
			})
		})
	}
}

// A new Broker drops events until its Triggers are connected.
func TestBacklogWaitsForNewSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "settings")
		config := agentconfig.Default()
		config.Settings.Sink.URL = agentconfig.Unresolved
		config.SettingsURL = "file://" + path
		c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop()})
		go c.Run(t.Context())
		defer c.Drain()

		capture.PollUntil(t.Context(), func() bool { return c.Status().Events.Pending > 0 })
		if err := os.WriteFile(path, []byte("sink: {url: stdout}"), 0o600); err != nil {
			t.Fatal(err)
		}
		capture.PollUntil(t.Context(), func() bool { return c.Status().Events.Sent > 0 })

		if waited := time.Since(c.Status().Settings.AppliedAt).Round(time.Second); waited != 10*time.Second {
			t.Errorf("the backlog waited for %v on the fake clock, want 10s", waited)
		}
	})
}

// While logging is off, a report follows each minute with requests, but none piles up for a sink that is gone.
func TestReportsWhileOff(t *testing.T) {
	tests := map[string]struct {
		sinkURL, settings string
		wantReports       uint64
	}{
		"healthy sink":   {sinkURL: agentconfig.Stdout, settings: "off: true", wantReports: 3},
		"deleted sink":   {sinkURL: "http://127.0.0.1:1", settings: "off: true", wantReports: 1},
		"forbidden sink": {sinkURL: agentconfig.Stdout, settings: "{off: true, sinkRefused: true}", wantReports: 1},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "settings")
			if err := os.WriteFile(path, []byte(test.settings), 0o600); err != nil {
				t.Fatal(err)
			}
			config := agentconfig.Default()
			config.Settings.Sink.URL = test.sinkURL
			config.SettingsURL = "file://" + path
			c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop()})
			go c.Run(t.Context())
			transport := c.Transport(http.NewFileTransport(http.Dir(t.TempDir())))

			time.Sleep(30 * time.Second)
			for range 2 {
				response, err := transport.RoundTrip(httptest.NewRequest(http.MethodPost, "/predict", nil))
				if err != nil {
					t.Fatal(err)
				}
				agenttest.ReadAll(t, response)
				time.Sleep(5 * time.Minute)
			}
			if got := c.Status().Reports; got != test.wantReports {
				t.Errorf("%s: got %d reports, want %d", name, got, test.wantReports)
			}

			start := time.Now()
			c.Drain()
			if got := time.Since(start); got > 6*time.Second {
				t.Errorf("%s: got a shutdown of %s on the fake clock, want 5s at most", name, got)
			}
			time.Sleep(time.Minute) // The HTTP client's goroutines exit some time after its connections close.
		})
	}
}

// A FIFO without a writer blocks reads, like a file on a hung network mount.
func TestHungSettingsFileDoesNotBlockDrain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "settings")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	config := agentconfig.Default()
	config.SettingsURL = "file://" + path
	c := capture.New(config, nil, capture.Environment{Logger: zaptest.NewLogger(t)})

	go c.Run(t.Context())
	c.Drain()
}

// An agent that has never reached the settings server must log that, but only once.
func TestInitialPollFailureIsLoggedOnce(t *testing.T) {
	var polls atomic.Int64
	server := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		polls.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	config := agentconfig.Default()
	config.SettingsURL = server.URL + "/shop/churn"
	core, logs := observer.New(zap.InfoLevel)
	c := capture.New(config, nil, capture.Environment{
		Logger:       zap.New(core),
		Pod:          event.Pod{Service: "shop/churn"},
		PollInterval: 10 * time.Millisecond,
	})

	go c.Run(t.Context())
	agenttest.Eventually(t, "the agent has polled three times", func() bool { return polls.Load() >= 3 })
	c.Drain()

	if got := logs.FilterMessageSnippet("failed to poll dynamic settings").Len(); got != 1 {
		t.Errorf("got %d log entries about the failed polls, want 1", got)
	}
}
