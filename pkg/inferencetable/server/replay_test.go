/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

func (s *runningServer) getPage(path string) (status int, page string) {
	s.t.Helper()
	return s.do(http.MethodGet, s.uiURL+path, http.Header{"Authorization": {"Bearer " + token}}, "")
}

// compare submits the web UI's form for all exchanges, and returns the page with the progress.
func (s *runningServer) compare(model http.HandlerFunc) string {
	s.t.Helper()
	modelServer := httptest.NewServer(model)
	defer modelServer.Close()
	header := http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/x-www-form-urlencoded"}}
	_, page := s.do(http.MethodPost, s.uiURL+"/compare", header, url.Values{"url": {modelServer.URL}}.Encode())
	return page
}

func respondInTransit(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, secondResponse)
}

// Only the recorded response has these words, and no result of a replay.
var eraseFirstTurn = erasure.Request{Filter: table.Filter{Text: "Which one?"}, MaxDelete: new(9)}

func TestErasureDropsReplays(t *testing.T) {
	s := startServer(t, t.TempDir())
	s.send("request", "turn-1", firstRequest)
	s.send("response", "turn-1", firstResponse)

	compared := regexp.MustCompile(`/replay/\w+`).FindString(s.compare(respondInTransit))
	results := s.client.Select(t.Context(), table.Query{})
	uploaded, err := s.client.SaveReplay(t.Context(), results, func() []byte { return []byte(`{"requests":1}`) })
	mustSucceed(t, err)
	wantPages := func(wantStatus int) {
		t.Helper()
		for _, path := range []string{compared, "/replay/" + uploaded} {
			status, page := s.getPage(path)
			if status != wantStatus || strings.Contains(page, "my parcel") != (wantStatus == http.StatusOK) {
				t.Errorf("%s: got %d, want %d:\n%s", path, status, wantStatus, page)
			}
		}
	}

	refused := erasure.Request{Filter: table.Filter{Search: "parcel"}}
	if _, err := s.client.Erase(t.Context(), refused); !errors.Is(err, table.ErrInvalid) {
		t.Fatalf("got error %v, want %v", err, table.ErrInvalid)
	}
	wantPages(http.StatusOK)

	_, err = s.client.Erase(t.Context(), eraseFirstTurn)
	mustSucceed(t, err)
	wantPages(http.StatusNotFound)
}

func TestErasureDropsARunningReplay(t *testing.T) {
	s := startServer(t, t.TempDir())
	s.send("request", "turn-1", firstRequest)
	s.send("response", "turn-1", firstResponse)

	progress := s.compare(func(w http.ResponseWriter, r *http.Request) {
		if _, err := s.client.Erase(t.Context(), eraseFirstTurn); err != nil {
			t.Error(err)
		}
		respondInTransit(w, r)
	})
	if !strings.Contains(progress, "requests were erased during the replay") {
		t.Errorf("got a page that does not mention the erasure:\n%s", progress)
	}
	if _, page := s.getPage("/replays"); !strings.Contains(page, "No recent replays") {
		t.Errorf("got a page with a replay:\n%s", page)
	}
}

func TestReplayResultsAreRedacted(t *testing.T) {
	s := startServer(t, t.TempDir())
	result := func(yield func(*table.Exchange, error) bool) {
		yield(&table.Exchange{CorrelationID: "a", Status: http.StatusOK, Response: `{"pin":"s3cret","name":"Ada"}`}, nil)
	}
	name, err := s.client.SaveReplay(t.Context(), result, func() []byte { return []byte("{}") })
	mustSucceed(t, err)

	_, file := s.getPage("/replay/" + name + "/download.json")
	if !strings.Contains(file, "Ada") || strings.Contains(file, "s3cret") {
		t.Errorf("got %s, want the response without its pin", file)
	}
}
