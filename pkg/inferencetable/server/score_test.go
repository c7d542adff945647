/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestScoresAreRedactedOnEveryWayIn(t *testing.T) {
	dir := t.TempDir()
	s := startServer(t, dir)
	s.send("request", "turn-1", firstRequest)
	s.send("response", "turn-1", firstResponse)

	header := http.Header{
		"Ce-Specversion": {"1.0"}, "Ce-Id": {"1"}, "Ce-Source": {"my-app"}, "Ce-Type": {table.ScoreEventType},
	}
	data := `{"exchange":"unknown","name":"a","label":"pin=hunter2","explanation":"By event, pin: hunter2"}`
	if status, body := s.do(http.MethodPost, s.eventURL, header, data); status != http.StatusOK {
		t.Fatalf("got %d %s", status, body)
	}
	data = `{"exchange":"turn-1","name":"a","value":1,"time":"` + time.Now().Add(time.Hour).Format(time.RFC3339) + `"}`
	if status, body := s.do(http.MethodPost, s.eventURL, header, data); status != http.StatusBadRequest {
		t.Errorf("got %d %s for a score from the future, want 400", status, body)
	}

	// Each placeholder is longer than its value.
	label := strings.Repeat("pin=1 ", table.MaxScoreTextBytes/6)
	score := table.Score{Exchange: "turn-1", Name: "b", ID: "1", Label: label, Explanation: "By API, pin: hunter2"}
	if _, err := s.client.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}}); err != nil {
		t.Fatal(err)
	}

	// Nothing is flushed yet, so nothing is compressed.
	var stored strings.Builder
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, _ fs.DirEntry, err error) error {
		content, _ := os.ReadFile(filepath.Join(dir, path))
		stored.Write(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		"By event, pin: ***": true, "By API, pin: ***": true, "hunter2": false, "pin=1": false,
	} {
		if got := strings.Contains(stored.String(), text); got != want {
			t.Errorf("the files contain %q: got %t, want %t", text, got, want)
		}
	}
}

func TestErasureGoesByTheTimeOfAScoresEvent(t *testing.T) {
	dir := t.TempDir()
	s := startServer(t, dir)
	before := time.Now().Add(-time.Minute).Format(time.RFC3339)
	if status, body := s.do(http.MethodDelete, s.uiURL+"/api/v1/exchanges?user_id=42",
		http.Header{"Authorization": {"Bearer " + token}}, ""); status != http.StatusOK {
		t.Fatalf("got %d %s", status, body)
	}
	after := time.Now().Add(time.Second).Format(time.RFC3339Nano)

	for note, test := range map[string]struct {
		eventTime, scoreTime string
		isKept               bool
	}{
		"late":      {eventTime: before},
		"undated":   {scoreTime: before},
		"backdated": {eventTime: after, scoreTime: before, isKept: true},
		"new":       {isKept: true},
	} {
		header := http.Header{"Ce-Specversion": {"1.0"}, "Ce-Id": {note}, "Ce-Source": {"app"}, "Ce-Type": {table.ScoreEventType}}
		if test.eventTime != "" {
			header.Set("Ce-Time", test.eventTime)
		}
		data := `{"exchange":"unknown","name":"a","value":1,"id":"42","explanation":"Note ` + note + `"`
		if test.scoreTime != "" {
			data += `,"time":"` + test.scoreTime + `"`
		}
		if status, body := s.do(http.MethodPost, s.eventURL, header, data+"}"); status != http.StatusOK {
			t.Fatalf("got %d %s", status, body)
		}
		waiting, err := os.ReadFile(filepath.Join(dir, "scores", "waiting.jsonl"))
		if got := strings.Contains(string(waiting), "Note "+note); got != test.isKept {
			t.Errorf("the score %q is stored: got %t and %v, want %t", note, got, err, test.isKept)
		}
	}
}
