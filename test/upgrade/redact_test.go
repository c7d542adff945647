//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"crypto/ed25519"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// beforeKeep is the last commit whose sidecar redacts, and does not know redact.keep.
var beforeKeep = Build{commit: "15bcf52580b819cd21ff5f5188b587b999999b7e"}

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
	must(t, checkCommit(root(t), beforeKeep.commit))
	var spec loggerspec.Spec
	spec.Redact = &loggerspec.Redact{Values: []string{"email"}, Keep: []string{"help@example.com"}}
	settings, problems := loggerspec.Resolve(spec, metadata.Object{}, loggerspec.DefaultPolicy())
	if len(problems) > 0 {
		t.Fatal(problems)
	}

	for build, want := range map[Build]string{
		beforeKeep: "Ask <EMAIL_ADDRESS> about <EMAIL_ADDRESS>",
		Current:    "Ask help@example.com about <EMAIL_ADDRESS>",
	} {
		t.Run(build.String(), func(t *testing.T) {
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
		})
	}
}

func TestUpgradeDoesNotRedactASpoolTwice(t *testing.T) {
	t.Parallel()
	must(t, checkCommit(root(t), beforeKeep.commit))
	// The pattern matches its own placeholder, so a second pass would nest it.
	const rules = "patterns: ['Hello=Hello']"
	for name, current := range map[string]string{"same rules": rules, "new exception": rules + ", keep: [other]"} {
		t.Run(name, func(t *testing.T) {
			receiver := new(sink)
			flags := startEndpoints(t, receiver)
			spool := fillSpool(t, beforeKeep, append(flags, "--settings={redact: {"+rules+"}}"))

			receiver.swap(map[string]event{})
			agent, _ := startAgent(t, Current, spool, append(flags, "--settings={redact: {"+current+"}}"))
			agent.await("it had delivered the spool", receiver.isComplete)

			if got := receiver.countBodies(`"<Hello>."`); got != spooledExchanges {
				t.Errorf("got %d responses that were redacted once, want %d", got, spooledExchanges)
			}
		})
	}
}
