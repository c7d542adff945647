/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// TestReplaySparesTheModelThatWasAsked, by whichever of its names.
func TestReplaySparesTheModelThatWasAsked(t *testing.T) {
	const inCluster, here = "http://my-model-predictor-default.team-a.svc", "http://127.0.0.1:80"
	for _, test := range []struct {
		address, to string
		spared      bool
	}{
		{inCluster, "http://my-model", true},
		{inCluster, "http://my-model.", true},
		{inCluster, "http://my-model.team-a", true},
		{inCluster, "https://My-Model.team-a.example.com", true},
		{inCluster, "http://my-model-predictor-default.team-a.svc:8080", true},
		{inCluster, "http://my-model.team-b", false},
		{inCluster, "http://my-model-2.team-a", false},
		{inCluster, "http://127.0.0.1:9", false},
		{here, "http://localhost", true},
		{here, "http://[::1]:80/", true},
		{here, "https://localhost", false},
		{here, "http://localhost:8080", false},
	} {
		table := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", r.Header.Get("Accept"))
			size := int64(2)
			_ = cbor.NewEncoder(w).Encode(page.Line{Address: test.address, Exchange: &table.Exchange{
				Namespace: "team-a", Service: "my-model", Source: "my-model-predictor-default", Path: "/", Request: "{}", RequestBytes: &size, RequestOmitted: "not sent",
				RequestType: "application/grpc", // Nothing is sent to any of them.
			}})
		}))
		command, said := replayCommand(nil), new(bytes.Buffer)
		command.SilenceUsage = true
		command.SetArgs([]string{"--from", table.URL, "--to", test.to})
		command.SetOut(said)
		command.SetErr(said)
		_ = command.Execute()
		table.Close()
		if got := strings.Contains(said.String(), "--to-same-model"); got != test.spared {
			t.Errorf("%s, asked at %s, is spared: %v\n%s", test.to, test.address, got, said)
		}
	}
}

// TestReplayCountsWhatIsNoPath, and sends the rest to the new model alone.
func TestReplayCountsWhatIsNoPath(t *testing.T) {
	table := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		size := int64(2)
		for _, path := range []string{"/v1", "@127.0.0.1:9/v1", ":9/v1"} {
			_ = cbor.NewEncoder(w).Encode(page.Line{Exchange: &table.Exchange{Path: path, Request: "{}", RequestBytes: &size}})
		}
	}))
	defer table.Close()
	var asked atomic.Int32
	model := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Add(1) }))
	defer model.Close()
	command, said := replayCommand(nil), new(bytes.Buffer)
	command.SetArgs([]string{"--from", table.URL, "--to", model.URL, "--max-failed", "0%"})
	command.SetOut(said)
	command.SetErr(said)
	if err := command.Execute(); err != nil || asked.Load() != 1 || !strings.Contains(said.String(), "skipped    2 × invalid path") {
		t.Errorf("%v, the model was asked %d times:\n%s", err, asked.Load(), said)
	}
}

// TestReplayNeedsSomethingToSendWith: without a connection or time, it would wait for ever or fail each request.
func TestReplayNeedsSomethingToSendWith(t *testing.T) {
	for _, flag := range []string{"--concurrency=0", "--concurrency=-1", "--timeout=0s"} {
		command := replayCommand(nil)
		command.SilenceUsage, command.SilenceErrors = true, true
		command.SetArgs([]string{"--to", "http://new-model", flag})
		if name, _, _ := strings.Cut(flag, "="); !strings.Contains(fmt.Sprint(command.Execute()), name) {
			t.Errorf("%s is taken", flag)
		}
	}
}
