/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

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
