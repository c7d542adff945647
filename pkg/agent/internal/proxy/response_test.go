/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy_test

import (
	"io"
	"net/http"
	"slices"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/proxy"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// scriptedResponse is a transport whose response has reads of the given sizes. It records the buffers that it gets.
type scriptedResponse struct {
	contentLength      int64
	reads, bufferSizes []int
}

func (s *scriptedResponse) RoundTrip(*http.Request) (*http.Response, error) {
	header := http.Header{}
	return &http.Response{StatusCode: http.StatusOK, Header: header, ContentLength: s.contentLength, Body: io.NopCloser(s)}, nil
}

func (s *scriptedResponse) Read(p []byte) (int, error) {
	s.bufferSizes = append(s.bufferSizes, len(p))
	if len(s.bufferSizes) > len(s.reads) {
		return 0, io.EOF
	}
	return s.reads[len(s.bufferSizes)-1], nil
}

func TestOnlyLargeReadsGetLargeBuffers(t *testing.T) {
	const small, large = 2 << 10, 32 << 10
	tests := map[string]struct {
		response scriptedResponse
		want     []int
	}{
		"tokens":          {scriptedResponse{contentLength: -1, reads: []int{200, 200}}, []int{small, small, small}},
		"burst of tokens": {scriptedResponse{contentLength: -1, reads: []int{small, 200}}, []int{small, large, small}},
		"audio":           {scriptedResponse{contentLength: -1, reads: []int{small, 8000}}, []int{small, large, large}},
		"declared length": {scriptedResponse{contentLength: 8000, reads: []int{8000}}, []int{large, large}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			p, proxyURL := startProxy(t, agenttest.Predictor(), 1, zap.NewNop(), func(config *proxy.Config) {
				config.WrapTransport = func(http.RoundTripper) http.RoundTripper { return &test.response }
			})
			response, err := agenttest.HTTP1Client(t).Get(proxyURL)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			agenttest.ReadAll(t, response)

			agenttest.Eventually(t, "the request is done", func() bool { return p.InFlight() == 0 })
			if got := test.response.bufferSizes; !slices.Equal(got, test.want) {
				t.Errorf("got buffers of %v bytes, want %v", got, test.want)
			}
		})
	}
}
