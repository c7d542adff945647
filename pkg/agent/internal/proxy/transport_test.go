/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/url"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestUnsentRequestOutlivesItsSharedConnection(t *testing.T) {
	model := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(w, r.Body)
	}))
	model.Config.Protocols = new(http.Protocols)
	model.Config.Protocols.SetUnencryptedHTTP2(true)
	model.Start()
	defer model.Close()
	transport := newUpstreamTransport(Config{Target: &url.URL{Scheme: "http"}}, zap.NewNop())
	defer transport.http2.CloseIdleConnections()

	// The model ends a connection after the transport has chosen it for the second request.
	hasEnded := false
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		if !info.Reused {
			return
		}
		model.CloseClientConnections()
		hasEnded = true
		for info.Conn.SetDeadline(time.Time{}) == nil {
			time.Sleep(time.Millisecond)
		}
	}}
	for _, want := range []string{"first", "second"} {
		body, bodyWriter := io.Pipe()
		go func() {
			_, _ = io.WriteString(bodyWriter, want)
			bodyWriter.Close()
		}()
		ctx := httptrace.WithClientTrace(t.Context(), trace)
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, model.URL, body)
		if err != nil {
			t.Fatal(err)
		}
		request.ProtoMajor = 2

		response, err := transport.RoundTrip(request)
		if err != nil {
			t.Fatalf("%s request: %v", want, err)
		}
		got, err := io.ReadAll(response.Body)
		response.Body.Close()
		if string(got) != want {
			t.Errorf("got the echo %q and the error %v, want %q", got, err, want)
		}
	}
	if !hasEnded {
		t.Error("the second request did not reuse the connection, so the model ended none")
	}
}
