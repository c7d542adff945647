/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// By default, queue-proxy is half duplex: its server closes a request's body when the response starts. The response
// must survive a transport that has sent the whole body by then, but has yet to check for excess bytes. Requests that
// are filtered or shed are left as the proxy would treat them.
func TestResponseOvertakesTransportInHalfDuplexProxy(t *testing.T) {
	samplingPercents := map[string]float64{"sampled": 100, "not sampled": 0.0001}
	for name, percent := range samplingPercents {
		t.Run(name, func(t *testing.T) {
			config := agentconfig.Default()
			config.Settings.Sink.URL = agenttest.NewSink(t).URL
			config.Settings.Sampling.Percent = percent
			c := capture.New(config, nil, capture.Environment{Logger: zaptest.NewLogger(t)})
			go c.Run(t.Context())
			defer c.Drain()

			transport := &pausingTransport{resume: make(chan struct{}), bodyClosed: make(chan struct{})}
			model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				_, _ = io.WriteString(w, "first ")
				_ = http.NewResponseController(w).Flush()
				<-transport.bodyClosed
				_, _ = io.WriteString(w, "last")
			}))
			modelURL, err := url.Parse(model.URL)
			if err != nil {
				t.Fatal(err)
			}
			proxy := httputil.NewSingleHostReverseProxy(modelURL)
			proxy.Transport = c.Transport(transport)
			predictURL := agenttest.Serve(t, proxy).URL + "/v1/models/m:predict"

			response, err := http.Post(predictURL, "application/json", strings.NewReader(`{"instances":[1]}`))
			close(transport.resume)
			if err != nil {
				t.Fatal(err)
			}

			if got, want := agenttest.ReadAll(t, response), "first last"; got != want {
				t.Errorf("got response %q, want %q", got, want)
			}
			// A short response can arrive in full before the transport acts on an error.
			<-transport.bodyClosed
			if !errors.Is(transport.lastReadErr, io.EOF) {
				t.Errorf("the request body ended with %v, want io.EOF", transport.lastReadErr)
			}
		})
	}
}

// pausingTransport sends one request with http.DefaultTransport, and stands in for the request's body. A Read after
// io.EOF waits until resume is closed, as if the transport had been descheduled.
type pausingTransport struct {
	resume     chan struct{}
	bodyClosed chan struct{}

	body        io.ReadCloser
	lastReadErr error
}

func (p *pausingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	p.body = r.Body
	paused := r.Clone(r.Context())
	paused.Body = p
	return http.DefaultTransport.RoundTrip(paused)
}

func (p *pausingTransport) Read(buffer []byte) (int, error) {
	if errors.Is(p.lastReadErr, io.EOF) {
		<-p.resume
	}
	n, err := p.body.Read(buffer)
	p.lastReadErr = err
	return n, err
}

func (p *pausingTransport) Close() error {
	defer close(p.bodyClosed)
	return p.body.Close()
}
