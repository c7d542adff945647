/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	responsesPath = "/v1/responses"

	createdEvent = `{"type":"response.created","response":{"id":"resp_1","status":"in_progress","model":"my-model"}}`
	rejection    = `{"type":"error","status":429,"error":{"type":"rate_limit_error","message":"Slow down"}}`
)

// responsesEvents returns the JSON of the events of an answer.
func responsesEvents(tokens int) []string {
	var events []string
	for _, frame := range agenttest.ResponsesStream(tokens).Frames {
		_, data, _ := strings.Cut(frame, "data: ")
		events = append(events, strings.TrimSpace(data))
	}
	return events
}

func createRequest(input string) string {
	return fmt.Sprintf(`{"input":%q,"model":"my-model","type":"response.create"}`, input)
}

// responsesModel answers each request with events, over HTTP or over a WebSocket.
func responsesModel(events ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !websocket.IsWebSocketUpgrade(r) {
			if status := gjson.Get(events[0], "status"); status.Exists() {
				respondWith(int(status.Int()), contentTypeJSON, events[0])(w, r)
			} else {
				respondWith(http.StatusOK, contentTypeSSE, "data: "+strings.Join(events, "\n\ndata: ")+"\n\n")(w, r)
			}
			return
		}

		conn, err := (&websocket.Upgrader{EnableCompression: true}).Upgrade(w, r, nil)
		if err != nil {
			return
		}
		defer conn.Close()
		for {
			if _, _, err := conn.ReadMessage(); err != nil {
				return
			}
			for _, event := range events {
				_ = conn.WriteMessage(websocket.TextMessage, []byte(event))
			}
		}
	}
}

// dialSocket opens a WebSocket through the agent, until the test finishes.
func dialSocket(t *testing.T, h *agenttest.Harness, path string, header http.Header, compress bool) *websocket.Conn {
	t.Helper()
	dialer := websocket.Dialer{EnableCompression: compress}
	conn, response, err := dialer.Dial("ws://"+h.Address()+path, header)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	t.Cleanup(func() { conn.Close() })
	if got := response.Header.Get("Sec-WebSocket-Extensions"); (got != "") != compress {
		t.Fatalf("got the extensions %q, want compression: %t", got, compress)
	}
	return conn
}

// takeTurn sends a request, and checks that the client gets the events.
func takeTurn(t *testing.T, conn *websocket.Conn, request string, events []string) {
	t.Helper()
	if err := conn.WriteMessage(websocket.TextMessage, []byte(request)); err != nil {
		t.Fatal(err)
	}
	for _, want := range events {
		if _, got, err := conn.ReadMessage(); string(got) != want || err != nil {
			t.Fatalf("got the event %.100q and error %v, want %.100q", got, err, want)
		}
	}
}

// stableContent returns what is equal in the events of two equal exchanges. Of a duration, it keeps the name.
func stableContent(e agenttest.Event) map[string]string {
	content := map[string]string{"event": describeEvent(e), "subject": e.Subject(), "data": string(e.Data())}
	for name := range e.Extensions() {
		content[name] = e.Attribute(name)
	}
	varying := []string{"correlationid", "agentsequence", "durationms", "genaifirstchunkms", "genaifirsttokenms"}
	for _, name := range varying {
		content[name] = fmt.Sprint(content[name] != "")
	}
	return content
}

func TestTurnHasTheEventsOfAnHTTPRequest(t *testing.T) {
	const large = 3 << 20
	answer := responsesEvents(3)
	hugeAnswer := strings.Replace(answer[3], `"text":"`, `"text":"`+strings.Repeat(".", large), 1)
	picture := strings.Replace(answer[3], `"text":"`, `"text":"`+strings.Repeat("x", large), 1)
	tests := []struct {
		name, path, settings string
		input                string
		events               []string
		// want is the start of the description of the second event.
		want string
	}{
		{name: "merged", events: answer, want: "response statuscode=200 genaiinputtokens=7"},
		{name: "another path", path: "/chat", events: answer, want: "response statuscode=200 genaiinputtokens=7"},
		{name: "frames", settings: "streams: frames", events: answer, want: "response statuscode=200 genaiinputtokens=7"},
		{name: "long", settings: "maxPayloadBytes: 20000", events: responsesEvents(500), want: "response statuscode=200 g"},
		{name: "no payloads", settings: "payload: None", events: answer, want: "response statuscode=200 omitted=policy g"},
		{name: "large request", input: strings.Repeat(".", large), events: answer, want: "response statuscode=200 g"},
		{name: "request with media", input: strings.Repeat("x", large), events: answer, want: "response statuscode=200 g"},
		{name: "event with media", events: []string{answer[0], picture}, want: "response statuscode=200 omitted=media"},
		{name: "large event", events: []string{answer[0], hugeAnswer}, want: "response statuscode=200 omitted=size g"},
		{name: "rejected", events: []string{rejection}, want: "failure statuscode=429 application/json"},
		{
			name:   "error in the stream",
			events: []string{createdEvent, answer[0], `{"type":"error","code":"server_error","message":"Out of memory"}`},
			want:   "failure statuscode=200",
		},
	}
	for _, test := range tests {
		for _, compress := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/compress=%t", test.name, compress), func(t *testing.T) {
				h := newHarness(t,
					agenttest.WithModel(responsesModel(test.events...)),
					withFallbackLimit(test.settings),
					agenttest.WithArgs("--metadata=team=x"))
				path := cmp.Or(test.path, responsesPath) + "?api-version=1"
				request := createRequest("Hello" + test.input)

				header := http.Header{"Session-Id": {"s1"}, "Content-Type": {contentTypeJSON}}
				h.Do(http.MethodPost, path, header, strings.NewReader(request))
				want := h.Sink.WaitForEvents(2)
				if got := describeEvent(want[1]); !strings.HasPrefix(got, test.want) {
					t.Errorf("got %q over HTTP, want it to start with %q", got, test.want)
				}

				conn := dialSocket(t, h, path, http.Header{"Session-Id": {"s1"}}, compress)
				for turn := 1; turn <= 2; turn++ {
					takeTurn(t, conn, request, test.events)
					for i, e := range waitForNextExchange(h.Sink, 2*turn)[:2] {
						if got, want := stableContent(e), stableContent(want[i]); !maps.Equal(got, want) {
							t.Errorf("turn %d: got\n%.200q\nwant\n%.200q", turn, got, want)
						}
					}
				}
				conn.Close()
				if got := h.WaitIdle().Events.Numbered; got != 6 {
					t.Errorf("got %d events, want 6: the connection has none of its own", got)
				}
			})
		}
	}
}

// The time to the first token does not end with the event that announces the response.
func TestTurnHasItsTimeToFirstToken(t *testing.T) {
	const prefillMS = 20
	answer := append([]string{createdEvent}, responsesEvents(1)...)
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, err := (&websocket.Upgrader{}).Upgrade(w, r, nil)
		if err != nil {
			return
		}
		defer conn.Close()
		_, _, _ = conn.ReadMessage()
		for _, event := range answer {
			_ = conn.WriteMessage(websocket.TextMessage, []byte(event))
			time.Sleep(prefillMS * time.Millisecond)
		}
	})
	h := newHarness(t, agenttest.WithModel(model))
	conn := dialSocket(t, h, responsesPath, nil, false)
	takeTurn(t, conn, createRequest("Hello"), answer)

	response := waitForNextExchange(h.Sink, 0)[1]
	firstToken, _ := strconv.Atoi(response.Attribute("genaifirsttokenms"))
	duration, _ := strconv.Atoi(response.Attribute("durationms"))
	if firstToken < prefillMS || firstToken > duration {
		t.Errorf("got the first token after %d ms, want %d to %d", firstToken, prefillMS, duration)
	}
}

func TestOpenTurnFailsWithItsConnection(t *testing.T) {
	for name, end := range map[string]func(*websocket.Conn){
		"the client leaves": func(conn *websocket.Conn) { conn.Close() },
		"the client closes": func(conn *websocket.Conn) { _ = conn.WriteMessage(websocket.CloseMessage, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, agenttest.WithModel(responsesModel(createdEvent)))
			conn := dialSocket(t, h, responsesPath, nil, false)
			takeTurn(t, conn, createRequest("a"), []string{createdEvent})
			end(conn)
			checkEndedBy(t, h.Sink, true)
			checkEvents(t, h.Sink.WaitForEvents(2),
				"request application/json "+createRequest("a"),
				"failure statuscode=200 partial=true application/octet-stream data: "+createdEvent+"\n\n")
		})
	}
}

func TestTurnThatTheModelClosesIsNotCancelled(t *testing.T) {
	h := newHarness(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := new(websocket.Upgrader).Upgrade(w, r, nil); err == nil {
			defer conn.Close()
			_, _, _ = conn.ReadMessage()
			_ = conn.WriteMessage(websocket.CloseMessage, nil)
			_, _ = io.Copy(io.Discard, conn.NetConn()) // The client is the first to close its socket.
		}
	})))
	conn := dialSocket(t, h, responsesPath, nil, false)
	takeTurn(t, conn, createRequest("a"), nil)
	_, _, _ = conn.ReadMessage()
	conn.Close()
	checkEndedBy(t, h.Sink, false)
}

func TestSettingsReachAnOpenConnection(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.setSettings("off: true")
	events := responsesEvents(1)
	h := newHarness(t, agenttest.WithModel(responsesModel(events...)),
		agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	waitForStatus(t, h, "logging is off", func(s admin.Status) bool { return s.Settings.Off })
	conn := dialSocket(t, h, responsesPath, nil, true)
	takeTurn(t, conn, createRequest("unlogged"), events)

	server.setSettings("payload: All")
	waitForStatus(t, h, "logging is on", func(s admin.Status) bool { return !s.Settings.Off })
	takeTurn(t, conn, createRequest("logged"), events)
	h.Sink.WaitForEvents(2) // The ban would also reach events that still wait.

	server.setSettings("payload: None")
	waitForStatus(t, h, "payloads are off", func(s admin.Status) bool { return s.Settings.Payload == "None" })
	takeTurn(t, conn, createRequest("secret"), events)

	conn.Close()
	h.WaitIdle()
	var requests []agenttest.Event
	for _, e := range waitForExchangeEvents(t, h.Sink, 4) {
		if e.Kind() == "request" {
			requests = append(requests, e)
		}
	}
	checkEvents(t, requests, "request application/json "+createRequest("logged"), "request omitted=policy")
}

func TestWatchingEndsButTheConnectionGoesOn(t *testing.T) {
	// The model repeats bytes, so the client also decides what the server sends.
	echo := func(w http.ResponseWriter, _ *http.Request) {
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = buffered.Discard(maskedFrameBytes)
		_, _ = io.Copy(conn, buffered)
	}
	tests := []struct {
		reason, omitted string
		bufferBytes     int
		data            string
	}{
		{reason: "frame", omitted: "encoding", bufferBytes: 1 << 20, data: "\x8f\x00 is a reserved opcode"},
		// A binary frame of 64 KiB, whose chunks exceed what the other reservations leave of the buffer.
		{reason: "memory", omitted: "memory", bufferBytes: 44 << 10, data: "\x82\xfe\xff\xff" + strings.Repeat("x", 60_000)},
	}
	for _, test := range tests {
		t.Run(test.reason, func(t *testing.T) {
			h := newHarness(t,
				agenttest.WithModel(http.HandlerFunc(echo)),
				agenttest.WithArgs(fmt.Sprint("--buffer-bytes=", test.bufferBytes)))
			conn := h.Dial()
			defer conn.Close()
			reader := requestUpgrade(t, conn, "websocket", http.StatusSwitchingProtocols)
			fmt.Fprint(conn, maskedFrame)
			h.Sink.WaitForEvents(1)

			for range 2 {
				fmt.Fprint(conn, test.data)
				got := make([]byte, len(test.data))
				if _, err := io.ReadFull(reader, got); string(got) != test.data || err != nil {
					t.Fatalf("got %.20q and error %v, want the echo", got, err)
				}
				h.Sink.WaitForEvents(4)
			}

			unsplit := " unsplit=" + test.reason
			checkEvents(t, h.Sink.WaitForEvents(4),
				"request application/json "+maskedFrame[6:],
				"response statuscode=200 omitted="+test.omitted+unsplit,
				"request"+unsplit,
				"response statuscode=101 omitted=upgrade"+unsplit)
			conn.Close()
			if got := h.WaitIdle().Unsplit; !maps.Equal(got, map[string]uint64{test.reason: 1}) {
				t.Errorf("got the unsplit connections %v, want one with the reason %s", got, test.reason)
			}
		})
	}
}

// maskedFrame is a request in one frame, with a mask of zeros.
const (
	maskedFrame      = "\x81\xa6\x00\x00\x00\x00" + `{"type":"response.create","model":"m"}`
	maskedFrameBytes = len(maskedFrame)
)

func TestRejectedHandshakeIsAnExchange(t *testing.T) {
	h := newHarness(t, agenttest.WithModel(respondWith(http.StatusUnauthorized, contentTypeText, "no key")))
	conn := h.Dial()
	defer conn.Close()
	requestUpgrade(t, conn, "websocket", http.StatusUnauthorized)
	checkEvents(t, h.Sink.WaitForEvents(2), "request", "failure statuscode=401 text/plain no key")
}

// Together, the compression windows of these connections would need more than the whole buffer.
func TestIdleConnectionsLeaveRoomForBodies(t *testing.T) {
	const connections = 12
	events := responsesEvents(1)
	h := newHarness(t, agenttest.WithModel(responsesModel(events...)), agenttest.WithArgs("--buffer-bytes=1048576"))
	var conns []*websocket.Conn
	for i := range connections {
		conns = append(conns, dialSocket(t, h, responsesPath, nil, true))
		takeTurn(t, conns[i], createRequest("a"), events)
		agenttest.Eventually(t, "the turn is delivered", func() bool {
			status := h.Status()
			return status.Events.Sent >= uint64(2*(i+1)) && status.Events.Pending == 0
		})
	}

	request := createRequest(strings.Repeat("x", 60_000))
	takeTurn(t, conns[0], request, events)
	for _, conn := range conns {
		conn.Close()
	}
	if got := h.WaitIdle().Unsplit["memory"]; got == 0 || got == connections {
		t.Errorf("got %d of %d connections that are not watched, want some", got, connections)
	}
	if !slices.ContainsFunc(h.Sink.Events(), func(e agenttest.Event) bool { return string(e.Data()) == request }) {
		t.Error("got no event with the body of the last request")
	}
}
