/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

const (
	roleFrame  = `data: {"id":"c","model":"m","choices":[{"index":0,"delta":{"role":"assistant","content":""}}]}` + "\n\n"
	tokenFrame = `data: {"id":"c","model":"m","choices":[{"index":0,"delta":{"content":"a"}}]}` + "\n\n"
	lastFrame  = `data: {"id":"c","model":"m","choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}` + "\n\n"
)

// attributeSender keeps the attributes of the last event.
type attributeSender struct {
	fakeSender
	attributes map[string]any
}

func (s *attributeSender) Enqueue(e *event.Event, _ event.Origin, reservation *memory.Reservation) {
	reservation.Release()
	s.attributes = e.Extensions()
}

// pacedBody returns one chunk per Read, and advances its clock by 100 ms for each.
type pacedBody struct {
	chunks []string
	now    time.Time
}

func (b *pacedBody) Read(p []byte) (int, error) {
	if len(b.chunks) == 0 {
		return 0, io.EOF
	}
	n := copy(p, b.chunks[0])
	b.chunks, b.now = b.chunks[1:], b.now.Add(100*time.Millisecond)
	return n, nil
}

// gzipChunks compresses a stream, and flushes after each chunk.
func gzipChunks(chunks ...string) (compressed []string) {
	var buffer bytes.Buffer
	writer := gzip.NewWriter(&buffer)
	for _, chunk := range chunks {
		_, _ = io.WriteString(writer, chunk)
		_ = writer.Flush()
		compressed = append(compressed, string(buffer.Next(buffer.Len())))
	}
	_ = writer.Close()
	return append(compressed, buffer.String())
}

func TestTimeToFirstToken(t *testing.T) {
	const events = "text/event-stream"
	frames := []string{roleFrame, ": ping\n\n", tokenFrame, tokenFrame, lastFrame}
	for _, test := range []struct {
		name, contentType, encoding string
		chunks                      []string
		memoryBytes                 int64
		want                        any
	}{
		{"stream", events, "", frames, 1 << 20, "300"},
		{"labelled as JSON", "application/json", "", frames, 1 << 20, "300"},
		{"compressed", events, "gzip", gzipChunks(frames...), 1 << 20, "300"},
		{"split frame", events, "", []string{tokenFrame[:9], tokenFrame[9:], lastFrame}, 1 << 20, "200"},
		{"broken after a token", events, "", []string{roleFrame, tokenFrame}, 1 << 20, "200"},
		{"broken before a token", events, "gzip", gzipChunks(roleFrame)[:1], 1 << 20, nil},
		{"no memory to decompress", events, "gzip", gzipChunks(frames...), 64 << 10, nil},
		{"no stream", "application/json", "", []string{`{"choices":[{"message":{"content":"a"}}]}`}, 1 << 20, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			body := &pacedBody{chunks: test.chunks, now: time.Now()}
			model := func(*http.Request) (*http.Response, error) {
				header := http.Header{"Content-Type": {test.contentType}, "Content-Encoding": {test.encoding}}
				return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(body), ContentLength: -1}, nil
			}
			sender, limiter := &attributeSender{}, memory.NewLimiter(test.memoryBytes)
			recorder := newRecorder(sender, limiter, func() time.Time { return body.now })

			response := post(t, recorder, model, "/v1/chat/completions", nil)
			if _, err := io.Copy(io.Discard, response.Body); err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			buildQueuedEvents(recorder)

			if got := sender.attributes["genaifirsttokenms"]; got != test.want || sender.attributes["durationms"] == nil {
				t.Errorf("got genaifirsttokenms %v, want %v, in %v", got, test.want, sender.attributes)
			}
			if got := limiter.Used(); got != 0 {
				t.Errorf("got %d reserved bytes, want 0", got)
			}
		})
	}
}
