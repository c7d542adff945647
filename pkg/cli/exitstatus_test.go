/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

// The tests of each command cover its findings, and what it does when there are none.
func TestEveryCommandTellsAFailureFromAFinding(t *testing.T) {
	// Only root can listen on this port.
	const unreachable = "http://127.0.0.1:1"
	cannotRun := map[string][]string{
		"check":   {"--kubeconfig=no-such-file", "--max-pods=0", "one two"},
		"dev":     {"--filename=no-such-file.yaml", "--output=yaml", "surplus"},
		"drift":   {"--from no-such-directory", "--from " + unreachable},
		"erase":   {"--yes --max-delete=99 text --from " + unreachable, "--yes --from " + unreachable},
		"export":  {"--from " + unreachable},
		"find":    {"--from " + unreachable, "--from no-such-directory", "--since=never"},
		"list":    {"--kubeconfig=no-such-file", "--selector=a=b=c", "surplus"},
		"replay":  {"--to " + unreachable + " --from " + unreachable, "--from " + unreachable},
		"score":   {"my-id a=1 --from " + unreachable, "my-id a=1 --from no-such-directory", "--file=no-such-file", ""},
		"show":    {"my-id --from " + unreachable, "my-id --from no-such-directory", ""},
		"table":   {"--dir=/dev/null/table", "surplus"},
		"tail":    {"--from " + unreachable, "--from no-such-directory", "--since=1h", "--output=yaml"},
		"ui":      {"--kubeconfig=no-such-file", "--port=9080", "surplus"},
		"usage":   {"--from " + unreachable, "--from no-such-directory", "--prices=no-such-file", "--time-zone=Atlantis"},
		"version": {"surplus"},
	}
	want := map[string]int{"--version": exitstatus.OK, "--unknown": exitstatus.Failure, "unknown": exitstatus.Failure}
	for _, command := range NewCommand("test", io.Discard, io.Discard).Commands() {
		name := command.Name()
		if len(cannotRun[name]) == 0 {
			t.Errorf("%s has no case in which it cannot run", name)
		}
		want[name+" --help"] = exitstatus.OK
		for _, args := range append(cannotRun[name], "--unknown") {
			want[name+" "+args] = exitstatus.Failure
		}
	}

	for _, commandLine := range slices.Sorted(maps.Keys(want)) {
		var stderr strings.Builder
		root := NewCommand("test", io.Discard, &stderr)
		root.SetArgs(clitest.Split(commandLine))
		got := exitstatus.Of(root.ExecuteContext(t.Context()))
		if got != want[commandLine] || (got != exitstatus.OK) != (stderr.Len() > 0) {
			t.Errorf("sidenote %s: got status %d and the message %q, want %d", commandLine, got, &stderr, want[commandLine])
		}
	}
}
