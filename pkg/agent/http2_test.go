/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	endStream  = http2.FlagDataEndStream
	endHeaders = http2.FlagHeadersEndHeaders

	// With relayOpenFiles, an agent relays two connections, and observes observedStreams at a time.
	relayOpenFiles  = 32
	observedStreams = 64
)

func rawFrame(kind http2.FrameType, flags http2.Flags, id int, payload string) string {
	var frame bytes.Buffer
	_ = http2.NewFramer(&frame, nil).WriteRawFrame(kind, flags, uint32(id), []byte(payload))
	return frame.String()
}

// headerBlock encodes pairs of a name and a value.
func headerBlock(pairs ...string) string {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for pair := range slices.Chunk(pairs, 2) {
		_ = encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	return block.String()
}

func headersFrame(flags http2.Flags, id int, pairs ...string) string {
	return rawFrame(http2.FrameHeaders, flags|endHeaders, id, headerBlock(pairs...))
}

func postFrame(id int, path string, pairs ...string) string {
	return headersFrame(0, id, append([]string{":method", "POST", ":path", path, "content-type", "a/b"}, pairs...)...)
}

func dataFrame(flags http2.Flags, id int, data string) string {
	return rawFrame(http2.FrameData, flags, id, data)
}

func resetFrame(id int, code http2.ErrCode) string {
	return rawFrame(http2.FrameRSTStream, 0, id, string(binary.BigEndian.AppendUint32(nil, uint32(code))))
}

// relayHarness lets a test play both ends of relayed connections.
type relayHarness struct {
	*agenttest.Harness
	t     *testing.T
	model net.Listener
}

func newRelayHarness(t *testing.T, settings ...string) *relayHarness {
	t.Helper()
	model, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { model.Close() })
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		config, configErrs := agentconfig.Parse(args)
		return agent.New(config, configErrs, agent.Environment{
			Logger:        newJSONLogger(logs, config.LogLevel),
			MaxOpenFiles:  relayOpenFiles,
			Listener:      proxy,
			AdminListener: admin,
		})
	})
	target := agenttest.WithArgs("--target=http://" + model.Addr().String())
	return &relayHarness{Harness: agenttest.NewHarness(t, launch, target, agenttest.WithSettings(settings...)), t: t, model: model}
}

// wire is one relayed connection, after its preface.
type wire struct {
	t             *testing.T
	client, model net.Conn
}

func (h *relayHarness) connect() wire {
	h.t.Helper()
	client := h.Dial()
	h.t.Cleanup(func() { client.Close() })
	fmt.Fprint(client, http2.ClientPreface)
	for {
		model, err := h.model.Accept()
		if err != nil {
			h.t.Fatal(err)
		}
		h.t.Cleanup(func() { model.Close() })
		// The agent's check of the port sends nothing.
		if _, err := io.CopyN(io.Discard, model, int64(len(http2.ClientPreface))); err == nil {
			return wire{t: h.t, client: client, model: model}
		}
	}
}

// request sends frames from the client, and respond from the model. The other end must receive the same bytes.
func (w wire) request(frames ...string) { w.pass(w.client, w.model, strings.Join(frames, "")) }
func (w wire) respond(frames ...string) { w.pass(w.model, w.client, strings.Join(frames, "")) }

func (w wire) pass(from, to net.Conn, want string) {
	w.t.Helper()
	go fmt.Fprint(from, want)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(to, got); err != nil || string(got) != want {
		w.t.Fatalf("got %.200q and the error %v, want %.200q", got, err, want)
	}
}

// expectEnd checks that the client gets the end of the connection, and no further frame.
func (w wire) expectEnd() {
	w.t.Helper()
	if rest, err := io.ReadAll(w.client); len(rest) > 0 || err != nil {
		w.t.Errorf("got %q and the error %v, want only the end of the connection", rest, err)
	}
	w.client.Close()
}

func TestRelayedFramesAndTheirEvents(t *testing.T) {
	const request, response = "request a/b in", "response statuscode=200 a/b out"
	call := postFrame(1, "/p") + dataFrame(endStream, 1, "in")
	answer := headersFrame(0, 1, ":status", "200", "content-type", "a/b") + dataFrame(endStream, 1, "out")
	declare := func(flags http2.Flags, status, length string) string {
		return headersFrame(flags, 1, ":status", status, "content-type", "a/b", "content-length", length)
	}
	const truncated = "failure statuscode=200 partial=true application/octet-stream out"
	goAway := rawFrame(http2.FrameGoAway, 0, 0, strings.Repeat("\x00", 8))
	block := headerBlock(":method", "POST", ":path", "/p", "content-type", "a/b")

	tests := map[string]struct {
		// turns alternates between the client's frames and the model's.
		turns                                  []string
		wantRequest, wantResponse, wantEndedBy string
	}{
		"plain": {[]string{call, answer}, request, response, ""},
		"padding, priority and CONTINUATION": {[]string{
			rawFrame(http2.FrameHeaders, http2.FlagHeadersPadded|http2.FlagHeadersPriority, 1, "\x01\x00\x00\x00\x00\x00"+block[:3]+"\x00") +
				rawFrame(http2.FrameContinuation, endHeaders, 1, block[3:]) +
				dataFrame(endStream|http2.FlagDataPadded, 1, "\x02in\x00\x00"),
			answer,
		}, request, response, ""},
		"unknown frame and stream": {
			[]string{rawFrame(0x77, 0, 0, "?") + dataFrame(0, 9, "?") + call, answer}, request, response, "",
		},
		"invalid field": {
			[]string{postFrame(1, "/p", "content-encoding", "a\nb") + dataFrame(endStream, 1, "in"), answer},
			request, response, "",
		},
		"early hints": {[]string{call, headersFrame(0, 1, ":status", "103") + answer}, request, response, ""},
		"request trailer": {
			[]string{postFrame(1, "/p") + dataFrame(0, 1, "in") + headersFrame(endStream, 1, "a", "b"), answer},
			request, response, "",
		},
		"response after the declared length": {
			[]string{postFrame(1, "/p", "content-length", "2") + dataFrame(0, 1, "in"), answer}, request, response, "",
		},
		"wrong declared length": {
			[]string{postFrame(1, "/p", "content-length", "1") + dataFrame(0, 1, "i") + dataFrame(endStream, 1, "n"), answer},
			request, response, "",
		},
		"failure during the upload": {
			[]string{postFrame(1, "/p") + dataFrame(0, 1, "i"), headersFrame(endStream, 1, ":status", "503")},
			"request omitted=incomplete", "failure statuscode=503", "server",
		},
		"response below its declared length": {
			[]string{call, declare(0, "200", "4") + dataFrame(endStream, 1, "out")}, request, truncated, "server",
		},
		"declared length without a body": {
			[]string{call, declare(endStream, "200", "4")}, request, "failure statuscode=200", "server",
		},
		"declared length of a 204": {
			[]string{call, declare(endStream, "204", "4")}, request, "response statuscode=204", "",
		},
		"reset after the declared length": {
			[]string{call, declare(0, "200", "3") + dataFrame(0, 1, "out") + resetFrame(1, http2.ErrCodeInternal)},
			request, truncated, "server",
		},
		"cancellation after the declared length": {
			[]string{call, declare(0, "200", "3") + dataFrame(0, 1, "out"), resetFrame(1, http2.ErrCodeCancel)},
			request, response, "",
		},
		"refusal":                {[]string{call, resetFrame(1, http2.ErrCodeRefusedStream)}, request, "failure", "server"},
		"cancellation":           {[]string{call + resetFrame(1, http2.ErrCodeCancel)}, request, "failure", "client"},
		"GOAWAY after the call":  {[]string{call, goAway}, request, "failure", "server"},
		"GOAWAY before the call": {[]string{"", goAway, call}, request, "failure", "server"},
		"GOAWAY that accepts the call": {
			[]string{call, rawFrame(http2.FrameGoAway, 0, 0, "\x00\x00\x00\x01\x00\x00\x00\x00") + answer}, request, response, "",
		},
		"GOAWAY of the client": {[]string{call + goAway, answer}, request, response, ""},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			h := newRelayHarness(t)
			w := h.connect()
			for i, frames := range test.turns {
				[]func(...string){w.request, w.respond}[i%2](frames)
			}

			events := h.Sink.WaitForEvents(2)
			checkEvents(t, events, test.wantRequest, test.wantResponse)
			if got := events[1].Attribute("endedby"); got != test.wantEndedBy {
				t.Errorf("got endedby=%q, want %q", got, test.wantEndedBy)
			}
			w.model.Close()
			w.expectEnd()
		})
	}
}

func TestRelayedCallEndsWithItsConnection(t *testing.T) {
	for _, isByClient := range []bool{true, false} {
		h := newRelayHarness(t)
		w := h.connect()
		w.request(postFrame(1, "/p"))

		map[bool]net.Conn{true: w.client, false: w.model}[isByClient].Close()
		checkEndedBy(t, h.Sink, isByClient)
	}
}

func TestUndecodableConnectionIsClosedAndCounted(t *testing.T) {
	// Each of these fields counts as 1 KiB.
	largeHeader := func(fields int) string {
		return headersFrame(0, 1, slices.Repeat([]string{"a", strings.Repeat("b", 991)}, fields)...)
	}
	for name, frames := range map[string]string{
		"unknown index":     rawFrame(http2.FrameHeaders, endHeaders, 1, "\xfe"),
		"truncated field":   rawFrame(http2.FrameHeaders, endHeaders, 1, "\x00\x05a"),
		"interrupted block": rawFrame(http2.FrameHeaders, 0, 1, "") + dataFrame(0, 1, ""),
		"too much padding":  dataFrame(http2.FlagDataPadded, 1, "\x09"),
		"above 1 MiB":       largeHeader(1025),
	} {
		t.Run(name, func(t *testing.T) {
			h := newRelayHarness(t)
			w := h.connect()
			w.request(largeHeader(1024))

			fmt.Fprint(w.client, frames)
			if got, _ := io.ReadAll(w.model); string(got) == frames {
				t.Error("the model got all frames")
			}
			w.model.Close()
			agenttest.Eventually(t, "the connection is counted", func() bool {
				return metricValue(t, h.Harness, `sidenote_http2_connections_dropped_total{reason="undecodable"}`) == 1
			})
		})
	}
}

func TestCallsBeyondTheBoundPassAndAreShed(t *testing.T) {
	h := newRelayHarness(t, `paths: ["!/ignored"]`)
	w := h.connect()
	id := -1
	open := func(path string, count int) {
		for range count {
			id += 2
			w.request(postFrame(id, path), dataFrame(endStream, id, "in"))
		}
	}

	open("/ignored", observedStreams+5)
	open("/p", 3)
	w.request(resetFrame(1, http2.ErrCodeCancel))
	open("/p", 1)

	if got := h.Sink.WaitForKind("request").Attribute("sampledrate"); got != "4" {
		t.Errorf("got sampledrate=%q, want 4", got)
	}
	if stats := h.Status().Events; stats.Lost["shed"] != 2*3 || stats.Filtered["path"] != 2*(observedStreams+5) {
		t.Errorf("got %+v, want 3 exchanges shed, and those on the ignored path filtered", stats)
	}
}

func TestOnlyIdleRelayIsEvicted(t *testing.T) {
	t.Parallel()
	h := newRelayHarness(t)
	busy, idle := h.connect(), h.connect()
	busy.request(postFrame(1, "/p"))

	h.connect().request(postFrame(1, "/p"))

	idle.expectEnd()
	busy.respond(headersFrame(endStream, 1, ":status", "200"))
	if got := metricValue(t, h.Harness, `sidenote_http2_connections_dropped_total{reason="limit"}`); got != 1 {
		t.Errorf("got %d evictions, want 1", got)
	}
}

func TestShutdownWaitsForRelayedCall(t *testing.T) {
	h := newRelayHarness(t)
	w := h.connect()
	w.request(postFrame(1, "/p"), dataFrame(endStream, 1, "in"))

	h.Terminate()
	w.respond(headersFrame(0, 1, ":status", "200"))
	if got := h.Status().OpenRequests; got != 1 {
		t.Errorf("got %d open requests, want 1", got)
	}
	w.respond(dataFrame(endStream, 1, "out"))

	w.expectEnd()
	h.Wait()
	h.Sink.WaitForKind("response")
}

// socketMessage returns a short text message of a WebSocket. A client's message is masked.
func socketMessage(text string, isMasked bool) string {
	if !isMasked {
		return string([]byte{0x81, byte(len(text))}) + text
	}
	const mask = "mask"
	frame := append([]byte{0x81, 0x80 | byte(len(text))}, mask...)
	for i := range len(text) {
		frame = append(frame, text[i]^mask[i%len(mask)])
	}
	return string(frame)
}

func TestWebSocketOverHTTP2(t *testing.T) {
	const completed = `{"type":"response.completed","response":{"id":"resp_1","status":"completed"}}`
	connect := func(path string) string {
		return headersFrame(0, 1, ":method", "CONNECT", ":protocol", "websocket", ":path", path)
	}
	accept := headersFrame(0, 1, ":status", "200")
	question := dataFrame(0, 1, socketMessage(createRequest("a"), true))
	answer := dataFrame(0, 1, socketMessage(completed, false))
	created := dataFrame(0, 1, socketMessage(createdEvent, false))
	request := "request application/json " + createRequest("a")
	response := "response statuscode=200 genaifinishreasons=completed text/event-stream data: " + completed + "\n\n"
	unfinished := "failure statuscode=200 partial=true application/octet-stream data: " + createdEvent + "\n\n"

	tests := map[string]struct {
		// turns alternates between the client's frames and the model's.
		turns       []string
		want        []string
		wantEndedBy string
	}{
		"two turns": {
			[]string{connect(responsesPath), accept, question, answer, question, answer},
			[]string{request, response, request, response}, "",
		},
		"message before the acceptance": {
			[]string{connect(responsesPath) + question, accept + answer}, []string{request, response}, "",
		},
		"the client leaves": {
			[]string{connect(responsesPath), accept, question, created, resetFrame(1, http2.ErrCodeCancel)},
			[]string{request, unfinished}, "client",
		},
		"the model ends": {
			[]string{connect(responsesPath), accept, question, created + dataFrame(endStream, 1, "")},
			[]string{request, unfinished}, "server",
		},
		"refusal": {
			[]string{connect(responsesPath) + question, headersFrame(0, 1, ":status", "401") + dataFrame(endStream, 1, "no")},
			[]string{"request", "failure statuscode=401 application/octet-stream no"}, "server",
		},
		"no answer": {
			[]string{connect(responsesPath) + question, resetFrame(1, http2.ErrCodeRefusedStream)},
			[]string{"request", "failure"}, "server",
		},
		"another protocol": {
			[]string{connect("/chat"), accept, dataFrame(0, 1, socketMessage("hello", true))},
			[]string{"request unsplit=protocol", "response statuscode=101 omitted=upgrade unsplit=protocol"}, "",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			h := newRelayHarness(t, "streams: frames")
			w := h.connect()
			for i, frames := range test.turns {
				[]func(...string){w.request, w.respond}[i%2](frames)
			}

			events := h.Sink.WaitForEvents(len(test.want))
			checkEvents(t, events, test.want...)
			if got := events[1].Attribute("endedby"); got != test.wantEndedBy {
				t.Errorf("got endedby=%q, want %q", got, test.wantEndedBy)
			}
			w.client.Close()
			h.WaitIdle()
		})
	}
}

func TestHPACKTableSizes(t *testing.T) {
	tests := map[string]struct {
		// sizes are announced before the second call. fillerBytes of other fields follow them.
		sizes       []uint32
		fillerBytes int
	}{
		"lowered and raised again": {sizes: []uint32{1024, 4096}},
		"2 MiB, nearly full":       {sizes: []uint32{2 << 20}, fillerBytes: 1800 << 10},
		"1 GiB":                    {sizes: []uint32{1 << 30}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			h := newRelayHarness(t)
			w := h.connect()
			var block bytes.Buffer
			encoder := hpack.NewEncoder(&block)
			encoder.SetMaxDynamicTableSizeLimit(1 << 30)
			call := func(id int, filler string) {
				block.Reset()
				_ = encoder.WriteField(hpack.HeaderField{Name: ":path", Value: "/p"})
				_ = encoder.WriteField(hpack.HeaderField{Name: "filler", Value: fmt.Sprint(id, filler)})
				w.request(rawFrame(http2.FrameHeaders, endHeaders|endStream, id, block.String()))
			}

			call(1, "")
			for _, size := range test.sizes {
				encoder.SetMaxDynamicTableSize(size)
			}
			call(3, strings.Repeat("a", test.fillerBytes/2))
			call(5, strings.Repeat("a", test.fillerBytes/2))
			call(7, "")

			// The calls with a large filler are shed. The last call refers to the path of the first.
			if got := h.Sink.WaitForEvents(2)[1].Subject(); got != "/p" {
				t.Errorf("got the subject %q, want /p", got)
			}
		})
	}
}
