/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

func TestLinkedTurnsAreOneConversationInAnyOrder(t *testing.T) {
	for _, order := range []string{"1234", "2134", "1324", "1243", "1432", "3142", "13542", "135246"} {
		t.Run(order, func(t *testing.T) {
			dir := t.TempDir()
			s := startServer(t, dir)
			for _, turn := range order {
				request := `{"model":"m","input":"Hello"}`
				if turn > '1' {
					request = fmt.Sprintf(`{"model":"m","input":"Go on","previous_response_id":"resp_%c"}`, turn-1)
				}
				response := fmt.Sprintf(`{"id":"resp_%c","object":"response","status":"completed","output":[`+
					`{"type":"message","role":"assistant","content":[{"type":"output_text","text":"Yes"}]}]}`, turn)
				for kind, body := range map[string]string{"request": request, "response": response} {
					s.post(newBinaryEvent("io.kubeflow.serving.inference."+kind, kind+string(turn), body,
						"subject", "/v1/responses", "correlationid", string(turn)))
				}
			}
			s.shutdown()

			rows := selectAll(t, startServer(t, dir).client)
			ids := map[string]bool{}
			for _, row := range rows {
				ids[row.ConversationID] = true
			}
			if len(rows) != len(order) || len(ids) != 1 || ids[""] {
				t.Errorf("got %d rows in the conversations %v, want %d in one", len(rows), ids, len(order))
			}
		})
	}
}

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
		result, err := s.client.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "zoe@mail.test"}})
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
