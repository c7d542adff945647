/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"io"
	"maps"
	"net/http"
	"testing"

	"github.com/gorilla/websocket"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// testWebSocketTurns checks that each turn on a compressed WebSocket is logged while the connection is open.
func testWebSocketTurns(t *testing.T, launch agenttest.Launcher) {
	const (
		request  = `{"type":"response.create","model":"m","input":"Hello"}`
		response = `{"type":"response.completed","response":{"id":"resp_1","status":"completed"}}`
	)
	model := func(w http.ResponseWriter, r *http.Request) {
		conn, err := (&websocket.Upgrader{EnableCompression: true}).Upgrade(w, r, nil)
		if err != nil {
			return
		}
		defer conn.Close()
		for {
			if _, _, err := conn.ReadMessage(); err != nil {
				return
			}
			_ = conn.WriteMessage(websocket.TextMessage, []byte(response))
		}
	}
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(http.HandlerFunc(model)))

	dialer := websocket.Dialer{EnableCompression: true}
	conn, handshake, err := dialer.Dial("ws://"+h.Address()+"/v1/responses", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer handshake.Body.Close()
	defer conn.Close()
	for range 2 {
		if err := conn.WriteMessage(websocket.TextMessage, []byte(request)); err != nil {
			t.Fatal(err)
		}
		if _, got, err := conn.ReadMessage(); string(got) != response || err != nil {
			t.Fatalf("got %q and error %v, want %q", got, err, response)
		}
	}
	checkTwoExchanges(t, h.Sink, request, "data: "+response+"\n\n")
}

// testHandshake checks that the handshake of a WebSocket in an unknown protocol has no duration.
func testHandshake(t *testing.T, launch agenttest.Launcher) {
	model := func(w http.ResponseWriter, r *http.Request) {
		if conn, err := new(websocket.Upgrader).Upgrade(w, r, nil); err == nil {
			defer conn.Close()
			_, _, _ = conn.ReadMessage()
		}
	}
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(http.HandlerFunc(model)))
	conn, handshake, err := websocket.DefaultDialer.Dial("ws://"+h.Address()+"/listen", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer handshake.Body.Close()
	defer conn.Close()
	if err := conn.WriteMessage(websocket.BinaryMessage, []byte("audio")); err != nil {
		t.Fatal(err)
	}
	for _, event := range h.Sink.WaitForEvents(2) {
		if reason, duration := event.Attribute("unsplit"), event.Attribute("durationms"); reason == "" || duration != "" {
			t.Errorf("got unsplit=%q and durationms=%q, want a reason and no duration", reason, duration)
		}
	}
}

// testStreamInfer checks that each inference of a ModelStreamInfer call is logged while the call is open.
func testStreamInfer(t *testing.T, launch agenttest.Launcher) {
	const (
		request  = "\x0a\x01m"                         // model_name
		response = "\x12\x20" + request + "\x22\x1b" + // infer_response, with one parameter
			"\x0a\x15triton_final_response\x12\x02\x08\x01"
	)
	withPrefix := func(message string) []byte { return append([]byte{0, 0, 0, 0, byte(len(message))}, message...) }
	model := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		for http.NewResponseController(w).Flush() == nil {
			if _, err := io.ReadFull(r.Body, withPrefix(request)); err != nil {
				return
			}
			_, _ = w.Write(withPrefix(response))
		}
	}
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(http.HandlerFunc(model)))

	body, requests := io.Pipe()
	defer requests.Close()
	call, err := agenttest.HTTP2Client(t).
		Post(h.URL+"/inference.GRPCInferenceService/ModelStreamInfer", "application/grpc", body)
	if err != nil {
		t.Fatal(err)
	}
	defer call.Body.Close()
	for range 2 {
		if _, err := requests.Write(withPrefix(request)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(call.Body, withPrefix(response)); err != nil {
			t.Fatal(err)
		}
	}
	checkTwoExchanges(t, h.Sink, request, response)
}

func checkTwoExchanges(t *testing.T, sink *agenttest.Sink, request, response string) {
	t.Helper()
	got := map[string]int{}
	for _, event := range sink.WaitForEvents(4) {
		got[event.Kind()+" "+string(event.Data())]++
	}
	want := map[string]int{"request " + request: 2, "response " + response: 2}
	if !maps.Equal(got, want) {
		t.Errorf("got the events %#v, want %#v", got, want)
	}
}
