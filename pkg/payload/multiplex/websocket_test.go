/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex_test

import (
	"bytes"
	"cmp"
	"compress/flate"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

const responsesPath = "/v1/responses"

// socket encodes the messages of a WebSocket.
type socket struct {
	// extensions is the response header Sec-WebSocket-Extensions. Messages are compressed unless it is empty.
	extensions string
	// frameBytes is the most that a frame carries, or 0. A ping follows each frame.
	frameBytes int
	buffers    [2]bytes.Buffer
	deflaters  [2]*flate.Writer
}

// encode returns the frames of a message. One that begins with ">" is from the client.
func (s *socket) encode(message string) write {
	w := write{direction: multiplex.FromServer}
	if text, isRequest := strings.CutPrefix(message, ">"); isRequest {
		w.direction, message = multiplex.FromClient, text
	}
	data := []byte(message)
	// A peer may leave any message uncompressed, which then is no part of the window.
	isCompressed := s.extensions != "" && !strings.Contains(message, "uncompressed")
	if isCompressed {
		data = s.deflate(w.direction, data)
	}

	for opCode := ws.OpText; opCode == ws.OpText || len(data) > 0; opCode = ws.OpContinuation {
		size := len(data)
		if s.frameBytes > 0 {
			size = min(size, s.frameBytes)
		}
		frame := ws.NewFrame(opCode, size == len(data), data[:size])
		frame.Header.Rsv = ws.Rsv(isCompressed && opCode == ws.OpText, false, false)
		w.data = append(w.data, compileFrame(w.direction, frame)...)
		if s.frameBytes > 0 {
			w.data = append(w.data, compileFrame(w.direction, ws.NewPingFrame([]byte("ping")))...)
		}
		data = data[size:]
	}
	return w
}

func compileFrame(direction multiplex.Direction, frame ws.Frame) []byte {
	if direction == multiplex.FromClient {
		frame = ws.MaskFrameWith(frame, [4]byte{1, 2, 3, 4})
	}
	return ws.MustCompileFrame(frame)
}

// deflate compresses with context takeover: a message refers to the earlier ones.
func (s *socket) deflate(direction multiplex.Direction, data []byte) []byte {
	buffer := &s.buffers[direction]
	buffer.Reset()
	if s.deflaters[direction] == nil {
		s.deflaters[direction], _ = flate.NewWriter(buffer, flate.BestCompression)
	}
	_, _ = s.deflaters[direction].Write(data)
	_ = s.deflaters[direction].Flush()
	return bytes.TrimSuffix(buffer.Bytes(), []byte{0, 0, 0xff, 0xff})
}

func (s *socket) scenario(path string, messages ...string) scenario {
	header := http.Header{"Sec-Websocket-Extensions": {s.extensions}}
	result := scenario{
		newSplitter: func(o multiplex.Observer, r multiplex.Reservation) (*multiplex.Splitter, error) {
			return multiplex.NewWebSocket(path, header, o, r)
		},
		ending:   multiplex.Canceled,
		describe: describeJSON,
	}
	for _, message := range messages {
		result.writes = append(result.writes, s.encode(message))
	}
	return result
}

// describeJSON returns the field "name" of a request or a server-sent event.
func describeJSON(data []byte) string {
	text, isEvent := strings.CutPrefix(string(data), "data: ")
	if isEvent && strings.IndexAny(text, "\r\n") != len(text)-len("\n\n") {
		return "malformed event"
	}
	return gjson.Get(text, "name").Str
}

// message returns an object with a type, a name that identifies it, and further fields.
func message(messageType, name string, fields ...string) string {
	fields = append(fields, fmt.Sprintf(`"name":%q,"type":%q`, name, messageType))
	return "{" + strings.Join(fields, ",") + "}"
}

func create(name string, fields ...string) string {
	return ">" + message("response.create", name, append(fields, `"model":"m"`)...)
}

func delta(name string, fields ...string) string {
	return message("response.output_text.delta", name, fields...)
}

// status returns an event that names its response, such as response.created.
func status(name, responseID string, fields ...string) string {
	return message("response."+name, name, append(fields, fmt.Sprintf(`"response":{"id":%q}`, responseID))...)
}

// padding returns a field of about size bytes, which compresses poorly.
func padding(size int) string {
	random := make([]byte, size/2)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	// The dots keep it from being media.
	return strings.ReplaceAll(fmt.Sprintf(`"padding":"%x"`, random), "0", ".")
}

var responsesTests = map[string]struct {
	path     string
	messages []string
	want     []string
}{
	"two turns": {
		messages: []string{
			create("a"), status("created", "1"), delta("x"), status("completed", "1"),
			create("b"), status("created", "2"), status("incomplete", "2"),
		},
		want: []string{"a -> created x completed finished", "b -> created incomplete finished", "close"},
	},
	"requests wait in order": {
		messages: []string{create("a"), create("b"), delta("x"), status("failed", "1"), status("completed", "2")},
		want:     []string{"a -> x failed finished", "b -> completed finished", "close"},
	},
	"lanes interleave": {
		messages: []string{
			create("a"), create("b", `"stream_id":"side"`), delta("y", `"stream_id":"side"`), delta("x"),
			status("completed", "2", `"stream_id":"side"`), status("completed", "1"),
		},
		want: []string{"b -> y completed finished", "a -> x completed finished", "close"},
	},
	"the connection ends in a turn": {
		messages: []string{create("a"), create("b"), delta("x")},
		want:     []string{"close", "a -> x interrupted", "b -> interrupted"},
	},
	"a rejection": {
		messages: []string{create("a"), message("error", "no", `"status":429`), create("b"), status("completed", "1")},
		want:     []string{"a -> 429:no finished", "b -> completed finished", "close"},
	},
	"a rejection during another turn": {
		messages: []string{
			create("a"), status("created", "1"), create("b"), message("error", "no", `"status":409`),
			status("completed", "1"),
		},
		want: []string{"b -> 409:no finished", "a -> created completed finished", "close"},
	},
	"an error is repeated as response.failed": {
		messages: []string{
			create("a"), create("b"), status("created", "1"), message("error", "oops"), status("failed", "1"),
			status("completed", "2"),
		},
		want: []string{"a -> created oops finished", "b -> completed finished", "close"},
	},
	"a response goes on after an error": {
		messages: []string{create("a"), status("created", "1"), message("error", "oops"), status("completed", "1")},
		want:     []string{"a -> created oops finished", "skipped", "close"},
	},
	"an unknown end": {
		messages: []string{
			create("a"), create("b"), status("created", "1"), status("cancelled", "1"), status("completed", "2"),
		},
		want: []string{"a -> created cancelled finished", "b -> completed finished", "close"},
	},
	"events between turns": {
		messages: []string{message("keepalive", "k"), message("error", "too old", `"status":400`)},
		want:     []string{"close"},
	},
	"steering": {
		messages: []string{
			create("a"), status("created", "1"), ">" + message("response.steer", "s"), status("incomplete", "1"),
			status("created", "2"), delta("y"), status("completed", "2"),
		},
		want: []string{"skipped", "a -> created incomplete finished", "? -> created y completed finished", "close"},
	},
	"not JSON": {
		messages: []string{">ping", "pong", ">", create("a"), status("completed", "1")},
		want:     []string{"skipped", "skipped", "skipped", "a -> completed finished", "close"},
	},
	"line breaks": {
		messages: []string{create("a"), status("completed", "1", "\r\n  \"x\": 1\n")},
		want:     []string{"a -> completed finished", "close"},
	},
	"large messages lose only their bodies": {
		messages: []string{
			create("a", padding(2*maxPayloadBytes)), status("completed", "1", padding(4*maxPayloadBytes)),
			create("b", padding(maxPayloadBytes/2)), status("completed", "2", padding(2*maxPayloadBytes)),
		},
		want: []string{"too-large:a -> too-large:completed finished", "b -> completed finished", "close"},
	},
	"a large message loses only its media": {
		messages: []string{create("a", `"image":"`+strings.Repeat("A", 4*maxPayloadBytes)+`"`), status("completed", "1")},
		want:     []string{"without-media:a -> completed finished", "close"},
	},
	"another path": {
		path:     "/ws",
		messages: []string{create("a"), status("completed", "1")},
		want:     []string{"a -> completed finished", "close"},
	},
	"the Realtime API": {
		path:     "/v1/realtime",
		messages: []string{`>{"type":"response.create","response":{"input":[]}}`},
		want:     []string{"stop: unknown protocol"},
	},
	"the server speaks first": {
		path:     "/v1/realtime",
		messages: []string{message("session.created", "s")},
		want:     []string{"stop: unknown protocol"},
	},
	"silence": {path: "/ws", want: []string{"close", "unknown protocol"}},
}

func TestResponses(t *testing.T) {
	for name, test := range responsesTests {
		for encoding, s := range map[string]*socket{
			"plain":                  {},
			"fragmented":             {frameBytes: 40},
			"compressed":             {extensions: "permessage-deflate"},
			"compressed, fragmented": {extensions: "permessage-deflate; client_max_window_bits=15", frameBytes: 9},
		} {
			t.Run(name+"/"+encoding, func(t *testing.T) {
				s.scenario(cmp.Or(test.path, responsesPath), test.messages...).check(t, test.want...)
			})
		}
	}
}

// A wrong window gives wrong text without an error, so this compares every byte.
func TestCompressedMessagesReferToEarlierOnes(t *testing.T) {
	checksum := func(data []byte) string { return fmt.Sprintf("%.4x", sha256.Sum256(data)) }
	var messages, want []string
	for i, size := range []int{10, 9000, 100, 200_000, 9000, 3000, 12_000, 12_000, 15_000, 50, 15_000} {
		name := fmt.Sprint(i)
		if i%3 == 2 {
			name = "uncompressed"
		}
		request, event := create(name, padding(size)), status("completed", name, padding(size))
		messages = append(messages, request, event)
		if size < maxPayloadBytes {
			want = append(want, checksum([]byte(request[1:]))+" -> "+checksum([]byte("data: "+event+"\n\n"))+" finished")
		}
	}

	s := (&socket{extensions: "permessage-deflate"}).scenario(responsesPath, messages...)
	s.describe = checksum
	got := slices.DeleteFunc(s.play(t, 1000), func(line string) bool { return strings.HasPrefix(line, "too-large") })
	if want = append(want, "close"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWebSocketLimits(t *testing.T) {
	turns := []string{create("a", padding(12<<10)), status("completed", "1"), create("b"), delta("x")}
	tests := map[string]struct {
		extensions string
		change     func(s *scenario)
		want       []string
	}{
		"no memory for a body": {
			change: func(s *scenario) { s.memoryLimit = 24 << 10 },
			want:   []string{"no-memory:a -> completed finished", "close", "b -> x interrupted"},
		},
		"no memory for the windows": {
			extensions: "permessage-deflate",
			change:     func(s *scenario) { s.memoryLimit = 120 << 10 },
			want:       []string{"stop: memory limit reached", "no-memory:a -> abandoned"},
		},
		"a truncated request": {
			change: func(s *scenario) { s.writes = []write{{multiplex.FromClient, s.writes[0].data[:100]}} },
			want:   []string{"close", "truncated: -> interrupted"},
		},
		"a frame of an extension that was not negotiated": {
			change: func(s *scenario) { s.writes[3].data[0] |= 0x40 },
			want: []string{
				"a -> completed finished", "stop: read frame header: " + ws.ErrProtocolNonZeroRsv.Error(), "b -> abandoned",
			},
		},
		"corrupt compressed data": {
			extensions: "permessage-deflate",
			change:     func(s *scenario) { s.writes[3].data[2] = 0xff },
			want:       []string{"a -> completed finished", "stop: flate: corrupt input before offset 1", "b -> abandoned"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := (&socket{extensions: test.extensions}).scenario(responsesPath, turns...)
			test.change(&s)
			s.check(t, test.want...)
		})
	}
}

// uvicorn negotiates windows of 4 KiB, with which the turn fits a limit that the default windows exceed.
func TestSmallWindowsTakeLessMemory(t *testing.T) {
	small := socket{extensions: "permessage-deflate; server_max_window_bits=12; client_max_window_bits=12"}
	s := small.scenario(responsesPath, create("a"), status("completed", "1"))
	s.memoryLimit = 80 << 10
	s.check(t, "a -> completed finished", "close")
}
