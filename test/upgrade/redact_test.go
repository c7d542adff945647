//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"crypto/ed25519"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// beforeKeep is the last commit whose sidecar redacts, and does not know redact.keep.
var beforeKeep = Build{commit: "15bcf52580b819cd21ff5f5188b587b999999b7e"}

// commitsSince returns a commit of the list, and the later ones.
func commitsSince(first Build) []Build {
	commits := listedCommits()
	return commits[slices.Index(commits, first):]
}

// serveSettings plays the controller of the service shop/chat, and returns the flags with which a sidecar polls it.
func serveSettings(t *testing.T, settings *agentconfig.Settings) []string {
	root := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		poll := agentconfig.Poll{
			Service: "shop/chat", Nonce: r.Header.Get(agentconfig.NonceHeader), ETag: r.Header.Get("If-None-Match"),
		}
		signed := agentconfig.Sign(root, poll, `"1"`, settings.Marshal())
		w.Header().Set("ETag", signed.ETag)
		w.Header().Set(agentconfig.SignatureHeader, signed.Signature)
		_, _ = w.Write(signed.YAML)
	}))
	t.Cleanup(controller.Close)
	return []string{"--settings-url", controller.URL + "/shop/chat", "--settings-root", agentconfig.FormatRoot(root)}
}

// startEndpoints starts a model and a sink, and returns the flags that name them.
func startEndpoints(t *testing.T, receiver *sink) []string {
	sinkServer, model := httptest.NewServer(receiver), httptest.NewServer(http.HandlerFunc(serveMessage))
	t.Cleanup(sinkServer.Close)
	t.Cleanup(model.Close)
	return []string{"--sink", sinkServer.URL, "--target", model.URL}
}

// countBodies returns how many of the received events have a text in their data.
func (s *sink) countBodies(text string) (count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.events {
		if strings.Contains(string(e.body), text) {
			count++
		}
	}
	return count
}

func TestUpgradeLeavesOldSidecarsRedactingDespiteKeep(t *testing.T) {
	t.Setenv("SERVING_NAMESPACE", "shop")
	t.Setenv("K_SERVICE", "chat")
	var spec loggerspec.Spec
	spec.Redact = &loggerspec.Redact{Values: []string{"email"}, Keep: []string{"help@example.com"}}
	settings, problems := loggerspec.Resolve(spec, metadata.Object{}, loggerspec.DefaultPolicy())
	if len(problems) > 0 {
		t.Fatal(problems)
	}

	test := func(t *testing.T, build Build, want string) {
		receiver := &sink{events: map[string]event{}}
		flags := append(startEndpoints(t, receiver), serveSettings(t, settings)...)
		agent, address := startAgent(t, build, t.TempDir(), append(flags, "--settings", string(settings.Marshal())))
		agent.await("it was listening", func() bool { return isListening(address) })
		for range spooledExchanges {
			body := []byte(`{"prompt": "Ask help@example.com about ada@example.com"}`)
			send(http.MethodPost, "http://"+address+"/v1/completions", http.Header{"Content-Type": {"application/json"}}, body)
		}
		agent.await("it had sent the events", receiver.isComplete)

		if got := receiver.countBodies(want); got != spooledExchanges {
			agent.fail("has not sent each request with " + want)
		}
	}
	t.Run(Current.String(), func(t *testing.T) { test(t, Current, "Ask help@example.com about <EMAIL_ADDRESS>") })
	forEachBuilt(t, commitsSince(beforeKeep), func(t *testing.T, old Build) {
		if old == beforeKeep {
			test(t, old, "Ask <EMAIL_ADDRESS> about <EMAIL_ADDRESS>")
		} else {
			test(t, old, "Ask help@example.com about <EMAIL_ADDRESS>")
		}
	})
}

func TestUpgradeDoesNotRedactASpoolTwice(t *testing.T) {
	t.Parallel()
	redacted := storedData[string]{name: "redacted-spool", write: func(t *testing.T, writer Build, dir string) string {
		// The pattern matches its own placeholder, so a second pass would nest it.
		const rules = "patterns: ['Hello=Hello']"
		fillSpool(t, writer, dir, "--settings={redact: {"+rules+"}}")
		return rules
	}}
	redacted.forEach(t, commitsSince(beforeKeep), func(t *testing.T, spool, rules string) {
		for name, current := range map[string]string{"same rules": rules, "new exception": rules + ", keep: [other]"} {
			t.Run(name, func(t *testing.T) {
				dir := t.TempDir()
				must(t, os.CopyFS(dir, os.DirFS(spool)))
				receiver := &sink{events: map[string]event{}}
				agent, _ := startAgent(t, Current, dir, append(startEndpoints(t, receiver), "--settings={redact: {"+current+"}}"))
				agent.await("it had delivered the spool", receiver.isComplete)

				if got := receiver.countBodies(`"<Hello>."`); got != spooledExchanges {
					t.Errorf("got %d responses that were redacted once, want %d", got, spooledExchanges)
				}
			})
		}
	})
}

// TestUpgradeKeepsTheRedactionOfATable starts this checkout without flags, so only policy.json can tell it the rules.
func TestUpgradeKeepsTheRedactionOfATable(t *testing.T) {
	t.Parallel()
	store := func(s *server, number int) (request string) {
		s.send(exchange{
			number: number, start: endedMonth, request: chat(message("user", "Ask help@example.com about ada@example.com")),
		})
		return readRows(s.t, s.build, s.ui)[fmt.Sprint("row order-", number, " / input")]
	}
	policy := storedData[string]{name: "policy", write: func(t *testing.T, writer Build, dir string) string {
		var flags []string
		if writer != beforeKeep {
			flags = []string{"--redact-keep=help@example.com"}
		}
		old := startServer(t, writer, dir, nil, flags...)
		defer old.stop()
		return store(old, 101)
	}}
	policy.forEach(t, commitsSince(beforeKeep), func(t *testing.T, dir, want string) {
		got := store(startPlainServer(t, Current, dir, nil), 102)
		if got != want || !strings.Contains(got, "<EMAIL_ADDRESS>") {
			t.Errorf("got the input %q, want %q with an address redacted", got, want)
		}
	})
}
