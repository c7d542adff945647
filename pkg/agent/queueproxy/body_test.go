/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	knativehttp "knative.dev/serving/pkg/http"
	"knative.dev/serving/pkg/queue/sharedmain"
)

func TestEarlyResponseDoesNotWaitForTheUpload(t *testing.T) {
	fullDuplex := func(next http.Handler) *httptest.Server {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_ = http.NewResponseController(w).EnableFullDuplex()
			next.ServeHTTP(w, r)
		}))
		t.Cleanup(server.Close)
		return server
	}
	model := fullDuplex(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.CopyN(io.Discard, r.Body, 1)
		w.Header().Set("Connection", "close")
		http.Error(w, "no", http.StatusUnauthorized)
	}))
	modelURL, _ := url.Parse(model.URL)
	// The pod does not log, because every Revision of a cluster runs the same queue-proxy.
	defaults := &sharedmain.Defaults{ProxyHandler: httputil.NewSingleHostReverseProxy(modelURL)}
	new(Extension).extend(defaults, filepath.Join(t.TempDir(), "annotations"), 0)

	conn, err := net.Dial("tcp", fullDuplex(defaults.ProxyHandler).Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: model\r\nContent-Length: 1000\r\n\r\nabc")

	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || response.StatusCode != http.StatusUnauthorized {
		t.Fatalf("got %v, %v, want the model's 401", response, err)
	}
}

// Knative's metrics wrap the writer in a recorder that takes the first status for the final one.
func TestStatusSurvivesContinue(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		http.Error(w, "no", http.StatusUnprocessableEntity)
	}))
	defer model.Close()
	modelURL, _ := url.Parse(model.URL)
	proxy := keepBodyOpen(httputil.NewSingleHostReverseProxy(modelURL))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy.ServeHTTP(knativehttp.NewResponseRecorder(w, http.StatusOK), r)
	}))
	defer server.Close()

	request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, strings.NewReader("audio"))
	request.Header.Set("Expect", "100-continue")
	response, err := server.Client().Do(request)
	if err != nil || response.StatusCode != http.StatusUnprocessableEntity {
		t.Fatalf("got %v, %v, want the model's 422", response, err)
	}
	response.Body.Close()
}
