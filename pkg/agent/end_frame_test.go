/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"encoding/base64"
	"encoding/binary"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestStatusInLastFrame(t *testing.T) {
	t.Parallel()
	const web, text, connect = "application/grpc-web+proto", "application/grpc-web-text", "application/connect+json"
	frame := func(flags byte, message string) string {
		return string(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(message)))) + message
	}
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	good, bad := frame(0x80, "grpc-status: 0\r\n"), frame(0x80, "grpc-message: no\r\nGrpc-Status:13\r\n")
	short, long := frame(0, "ok"), frame(0, strings.Repeat("x", 100_000))
	const refusal = `{"error":{"code":"unavailable"}}`

	tests := map[string]struct{ contentType, header, value, body, want string }{
		"success":              {web, "", "", short + good, "response 0"},
		"failure":              {web, "", "", short + frame(0, "") + bad, "failure 13"},
		"beyond the limit":     {web, "", "", long + bad, "failure 13"},
		"status in a message":  {web, "", "", frame(0, bad) + good, "response 0"},
		"status in the header": {web, "Grpc-Status", "5", "", "failure 5"},
		"no status":            {web, "", "", short, "failure "},
		"text":                 {text, "", "", encode(short) + encode(bad), "failure 13"},
		"text, success":        {text, "", "", encode(short) + encode(good), "response 0"},
		"compressed body":      {web, "Content-Encoding", "gzip", compress(t, "gzip", short+bad), "failure 13"},
		"compressed success":   {web, "Content-Encoding", "gzip", compress(t, "gzip", short+good), "response 0"},
		"Connect":              {connect, "", "", short + frame(2, refusal), "failure 14"},
		"Connect, success":     {connect, "", "", frame(0, refusal) + frame(2, "{}"), "response 0"},
		"Connect, compressed": {
			connect, "Connect-Content-Encoding", "gzip", frame(3, compress(t, "gzip", refusal)), "failure 14",
		},
		"unknown compression": {connect, "Connect-Content-Encoding", "snappy", frame(3, "x"), "response "},
	}
	for variant, setting := range map[string]string{
		"default": "payload: All", "payload None": "payload: None", "sampling": "sampling: {percent: 0.0001}",
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, agenttest.WithSettings("mode: response", "maxPayloadBytes: 50000", setting),
				agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					test := tests[r.URL.Query().Get("name")]
					w.Header().Set("Content-Type", test.contentType)
					if test.header != "" {
						w.Header().Set(test.header, test.value)
					}
					// The first pieces split the prefixes and the groups of base64.
					for piece := range slices.Chunk([]byte(test.body), 3+len(test.body)/100) {
						_, _ = w.Write(piece)
						w.(http.Flusher).Flush()
					}
				})))
			for name, test := range tests {
				before := len(eventsWithoutReports(h.Sink))
				h.Post("/shop.Model/Predict?name="+strings.ReplaceAll(name, " ", "+"), short)
				h.WaitIdle()
				got, want := "", test.want
				for _, e := range eventsWithoutReports(h.Sink)[before:] {
					got += e.Kind() + " " + e.Attribute("grpcstatus")
				}
				if variant == "sampling" && strings.HasPrefix(want, "response") {
					want = ""
				}
				if got != want {
					t.Errorf("%s: got %q, want %q", name, got, want)
				}
			}
		})
	}
}
