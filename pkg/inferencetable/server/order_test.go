/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

func TestErasedScoresStayErased(t *testing.T) {
	s := startServer(t, t.TempDir())
	s.send("request", "turn-1", firstRequest)
	s.send("response", "turn-1", firstResponse)
	deliver := func() {
		for _, exchange := range []string{"turn-1", "unknown"} {
			data := `{"exchange":"` + exchange + `","name":"a","value":1,"explanation":"See /account?mail=zoe%40mail.test"}`
			event := newBinaryEvent(table.ScoreEventType, exchange, data)
			event.header.Del("Ce-Time")
			event.header.Del("Ce-Namespace")
			s.post(event)
		}
	}
	for _, want := range []int{2, 0} {
		deliver()
		request := erasure.Request{Filter: table.Filter{Text: "zoe@mail.test"}, MaxDelete: new(9)}
		result, err := s.client.Erase(t.Context(), request)
		if err != nil || result.Scores != want {
			t.Fatalf("erased %d scores with the error %v, want %d", result.Scores, err, want)
		}
	}
}

func (s *runningServer) post(event binaryEvent) {
	s.t.Helper()
	if status, response := s.do(http.MethodPost, s.eventURL, event.header, event.body); status != http.StatusOK {
		s.t.Fatalf("send event: got %d %s", status, strings.TrimSpace(response))
	}
}
