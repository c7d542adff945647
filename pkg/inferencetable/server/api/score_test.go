/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

func TestInvalidScoreRequestsStoreNothing(t *testing.T) {
	const line = `{"exchange":"c-1","name":"helpful","value":1,"id":"a"}` + "\n"
	padded := strings.Repeat(" ", table.MaxExplanationBytes) + line
	for _, test := range []struct{ query, body, want string }{
		{"", "", "1 to 10000 scores"},
		{"", strings.Repeat(line, table.MaxScoresPerRequest+1), "1 to 10000 scores"},
		{"", line + `{"exchange":"c-1","name":"helpful","value":1}`, "line 2: invalid id"},
		{"", line + strings.Repeat(" ", scoring.MaxJSONBytes), "line 2: must be shorter"},
		{"", strings.Repeat(padded, table.MaxScoreRequestBytes/len(padded)+1), "exceeds 16 MiB"},
		{"since=24h", line, "must consist of NAME=VALUE"},
	} {
		store := new(fakeStore)
		response := httptest.NewRecorder()
		request := httptest.NewRequest(http.MethodPost, Prefix+"/scores?"+test.query, strings.NewReader(test.body))
		NewServer(store, nil, zap.NewNop()).ServeHTTP(response, request)
		if response.Code != http.StatusBadRequest || !strings.Contains(response.Body.String(), test.want) || store.arguments != nil {
			t.Errorf("got %d %s, want 400 with %q", response.Code, response.Body, test.want)
		}
	}
}

func TestScoresAreSentAgainToABusyServer(t *testing.T) {
	server := NewServer(new(fakeStore), nil, zap.NewNop())
	var attempts atomic.Int32
	client := newTestClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if attempts.Add(1) == 1 {
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		server.ServeHTTP(w, r)
	}), "my-token")
	if _, err := storeCalls["AddScores"](t.Context(), client); err != nil {
		t.Error(err)
	}
}
