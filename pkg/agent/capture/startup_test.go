/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

type echoTransport struct{}

func (echoTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func echo(t *testing.T, c *capture.Capture, body string) {
	t.Helper()
	request := httptest.NewRequest(http.MethodPost, "/predict", strings.NewReader(body))
	response, err := c.Transport(echoTransport{}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, response.Body)
	response.Body.Close()
}

// startWithoutController starts a Capture whose polls fail at once, without a socket.
func startWithoutController(t *testing.T, profile agentconfig.Profile) (*capture.Capture, *observer.ObservedLogs) {
	config := agentconfig.Default()
	config.Settings = agentconfig.Settings{Profile: profile, Sink: agentconfig.Destination{URL: agentconfig.Unresolved}}
	config.SettingsURL = "http://127.0.0.1:99999/models/m"
	config.BufferBytes = 4 << 20
	core, logs := observer.New(zap.WarnLevel)
	c := capture.New(config, nil, capture.Environment{Logger: zap.New(core), Pod: event.Pod{Service: "models/m"}})
	go c.Run(t.Context())
	<-c.SettingsSynced()
	return c, logs
}

func TestEventsWaitFiveMinutesForSettings(t *testing.T) {
	for _, profile := range []agentconfig.Profile{agentconfig.ProfileSidenote, agentconfig.ProfileKServe} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c, logs := startWithoutController(t, profile)
			defer c.Drain()
			echo(t, c, "{}")
			if waited := time.Since(start); waited != 0 {
				t.Errorf("%s: the request waited for %v on the fake clock, want no wait", profile, waited)
			}

			time.Sleep(59 * time.Second)
			if status := c.Status(); status.Pending() != 2 || status.Backlog != "" || logs.Len() > 0 {
				t.Errorf("%s: got %+v after 59 s, want two pending events and no warning", profile, status)
			}

			time.Sleep(2 * time.Second)
			if got := c.Status().Backlog; got != "settings" || logs.FilterMessageSnippet("no settings").Len() != 1 {
				t.Errorf("%s: got the cause %q and the log %v after 61 s, want the settings", profile, got, logs.All())
			}

			time.Sleep(238 * time.Second)
			if got := c.Status().Unbuilt; got.Count != 2 || int(got.OldestSeconds+0.5) != 299 {
				t.Errorf("%s: got %+v after 299 s, want both events to wait", profile, got)
			}
			if blame := logs.FilterMessageSnippet("sink"); blame.Len() > 0 {
				t.Errorf("%s: got the warnings %v about a sink that was never tried", profile, blame.All())
			}

			time.Sleep(2 * time.Second)
			status := c.Status()
			counts := status.Omitted
			if profile == agentconfig.ProfileKServe {
				counts = status.Events.Lost
			}
			if status.Settings.Waiting || counts["settings"] != 2 {
				t.Errorf("%s: got %+v after 301 s, want both events counted for the reason settings", profile, status)
			}
		})
	}
}

// An early end of the wait would lose every event in KServe's format.
func TestKServeFormatShedsWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, logs := startWithoutController(t, agentconfig.ProfileKServe)
		defer c.Drain()
		for range 100 {
			echo(t, c, strings.Repeat("a", 30<<10))
			time.Sleep(100 * time.Millisecond)
		}

		status := c.Status()
		if !status.Settings.Waiting || status.Events.Lost["shed"] == 0 || status.Backlog != "settings" {
			t.Errorf("got %+v, want shedding because of the settings", status)
		}
		if got := logs.FilterMessageSnippet("shedding exchanges because the sidecar has no settings").Len(); got != 1 {
			t.Errorf("got the log %v, want one warning that names the settings", logs.All())
		}
	})
}

const privateBody = `{"mail":"ann@example.com"}`

func startWithFile(t *testing.T, path string) (*capture.Capture, *agenttest.Sink) {
	sink := agenttest.NewSink(t)
	config := agentconfig.Default()
	config.Settings.Sink.URL, config.SettingsURL = sink.URL, "file://"+path
	c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop(), PollInterval: 10 * time.Millisecond})
	go c.Run(t.Context())
	t.Cleanup(c.Drain)
	return c, sink
}

// A FIFO blocks reads until it has a writer, like a file on a hung network mount. It then fails them, because it cannot
// seek.
func TestEventsWaitForSlowFile(t *testing.T) {
	tests := map[string]struct{ settings, wantData, wantOmitted string }{
		"rules":   {settings: "redact: {values: [email]}", wantData: `{"mail":"<EMAIL_ADDRESS>"}`},
		"invalid": {settings: "mode: [", wantOmitted: "policy"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "settings")
			if err := syscall.Mkfifo(path, 0o600); err != nil {
				t.Fatal(err)
			}
			c, sink := startWithFile(t, path)
			<-c.SettingsSynced()
			echo(t, c, privateBody)
			if status := c.Status(); !status.Settings.Waiting || status.Pending() != 2 {
				t.Errorf("got %+v, want two events that wait", status)
			}

			writer, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer writer.Close()
			replaceFile(t, path, test.settings)
			writer.Close()

			got := sink.WaitForKind("request")
			if string(got.Data()) != test.wantData || got.Attribute("omitted") != test.wantOmitted {
				t.Errorf("got the data %q and omitted=%q, want %+v", got.Data(), got.Attribute("omitted"), test)
			}
		})
	}
}

func replaceFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func TestOversizedFileOmitsBodies(t *testing.T) {
	const limit = 1 << 20
	ofSize := func(size int) string { return "{}" + strings.Repeat(" ", size-2) }
	path := filepath.Join(t.TempDir(), "settings")
	replaceFile(t, path, ofSize(limit+1))
	c, sink := startWithFile(t, path)
	echo(t, c, privateBody)
	if got := sink.WaitForKind("request"); len(got.Data()) > 0 {
		t.Errorf("got the data %q, want none", got.Data())
	}

	// The last step returns to settings that the sidecar has seen before.
	for _, size := range []int{limit, limit + 1, limit} {
		replaceFile(t, path, ofSize(size))
		agenttest.Eventually(t, "only the oversized file is invalid and bans bodies", func() bool {
			settings := c.Status().Settings
			return settings.Invalid == (size > limit) && (settings.Payload == agentconfig.PayloadAll) == (size <= limit)
		})
	}
}

// The kubelet mounts a directory in place of a subPath that an optional ConfigMap lacks.
func TestAbsentFileKeepsBodies(t *testing.T) {
	for _, path := range []string{t.TempDir(), filepath.Join(t.TempDir(), "settings")} {
		c, sink := startWithFile(t, path)
		echo(t, c, privateBody)
		if got := string(sink.WaitForKind("request").Data()); got != privateBody {
			t.Errorf("%s: got the data %q, want the body", path, got)
		}
	}
}

// A link to itself fails to open even for root, unlike a file without permissions.
func TestUnreadableFileOmitsBodies(t *testing.T) {
	path := filepath.Join(t.TempDir(), "settings")
	if err := os.Symlink(path, path); err != nil {
		t.Fatal(err)
	}
	c, sink := startWithFile(t, path)
	echo(t, c, privateBody)
	c.Drain()

	if got := sink.WaitForKind("request"); len(got.Data()) > 0 || got.Attribute("omitted") != "settings" {
		t.Errorf("got the data %q and omitted=%q, want no data because of the settings", got.Data(), got.Attribute("omitted"))
	}
}
