//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestLongStreamsSurvive runs long streams at the same time, with the default settings and the default container memory
// limit. Their frames take 15 times the memory for events, yet every event must have its answer and its token counts.
func TestLongStreamsSurvive(t *testing.T) {
	const (
		streamCount = 256
		tokens      = 8000
		// No stream starts a phase before all have finished the previous one.
		phases         = 8
		framesPerWrite = 20
	)
	streams := []agenttest.LLMStream{agenttest.ChatStream(tokens), agenttest.ResponsesStream(tokens)}
	for _, stream := range streams {
		t.Run(strings.TrimPrefix(stream.Path, "/v1/"), func(t *testing.T) {
			var barriers [phases]sync.WaitGroup
			for i := range barriers {
				barriers[i].Add(streamCount)
			}
			model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("Content-Type", "text/event-stream")
				for i := 0; i < tokens; i += framesPerWrite {
					_, _ = io.WriteString(w, strings.Join(stream.Frames[i:i+framesPerWrite], ""))
					_ = http.NewResponseController(w).Flush()
					if i%(tokens/phases) == 0 {
						barrier := &barriers[i/(tokens/phases)]
						barrier.Done()
						barrier.Wait()
					}
				}
				_, _ = io.WriteString(w, stream.Frames[tokens])
			})

			limitBytes := defaultMemoryLimit(t)
			cgroup := newMemoryCgroup(t, limitBytes)
			var config harnessConfig
			withCgroup(cgroup)(&config)
			h := agenttest.NewHarness(t, config.launcher(), append(config.agentOptions, agenttest.WithModel(model))...)

			wantBytes := int64(len(stream.Body()))
			var clients sync.WaitGroup
			for range streamCount {
				clients.Go(func() {
					response, err := http.Post(h.URL+stream.Path, "application/json", strings.NewReader("{}"))
					if err != nil {
						t.Error(err)
						return
					}
					defer response.Body.Close()
					if n, err := io.Copy(io.Discard, response.Body); n != wantBytes || err != nil {
						t.Errorf("the client got %d bytes and error %v, want %d and no error", n, err, wantBytes)
					}
				})
			}
			clients.Wait()
			h.WaitIdle()

			answers, counts := 0, 0
			for _, e := range h.Sink.Events() {
				if bytes.Contains(e.Data(), []byte(stream.Answer)) {
					answers++
				}
				if e.Attribute("genaiinputtokens") == "7" && e.Attribute("genaioutputtokens") == strconv.Itoa(tokens) {
					counts++
				}
			}
			t.Logf("peak memory %d of %d MiB", cgroup.peakBytes()/mebibyte, limitBytes/mebibyte)
			if answers != streamCount || counts != streamCount {
				t.Errorf("got %d answers and %d token counts, want %d of each", answers, counts, streamCount)
			}
		})
	}
}
