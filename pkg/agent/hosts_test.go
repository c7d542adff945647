/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/dnstest"
)

// slowHost takes longer to look up than a resolver waits before it asks again.
const slowHost = "slow.localhost"

func init() {
	net.DefaultResolver = dnstest.NewResolver(map[string]dnstest.Host{
		slowHost: {Addresses: []string{"127.0.0.1"}, Delay: 6 * time.Second},
	})
}

func TestSlowLookupOnlyDelaysEventsAndPolls(t *testing.T) {
	t.Parallel()
	// The lookup of the last poll outlives the agent. Wait for its end, or TestMain would report a leak.
	t.Cleanup(func() { _, _ = net.DefaultResolver.LookupIPAddr(context.Background(), slowHost) })
	slow := strings.NewReplacer("127.0.0.1", slowHost).Replace
	server := newFakeSettingsServer(t)
	server.setSettings("payload: None")
	sink := agenttest.NewSink(t)
	// With a single attempt, an event cannot get through by joining the lookup of another.
	h := newHarness(t, agenttest.WithSink(sink), agenttest.WithSettings("delivery: {timeout: 5s, retry: 0}"),
		agenttest.WithArgs("--sink="+slow(sink.URL), slow(server.urlFlag(testService)), rootFlag))

	h.Post(predictPath, "{}")
	sink.WaitForEvents(2)
	agenttest.Eventually(t, "the settings have arrived", func() bool {
		return strings.Contains(h.Logs.String(), `"payload":"None"`)
	})
	if events := h.WaitIdle().Events; events.Retried > 0 || strings.Contains(h.Logs.String(), "failed to poll") {
		t.Errorf("got %+v, want no failed attempt or poll. The log:\n%s", events, h.Logs)
	}
}

func TestHandWrittenCA(t *testing.T) {
	certificate, certPEM := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	ca := fmt.Sprintf("caCerts: %q", certPEM)
	folded := fmt.Sprintf("caCerts: %q", strings.ReplaceAll(certPEM, "\n", " "))
	const noCertificate = "caCerts: must contain a PEM-encoded certificate; to fix:"
	const noURL = "url: must be set together with the other fields; to fix:"

	// Each case delivers its events. URL stands for the sink's.
	for name, test := range map[string]struct {
		settings, file      string
		hasSinkFlag, hasTLS bool
		wantError           string
	}{
		"--sink has the same URL":       {settings: "sink: {url: URL, " + ca + "}", hasSinkFlag: true, hasTLS: true},
		"--sink has another URL":        {settings: "sink: {url: http://other}", hasSinkFlag: true},
		"file":                          {file: "sink: {url: URL, " + ca + "}", hasTLS: true},
		"no URL":                        {settings: "sink: {" + ca + "}", hasSinkFlag: true, wantError: noURL},
		"no URL in a file":              {file: "sink: {" + ca + "}", hasSinkFlag: true, wantError: noURL},
		"path":                          {settings: "sink: {url: URL, caCerts: /ca.crt}", wantError: noCertificate},
		"folded lines in the only file": {file: "sink: {url: URL, " + folded + "}", wantError: noCertificate},
		"misspelled URL in a file":      {file: "sink: {uri: http://other}", hasSinkFlag: true, wantError: noURL},
		"CA for another URL than --sink": {
			settings: "sink: {url: http://other, " + ca + "}", hasSinkFlag: true, wantError: "sink.caCerts: is ignored",
		},
		"file keeps the earlier sink": {
			settings: "sink: {url: URL, " + ca + "}", file: "sink: {url: URL, " + folded + "}", hasTLS: true,
			wantError: noCertificate,
		},
		"dead letter sink": {
			settings: "sink: {url: URL}\ndelivery: {deadLetterSink: {" + ca + "}}", wantError: "deadLetterSink." + noURL,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var sinkOptions []agenttest.SinkOption
			if test.hasTLS {
				sinkOptions = append(sinkOptions, agenttest.WithTLS(certificate))
			}
			sink := agenttest.NewSink(t, sinkOptions...)
			expand := strings.NewReplacer("url: URL", "url: "+sink.URL).Replace
			options := []agenttest.Option{agenttest.WithSink(sink), agenttest.WithSettings(expand(test.settings))}
			if !test.hasSinkFlag {
				options = append(options, agenttest.WithoutSink)
			}
			if test.file != "" {
				mountDir := t.TempDir()
				updateConfigMapVolume(t, mountDir, expand(test.file))
				options = append(options, agenttest.WithArgs("--settings-url=file://"+mountDir+"/settings"))
			}
			h := newHarness(t, options...)

			agenttest.Eventually(t, "an event has arrived", func() bool {
				h.Post(predictPath, "{}")
				return len(sink.Events()) > 0
			})
			agenttest.Eventually(t, "the mistake is logged", func() bool {
				return strings.Contains(h.Logs.String(), test.wantError)
			})
			if got := h.Status().SettingsErrors; (got > 0) != (test.wantError != "") {
				t.Errorf("got %d settings errors, want the error %q", got, test.wantError)
			}
		})
	}
}

func TestSpoolBelongsToOneSidecar(t *testing.T) {
	t.Parallel()
	spoolFlag := agenttest.WithArgs("--spool-dir=" + t.TempDir())
	isFailing := func(h *agenttest.Harness) bool { return strings.Contains(h.AdminBody("/status"), `"spoolFailing"`) }
	old := newHarness(t, spoolFlag, agenttest.WithSink(agenttest.NewSink(t, agenttest.StartUnavailable)))
	old.Post(predictPath, "{}")
	agenttest.Eventually(t, "the events are spooled", func() bool { return old.Status().Events.Spooled == 2 })

	next := newHarness(t, spoolFlag)
	agenttest.Eventually(t, "the conflict is counted", func() bool {
		return metricValue(t, next, "sidenote_spool_errors_total") > 0 && isFailing(next)
	})
	next.Post(predictPath, "{}")
	events := next.WaitIdle().Events
	if events.Sent != 2 || events.Recovered != 0 || !isFailing(next) || isFailing(old) {
		t.Errorf("got %+v, want only the sidecar's own events, and only its spool to fail", events)
	}

	old.Kill()
	next.Sink.WaitForEvents(4)
	agenttest.Eventually(t, "the spool works", func() bool { return !isFailing(next) })
	if !strings.Contains(next.Logs.String(), "another sidecar uses it") {
		t.Errorf("the log does not name the conflict:\n%s", next.Logs)
	}
}

// Once the sink is back, no write follows that could show that the disk has room again.
func TestSpoolStopsFailingAfterAnOutage(t *testing.T) {
	t.Parallel()
	sink := agenttest.NewSink(t, agenttest.StartUnavailable)
	directory := t.TempDir()
	if err := os.MkdirAll(directory+"/unfinished/in-the-way", 0o700); err != nil {
		t.Fatal(err)
	}
	h := newHarness(t, agenttest.WithArgs("--spool-dir="+directory), agenttest.WithSink(sink))
	isFailing := func() bool { return strings.Contains(h.AdminBody("/status"), `"spoolFailing"`) }

	h.Post(predictPath, "{}")
	agenttest.Eventually(t, "a write has failed", isFailing)
	sink.Recover()
	agenttest.Eventually(t, "the spool no longer counts as failing", func() bool { return !isFailing() })
}

func TestAcceptedTLSVersions(t *testing.T) {
	tlsDir := t.TempDir()
	roots := writeCertificate(t, tlsDir)
	h := newHarness(t, agenttest.WithArgs("--tls-dir="+tlsDir))

	for version, want := range map[uint16]bool{tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true} {
		conn, err := tls.Dial("tcp", h.Address(), &tls.Config{RootCAs: roots, MinVersion: version, MaxVersion: version})
		if err == nil {
			conn.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: got the error %v, want success: %t", tls.VersionName(version), err, want)
		}
	}
}

func TestRayServeRoutesAreAHealthCheck(t *testing.T) {
	h := newHarness(t)
	h.Do(http.MethodGet, "/-/routes", nil, nil)
	h.Post("/-/routes", "{}")
	if events := h.WaitIdle().Events; events.Sent != 2 {
		t.Errorf("got %+v, want only the events of the POST", events)
	}
}
