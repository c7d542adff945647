//go:build trino

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// tableServer is a process of the real binary.
type tableServer struct {
	process
	eventsURL, uiURL string
}

func startTableServer(t testing.TB, namespace string, flags ...string) *tableServer {
	t.Helper()
	events, ui := "127.0.0.1:"+reservePort(), "127.0.0.1:"+reservePort()
	s := &tableServer{eventsURL: "http://" + events, uiURL: "http://" + ui}
	s.name = "table-" + ui
	s.args = append([]string{
		filepath.Join(*installDir, "sidenote-table"), "table", "--dir=" + t.TempDir(), "--team-by=team",
		"--listen=" + events, "--ui-address=" + ui, "--ui-token=false", "--drift-interval=0",
		"--catalog=" + lab.namespaceURL(namespace),
	}, flags...)
	check(t, s.start())
	t.Cleanup(s.kill)
	check(t, waitFor(func() error {
		_, err := s.report(t, "--where=namespace=none")
		return err
	}))
	return s
}

// totals is a row of a usage report.
type totals struct {
	Group        struct{ Team string }
	Requests     int64
	InputTokens  int64 `json:"input_tokens"`
	OutputTokens int64 `json:"output_tokens"`
}

type report struct {
	Engine        table.Engine
	Until         time.Time
	CompleteUntil time.Time `json:"complete_until"`
	Rows          []totals
	Total         totals
}

// report runs sidenote usage through this server alone.
func (s *tableServer) report(t testing.TB, flags ...string) (result report, err error) {
	output, err := runCommand(t, append([]string{"usage", "--from=" + s.uiURL, "--output=json"}, flags...)...)
	if err == nil {
		err = json.Unmarshal(output, &result)
	}
	return result, err
}

func runCommand(t testing.TB, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), filepath.Join(*installDir, "sidenote-table"), args...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("sidenote %s: %w: %s%s", args[0], err, output, &stderr)
	}
	return output, nil
}
