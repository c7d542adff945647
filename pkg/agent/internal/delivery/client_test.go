/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/binding/transformer"
	"github.com/cloudevents/sdk-go/v2/protocol"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// A protocol.Sender has to apply transformers, finish the message, and return an ACK or a NACK.
func TestClientImplementsProtocolSender(t *testing.T) {
	sink := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(r.Header.Get("Ce-Wantstatus"))
		w.WriteHeader(status)
	}))
	defer sink.Close()
	client := newClient(agentconfig.Destination{URL: sink.URL}, Config{}, "")

	for status, wantACK := range map[string]bool{"202": true, "400": false, "503": false} {
		isFinished := false
		message := binding.WithFinish(binding.ToMessage(event.New(nil, "", nil)), func(error) { isFinished = true })

		result := client.Send(t.Context(), message, transformer.AddExtension("wantstatus", status))
		if protocol.IsACK(result) != wantACK || protocol.IsNACK(result) == wantACK {
			t.Errorf("status %s: got ACK %t and NACK %t, want ACK %t and NACK %t",
				status, protocol.IsACK(result), protocol.IsNACK(result), wantACK, !wantACK)
		}
		if !isFinished {
			t.Errorf("status %s: got no call to Finish, want one", status)
		}
	}
}

func TestRequestedDelay(t *testing.T) {
	for status, want := range map[int]time.Duration{
		http.StatusTooManyRequests:     time.Minute,
		http.StatusServiceUnavailable:  time.Minute,
		http.StatusInternalServerError: 0,
	} {
		if got := requestedDelay(status, "100", time.Time{}, time.Minute); got != want {
			t.Errorf("status %d: got %s, want %s", status, got, want)
		}
	}
}
