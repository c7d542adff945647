/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"context"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// tutorial is the text of docs/getting-started.md.
type tutorial string

// find returns the submatches of the first match of a pattern.
func (page tutorial) find(t *testing.T, pattern string) []string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(string(page))
	if match == nil {
		t.Fatalf("the tutorial has no match for %s", pattern)
	}
	return match[1:]
}

// TestTutorial follows the tutorial with each of its two commands: for the sample model, and for the reader's own.
func TestTutorial(t *testing.T) {
	content, err := os.ReadFile("../../../docs/getting-started.md")
	if err != nil {
		t.Fatal(err)
	}
	subscriberAddress, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	ownModel := httptest.NewServer(samplemodel.New())
	defer ownModel.Close()
	page := tutorial(strings.NewReplacer("127.0.0.1:3000", subscriberAddress, "http://localhost:11434", ownModel.URL).
		Replace(string(content)))

	t.Chdir(t.TempDir())
	for _, language := range []string{"go", "yaml"} {
		file := page.find(t, "(?s)as `(\\w+\\."+language+")`:\n\n```"+language+"\n(.*?)```")
		if err := os.WriteFile(file[0], []byte(file[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	subscriberOutput := startProgram(t, page.find(t, `\ngo run (\S+)\n`)[0])
	waitForMatch(t, subscriberOutput, "Listening on")

	request := page.find(t, `\ncurl http://127.0.0.1:9081(\S+) -H 'Content-Type: application/json' -d '(.*)'\n`)
	wantEvent := page.find(t, "(?s)The subscriber prints the event:\n\n```text\n(.*?)```")[0]
	for _, firstFlag := range []string{"--metadata", "--target"} {
		t.Run(firstFlag, func(t *testing.T) {
			printedBefore := len(subscriberOutput.String())
			output, stop := startDevCommand(t, page.find(t, `\nbin/sidenote dev (`+firstFlag+` .*)\n`)[0])
			postJSON(t, waitForMatch(t, output, agentURLPattern)+request[0], request[1])
			stop()

			getEvent := func() string { return strings.TrimSpace(subscriberOutput.String()[printedBefore:]) }
			agenttest.Eventually(t, "the subscriber prints an event", func() bool { return getEvent() != "" })
			if got := getEvent(); got != strings.TrimSpace(wantEvent) {
				t.Errorf("the subscriber printed\n%s\nwant\n%s", got, wantEvent)
			}
		})
	}
}

// startProgram runs a Go file until the test ends, and returns its output. It builds the file first, because killing
// "go run" would leave the program running.
func startProgram(t *testing.T, filename string) *agenttest.SyncBuffer {
	t.Helper()
	const binary = "./program.exe"
	if output, err := exec.CommandContext(t.Context(), "go", "build", "-o", binary, filename).CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
	output := new(agenttest.SyncBuffer)
	program := exec.CommandContext(t.Context(), binary)
	program.Stdout, program.Stderr = output, output
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = program.Wait() })
	return output
}

// startDevCommand runs "sidenote dev" with flags, on free ports. stop returns once all events have been delivered.
func startDevCommand(t *testing.T, flags string) (output *agenttest.SyncBuffer, stop func()) {
	t.Helper()
	output = new(agenttest.SyncBuffer)
	command := dev.NewCommand()
	command.SetArgs(append(strings.Fields(flags), "--port=0", "--ui-port=0"))
	command.SetOut(output)
	command.SetErr(output)

	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- command.ExecuteContext(ctx) }()
	return output, func() {
		cancel()
		if err := <-result; err != nil {
			t.Errorf("got error %v, want none. Output:\n%s", err, output)
		}
	}
}
