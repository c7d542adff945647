/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"bufio"
	"cmp"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// startTrustedServer starts a TLS server that this process trusts, and returns its host and port. Go reads
// SSL_CERT_FILE only once, so every test that verifies a certificate must call it first.
func startTrustedServer(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("needs SSL_CERT_FILE")
	}
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	t.Setenv("SSL_CERT_FILE", writeManifest(t, string(certificate)))
	return server.Listener.Addr().String()
}

// serveGateway describes each request in the header Seen, and redirects to the request's header Redirect-To.
func serveGateway(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != "" && r.URL.Path == "/api/v1/realtime" {
		agenttest.EchoTunnel(w, r)
		return
	}
	seen := fmt.Sprintln(r.Host, r.RequestURI, r.Header.Get("Authorization"), r.Header.Get("Origin"))
	w.Header().Set("Seen", strings.Join(strings.Fields(seen), " "))
	if location := r.Header.Get("Redirect-To"); location != "" {
		w.Header().Set("Location", location)
		w.WriteHeader(http.StatusTemporaryRedirect)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"Paris."},"finish_reason":"stop"}]}`)
}

func TestHostedTarget(t *testing.T) {
	const (
		basicAuth = "Basic dTpoaWRkZW4=" // u:hidden
		chat      = "TARGET /api/v1/chat/completions?key=hidden " + basicAuth
	)
	host := startTrustedServer(t, serveGateway)
	dir := t.TempDir()
	targetURL := "https://u:hidden@" + host + "/api/v1?key=hidden"
	output, stop := startDev(t, dev.Options{Targets: []string{targetURL}, SaveDir: dir, Full: true})
	agentHost := waitForMatch(t, output, `OPENAI_BASE_URL=http://(\S+)/v1`)
	expand := strings.NewReplacer("TARGET", host, "AGENT", agentHost).Replace

	tests := []struct{ path, host, header, value, wantSeen, wantLocation string }{
		{path: "/chat/completions", wantSeen: chat},
		{path: "/v1/chat/completions", wantSeen: chat},
		{path: "/api/v1/chat/completions", wantSeen: chat},
		{path: "/", wantSeen: "TARGET /api/v1?key=hidden " + basicAuth},
		{path: "/a%2Fb?x=1;y", wantSeen: "TARGET /api/v1/a%2Fb?x=1;y&key=hidden " + basicAuth},
		{
			path: "/a?key=hidden2", header: "Authorization", value: "Bearer hidden3",
			wantSeen: "TARGET /api/v1/a?key=hidden2 Bearer hidden3",
		},
		{path: "/chat/completions", header: "Origin", value: "http://AGENT", wantSeen: chat + " https://TARGET"},
		{path: "/a", header: "Origin", value: "http://example.com", wantSeen: "TARGET /api/v1/a http://example.com"},
		{path: "/a", header: "Sec-Fetch-Site", value: "cross-site", wantSeen: "TARGET /api/v1/a"},
		{path: "/a", header: "Sec-Fetch-Site", value: "same-site", wantSeen: "TARGET /api/v1/a"},
		{path: "/a", header: "Sec-Fetch-Site", value: "same-origin", wantSeen: "TARGET /api/v1/a?key=hidden " + basicAuth},
		{path: "/a", header: "Sec-Fetch-Site", value: "none", wantSeen: "TARGET /api/v1/a?key=hidden " + basicAuth},
		{path: "/a", host: "example.com", wantSeen: "example.com /api/v1/a"},
		{header: "Redirect-To", value: "https://TARGET/api/v1/b?c", wantLocation: "http://AGENT/api/v1/b?c"},
		{header: "Redirect-To", value: "/api/v1/b", wantLocation: "/api/v1/b"},
		{header: "Redirect-To", value: "/login", wantLocation: "https://TARGET/login"},
		{header: "Redirect-To", value: "https://example.com/api/v1/b", wantLocation: "https://example.com/api/v1/b"},
	}
	for protocol, newClient := range agenttest.Clients {
		client := newClient(t)
		for _, test := range tests {
			body := strings.NewReader(`{"model":"m","messages":[{"role":"user","content":"Capital of France?"}]}`)
			request, err := http.NewRequest(http.MethodPost, "http://"+agentHost+test.path, body)
			if err != nil {
				t.Fatal(err)
			}
			request.Host = test.host
			request.Header.Set(cmp.Or(test.header, "Unused"), expand(test.value))
			response, err := client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			agenttest.ReadAll(t, response)
			response.Body.Close()

			if got, want := response.Header.Get("Seen"), expand(test.wantSeen); want != "" && got != want {
				t.Errorf("%s %s: the target got %q, want %q", protocol, test.path, got, want)
			}
			if got, want := response.Header.Get("Location"), expand(test.wantLocation); got != want {
				t.Errorf("%s: got a redirect to %q, want %q", protocol, got, want)
			}
		}
	}
	checkWebSocketEchoes(t, agentHost)

	stop()
	checkSavedChats(t, dir, 4*len(agenttest.Clients))
	if got := output.String(); strings.Contains(got, "hidden") || !strings.Contains(got, "Paris.") {
		t.Errorf("got output\n%s\nwant the answer and no credentials", got)
	}
}

func checkWebSocketEchoes(t *testing.T, agentHost string) {
	t.Helper()
	conn, err := net.Dial("tcp", agentHost)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "GET /v1/realtime HTTP/1.1\r\nHost: localhost\r\n"+
		"Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, nil)
	if err != nil || response.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("got response %v and error %v, want status 101", response, err)
	}
	defer response.Body.Close()

	fmt.Fprint(conn, "ping\n")
	if got, err := reader.ReadString('\n'); !strings.Contains(got, "ping") {
		t.Errorf("got %q and error %v, want the echo of ping", got, err)
	}
}

// checkSavedChats checks that the chat requests in a saved table were decoded, and that it has no credentials.
func checkSavedChats(t *testing.T, dir string, want int) {
	t.Helper()
	decoded := 0
	for exchange, err := range openSavedTable(t, dir).Select(t.Context(), table.Query{}) {
		if err != nil {
			t.Fatal(err)
		}
		if row := fmt.Sprintf("%+v", exchange); strings.Contains(row, "hidden") {
			t.Errorf("got credentials in the row %s", row)
		}
		if strings.HasSuffix(exchange.Path, "/chat/completions") && exchange.Input == "Capital of France?" {
			decoded++
		}
	}
	if decoded != want {
		t.Errorf("got %d decoded chat requests, want %d", decoded, want)
	}

	state, err := os.ReadFile(filepath.Join(dir, "state.json"))
	if !strings.Contains(string(state), "/api/v1") || strings.Contains(string(state), "hidden") {
		t.Errorf("got state %s and error %v, want the target's URL without credentials", state, err)
	}
}

func TestTargetAtV1KeepsItsOtherRoutes(t *testing.T) {
	model := agenttest.Serve(t, http.HandlerFunc(serveGateway))
	output, _ := startDev(t, dev.Options{Targets: []string{model.URL + "/v1/"}})
	agentURL := waitForMatch(t, output, agentURLPattern)

	for _, path := range []string{"/v1/models", "/api/tags"} {
		response, err := http.Get(agentURL + path)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if got, want := "http://"+response.Header.Get("Seen"), model.URL+" "+path; got != want {
			t.Errorf("the target got %q, want %q", got, want)
		}
	}
}

func TestUntrustedTarget(t *testing.T) {
	startTrustedServer(t, serveGateway)
	certificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	model := agenttest.ServeTLS(t, agenttest.Predictor(), certificate)
	output, _ := startDev(t, dev.Options{Targets: []string{model.URL}})
	waitForMatch(t, output, "Its certificate is not trusted.*SSL_CERT_FILE")

	response, err := http.Post(waitForMatch(t, output, downURLPattern), "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body := agenttest.ReadAll(t, response)
	if response.StatusCode != http.StatusBadGateway || !strings.Contains(body, "failed to verify certificate") {
		t.Errorf("got %d %q, want 502 with the reason", response.StatusCode, body)
	}
}
