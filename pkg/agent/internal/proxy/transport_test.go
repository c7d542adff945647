/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// A stalled upload may hold the one buffer for large requests. Others must neither wait for it nor share it.
func TestUploadPassesAStalledOne(t *testing.T) {
	const size = 1 << 20
	hasBegun := make(chan struct{}, 2)
	_, proxyURL := startProxy(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first := make([]byte, size/2)
		_, _ = io.ReadFull(r.Body, first)
		hasBegun <- struct{}{}
		rest, _ := io.ReadAll(r.Body)
		_, _ = w.Write(append(first, rest...))
	}), 2, zap.NewNop())
	upload := func(body io.Reader, letter string) {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, proxyURL, body)
		request.ContentLength = size
		response, err := agenttest.HTTP1Client(t).Do(request)
		if err != nil {
			t.Error(err)
			return
		}
		defer response.Body.Close()
		if got, _ := io.ReadAll(response.Body); string(got) != strings.Repeat(letter, size) {
			t.Errorf("the model got %d bytes, of which %d are %s", len(got), strings.Count(string(got), letter), letter)
		}
	}

	stalled, client := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		upload(stalled, "a")
	}()
	_, _ = io.WriteString(client, strings.Repeat("a", size/4*3))
	<-hasBegun
	upload(strings.NewReader(strings.Repeat("b", size)), "b")
	_, _ = io.WriteString(client, strings.Repeat("a", size/4))
	client.Close()
	<-done
}

func TestOnlyValidTrailerNamesAreForwarded(t *testing.T) {
	_, proxyURL := startProxy(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
	}), 1, zap.NewNop())
	for name, isValid := range map[string]bool{"Digest": true, "Dig est": false} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(proxyURL, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: m\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n"+
			"Trailer: "+name+"\r\n\r\n1\r\nx\r\n0\r\n\r\n")
		if response, _ := io.ReadAll(conn); strings.HasPrefix(string(response), "HTTP/1.1 200") != isValid {
			t.Errorf("trailer %q: got the response %q, want the model's: %t", name, response, isValid)
		}
	}
}

// uvicorn keeps the connection alive after a refusal, and writes the header and the body separately.
func TestRefusalOfAnUploadArrivesWhole(t *testing.T) {
	hasHeader := make(chan struct{})
	_, proxyURL := startProxy(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 401 Unauthorized\r\nContent-Length: 7\r\n\r\n")
		<-hasHeader
		_, _ = io.WriteString(conn, "refused")
	}), 1, zap.NewNop())

	request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, proxyURL, strings.NewReader("x"))
	request.Header.Set("Expect", "100-continue")
	response, err := agenttest.HTTP1Client(t).Do(request)
	close(hasHeader)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if got, err := io.ReadAll(response.Body); string(got) != "refused" {
		t.Errorf("got %q and the error %v, want the body of the refusal", got, err)
	}
}
