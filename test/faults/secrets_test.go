//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// canaries are unique strings that stand in for confidential data.
type canaries struct {
	// Credentials must never appear in any output. The only exception is the token in requests to the sink.
	authorization      string
	proxyAuthorization string
	cookie             string
	apiKey             string
	query              string
	sinkToken          string

	// Payload data belongs in events, but not in logs, metrics or /status.
	path     string
	body     string
	metadata string
	// headerValue is sent in the headers that become event attributes, such as Content-Type.
	headerValue string
}

func newCanaries(rng *rand.Rand) canaries {
	newCanary := func(label string) string { return fmt.Sprintf("canary%s%x", label, rng.Uint64()) }
	return canaries{
		authorization:      newCanary("authorization"),
		proxyAuthorization: newCanary("proxyauthorization"),
		cookie:             newCanary("cookie"),
		apiKey:             newCanary("xapikey"),
		query:              newCanary("query"),
		sinkToken:          newCanary("token"),
		path:               newCanary("path"),
		body:               newCanary("body"),
		metadata:           newCanary("metadata"),
		headerValue:        newCanary("header"),
	}
}

func (c canaries) credentials() []string {
	return []string{c.authorization, c.proxyAuthorization, c.cookie, c.apiKey, c.query, c.sinkToken}
}

func (c canaries) all() []string {
	return slices.Concat(c.credentials(), []string{c.path, c.body, c.metadata, c.headerValue, sinkResponseCanary})
}

// TestSecretsDoNotLeak drives the agent through its error paths with canaries in place of confidential data, and then
// searches everything that the agent wrote.
func TestSecretsDoNotLeak(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		secrets := newCanaries(rng)
		tokenDir, token := writeSinkToken(t, secrets.sinkToken)
		tokenHeader := "Authorization:[Bearer " + token + "]" // The format of the sink's request dump.
		spoolDir := t.TempDir()

		h := newHarness(t,
			withSinkTLS(agenttest.NewCertificate(t, time.Now().Add(time.Hour))),
			withDeadLetterSink(newVerifyingSink(t)),
			withSpool(spoolDir),
			withArgs("--token-dir="+tokenDir, "--metadata=team="+secrets.metadata),
		)
		h.sink.enableRequestDump()
		h.deadLetterSink.enableRequestDump()

		triggerSinkErrors(h, rng, secrets)
		spoolContent := readAllFiles(t, spoolDir)
		triggerProxyErrors(h, secrets)
		status := h.AdminBody("/status")
		metrics := h.AdminBody("/metrics")

		h.network.setMode(networkHealthy)
		h.sink.setStatus(http.StatusAccepted)
		h.Signal(syscall.SIGTERM)
		h.Wait()
		logs := h.Logs.String()
		sinkRequests := h.sink.dumpedRequests()

		checkNoCanaries(t, "/status", status, secrets.all())
		checkNoCanaries(t, "/metrics", metrics, secrets.all())
		checkNoCanaries(t, "log", logs, secrets.all())
		checkNoCanaries(t, "spool", spoolContent, secrets.credentials())
		checkNoCanaries(t, "sink requests", strings.ReplaceAll(sinkRequests, tokenHeader, ""), secrets.credentials())
		checkNoCanaries(t, "dead letters", h.deadLetterSink.dumpedRequests(), secrets.credentials())

		// The checks above would pass trivially on empty output.
		checkContains(t, "sink requests", sinkRequests, tokenHeader)
		checkContains(t, "log", logs, shutdownLogMessage)
		checkContains(t, "/metrics", metrics, "sent")
		checkContains(t, "spool", spoolContent, secrets.body)

		if strings.Contains(logs, "panic") {
			t.Error("the agent logged a panic")
		}
	})
}

// writeSinkToken writes a JWT for sinkAudience with the given signature. It returns the directory and the token.
func writeSinkToken(t *testing.T, signature string) (dir, token string) {
	t.Helper()
	header := base64.RawURLEncoding.EncodeToString([]byte(`{}`))
	claims := base64.RawURLEncoding.EncodeToString([]byte(`{"aud":["` + sinkAudience + `"]}`))
	token = header + "." + claims + "." + signature

	dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, agentconfig.TokenFile), []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir, token
}

// triggerSinkErrors sends requests while the sink accepts events, fails at random, rejects them, and is unreachable.
// It leaves events in the spool.
func triggerSinkErrors(h *harness, rng *rand.Rand, secrets canaries) {
	sendCanaryRequest(h, secrets, "text/plain")
	agenttest.Eventually(h.t, "the sink has received the request body", func() bool {
		return strings.Contains(h.sink.dumpedRequests(), secrets.body)
	})

	h.sink.setStatusFunc(func() int {
		return pickOne(rng,
			http.StatusAccepted, http.StatusUnauthorized, http.StatusBadRequest, http.StatusServiceUnavailable)
	})
	for range 10 {
		sendCanaryRequest(h, secrets, "text/plain")
	}

	h.sink.setStatus(http.StatusBadRequest)
	sendCanaryRequest(h, secrets, "text/plain")
	agenttest.Eventually(h.t, "the dead letter sink has received the request body", func() bool {
		return strings.Contains(h.deadLetterSink.dumpedRequests(), secrets.body)
	})

	h.network.setMode(networkReset)
	sendCanaryRequest(h, secrets, "text/plain")
	h.waitUntilSpooled()
}

// triggerProxyErrors causes errors whose messages could quote the traffic of a client or the model.
func triggerProxyErrors(h *harness, secrets canaries) {
	// The model sends extra bytes after its response.
	h.Model.Close()
	h.Model = agenttest.ServeAt(h.t, h.Model.Address, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"+secrets.body)
	}))
	sendCanaryRequest(h, secrets, "text/plain")

	// A client sends a malformed request.
	conn := h.Dial()
	fmt.Fprintf(conn, "POST /%s HTTP/9.9\r\n%s\x00: %s\r\n\r\n", secrets.path, secrets.headerValue, secrets.cookie)
	_, _ = io.Copy(io.Discard, conn)
	conn.Close()

	// The model is down, and the request has a malformed Content-Type.
	h.Model.Close()
	sendCanaryRequest(h, secrets, "text/"+secrets.headerValue+`; "`+secrets.headerValue)
}

// sendCanaryRequest sends a request with canaries in its URL, headers and body. It ignores the outcome.
func sendCanaryRequest(h *harness, secrets canaries, contentType string) {
	url := h.URL + "/v1/" + secrets.path + "?key=" + secrets.query
	req, err := http.NewRequest(http.MethodPost, url, strings.NewReader(secrets.body))
	if err != nil {
		h.t.Fatal("failed to create request:", err)
	}
	req.Header = http.Header{
		"Authorization":       {"Bearer " + secrets.authorization},
		"Proxy-Authorization": {"Basic " + secrets.proxyAuthorization},
		"Cookie":              {"session=" + secrets.cookie},
		"X-Api-Key":           {secrets.apiKey},
		"Content-Type":        {contentType},
		"Traceparent":         {secrets.headerValue},
		requestIDHeader:       {"invalid ID: " + secrets.headerValue},
	}

	h.clients.exchangeCount.Add(1) // waitUntilSpooled waits for the events of the counted exchanges.
	if resp, err := h.clients.http1.RoundTrip(req); err == nil {
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}
}

// checkNoCanaries reports an error for each secret that appears in output, in any of its encodedForms.
func checkNoCanaries(t *testing.T, outputName, output string, secrets []string) {
	t.Helper()
	const contextBytes = 80
	for _, secret := range secrets {
		for _, form := range encodedForms(secret) {
			if i := strings.Index(output, form); i >= 0 {
				t.Errorf("%s: leaked a secret: %q", outputName, output[max(0, i-contextBytes):i+len(form)])
			}
		}
	}
}

func checkContains(t *testing.T, outputName, output, want string) {
	t.Helper()
	if !strings.Contains(output, want) {
		t.Errorf("%s: got %.300q, want it to contain %q", outputName, output, want)
	}
}

// encodedForms returns a secret in plain text, in hexadecimal, and in base64 at each of the three byte alignments.
func encodedForms(secret string) []string {
	forms := []string{secret, hex.EncodeToString([]byte(secret))}

	// The first and last base64 characters also depend on the neighboring bytes, so they are trimmed.
	for offset, leadingChars := range []int{0, 2, 3} {
		encoded := base64.RawStdEncoding.EncodeToString(append(make([]byte, offset), secret...))
		forms = append(forms, encoded[leadingChars:len(encoded)-1])
	}
	return forms
}

// readAllFiles concatenates the names and contents of the files in dir.
func readAllFiles(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	var result strings.Builder
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&result, "%s\n%s\n", entry.Name(), content)
	}
	return result.String()
}
