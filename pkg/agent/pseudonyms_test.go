/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	pseudonymSecret = "made-up-key-of-at-least-32-bytes-0123"
	userFromHeader  = "headers: {userid: X-User}\n"
	userPseudonyms  = userFromHeader + "redact: {pseudonyms: [userid]}\n"
)

// writeKey replaces a key file at once, as the kubelet does, and returns Ada's pseudonym.
func writeKey(t *testing.T, path, secret string) string {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	key, err := pseudonym.ParseKey([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	return key.Pseudonym("ada@example.com")
}

func newKeyFile(t *testing.T) (flag, ada string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	return "--pseudonym-key-file=" + path, writeKey(t, path, pseudonymSecret)
}

func postAsAda(h *agenttest.Harness) {
	header := http.Header{"Content-Type": {contentTypeJSON}, "X-User": {"Ada@example.com"}}
	h.Do(http.MethodPost, predictPath, header, strings.NewReader(`{"user":"ada@example.com"}`))
}

// checkUser expects a number of events apart from reports, all with that userid and without the address.
func checkUser(t *testing.T, events []agenttest.Event, count int, want string) {
	t.Helper()
	for _, e := range events {
		if e.Kind() == "report" {
			continue
		}
		count--
		if text := e.String() + string(e.Data()); e.Attribute("userid") != want || strings.Contains(text, "@example.com") {
			t.Errorf("got %s, want only the user %q", text, want)
		}
	}
	if count != 0 {
		t.Errorf("%d events are missing", count)
	}
}

func TestPseudonymKeyIsReadAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	h := newHarness(t, agenttest.WithSettings(userPseudonyms), agenttest.WithArgs("--pseudonym-key-file="+path))
	status := waitForStatus(t, h, "the key is missing", func(s admin.Status) bool { return s.Settings.LacksPseudonymKey })
	postAsAda(h)
	checkUser(t, waitForNextExchange(h.Sink, 0), 2, "")
	checkRuleCounts(t, h, `{rule="credentials",type="default"} 0`, `{rule="userid",type="pseudonym_without_key"} 2`)

	for i, secret := range []string{pseudonymSecret, "another-" + pseudonymSecret} {
		ada, appliedAt := writeKey(t, path, secret), status.Settings.AppliedAt
		status = waitForStatus(t, h, "the key applies", func(s admin.Status) bool {
			return s.Settings.AppliedAt.After(appliedAt) && !s.Settings.LacksPseudonymKey
		})
		postAsAda(h)
		checkUser(t, waitForExchangeEvents(t, h.Sink, 2*(i+2))[2*(i+1):], 2, ada)
	}
	checkRuleCounts(t, h, `{rule="credentials",type="default"} 0`, `{rule="userid",type="pseudonym"} 4`)

	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, h, "the key is gone", func(s admin.Status) bool { return s.Settings.LacksPseudonymKey })
	logs := h.Logs.String()
	if strings.Count(logs, "has no key") != 2 || strings.Contains(logs, "@example.com") || strings.Contains(logs, pseudonymSecret) {
		t.Errorf("got the log\n%s\nwant two errors, and neither the user nor the key", logs)
	}
}

func TestSpoolHasOnlyPseudonyms(t *testing.T) {
	keyFlag, ada := newKeyFile(t)
	sink, dir := agenttest.NewSink(t, agenttest.StartUnavailable), t.TempDir()
	h := newHarness(t, agenttest.WithSink(sink), agenttest.WithSettings(userPseudonyms+"usageEvents: true"),
		agenttest.WithArgs(keyFlag, "--spool-dir="+dir))
	postAsAda(h)
	waitForStatus(t, h, "the events are spooled", func(s admin.Status) bool { return s.Events.Spooled >= 3 })
	h.Kill()
	h.Wait()

	var stored []byte
	files, _ := filepath.Glob(dir + "/*")
	for _, file := range files {
		content, _ := os.ReadFile(file)
		stored = append(stored, content...)
	}
	if !strings.Contains(string(stored), ada) || strings.Contains(string(stored), "@example.com") {
		t.Errorf("got the spool %q, want only the pseudonym", stored)
	}

	sink.Recover()
	h.Restart()
	// A report can arrive among them, so a count of events does not show that all are there.
	for _, kind := range []string{"request", "response", "usage"} {
		sink.WaitForKind(kind)
	}
	checkUser(t, sink.Events(), 3, ada)
}

func TestPseudonymsReachWaitingEvents(t *testing.T) {
	for name, settings := range map[string]string{
		"valid settings":   userPseudonyms + "usageEvents: true",
		"invalid settings": userPseudonyms + "mode: never",
	} {
		t.Run(name, func(t *testing.T) {
			keyFlag, ada := newKeyFile(t)
			server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
			server.setSettings(userFromHeader + "usageEvents: true")
			h := newHarness(t, agenttest.WithSink(sink), agenttest.WithArgs(keyFlag, server.urlFlag(testService), rootFlag))
			waitForStatus(t, h, "the settings apply", func(s admin.Status) bool { return s.Settings.Source == admin.SourceDynamic })
			postAsAda(h)
			waitForStatus(t, h, "events are retried", func(s admin.Status) bool { return s.Events.Pending >= 3 && s.Events.Retried > 0 })

			server.setSettings(settings)
			waitForStatus(t, h, "the rule applies", func(s admin.Status) bool { return s.Settings.Redacts })
			attempts := sink.AttemptCount()
			waitForStatus(t, h, "the earlier attempts have ended", func(admin.Status) bool { return sink.AttemptCount() > attempts })
			sink.Recover()
			h.WaitIdle()
			checkUser(t, sink.Events(), 3, ada)
		})
	}
}

// The arguments of a Revision can be older than the rule.
func TestNewPodWithoutSettings(t *testing.T) {
	keyFlag, ada := newKeyFile(t)
	for flag, want := range map[string]struct{ user, tenant string }{
		keyFlag:                 {ada, ada},
		keyFlag + ".missing":    {"", "Ada@example.com"},
		"--pseudonym-key-file=": {"Ada@example.com", "Ada@example.com"},
	} {
		server := newFakeSettingsServer(t)
		h := newHarness(t, agenttest.WithSettings("headers: {userid: X-User, sessionid: X-User, tenant: X-User}"),
			agenttest.WithArgs(flag, server.urlFlag(testService), rootFlag))
		postAsAda(h)
		waitForHeldEvents(t, h)
		h.Terminate()
		h.Wait()
		e := h.Sink.WaitForKind("request")
		if e.Attribute("userid") != want.user || e.Attribute("sessionid") != want.user || e.Attribute("tenant") != want.tenant {
			t.Errorf("%s: got %s, want %+v", flag, e, want)
		}
	}
}

// A Revision may mount a key that nobody has created or asked for.
func TestNewPodWithoutKeyKeepsTheUserOnceItHasSettings(t *testing.T) {
	server := newFakeSettingsServer(t)
	h := newHarness(t, agenttest.WithSettings(userFromHeader),
		agenttest.WithArgs("--pseudonym-key-file="+filepath.Join(t.TempDir(), "key"), server.urlFlag(testService), rootFlag))
	postAsAda(h)
	waitForHeldEvents(t, h)
	server.setSettings(userFromHeader)
	if e := h.Sink.WaitForKind("request"); e.Attribute("userid") != "Ada@example.com" || len(e.Data()) == 0 {
		t.Errorf("got %s, want the user and the body", e)
	}
	if logs := h.Logs.String(); strings.Contains(logs, "has no key") {
		t.Errorf("got the log\n%s\nwant no error about the key", logs)
	}
}
