/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	billingGuidePath  = "../../docs/guides/billing.md"
	compatibilityPath = "../../docs/reference/compatibility.md"
)

// serverFileHeader matches the comments at the start of each file in testdata/servers. They name the server, what a
// client must send to get the usage of a stream, a note for the guide, and the source of the format.
var serverFileHeader = regexp.MustCompile(`^# server: (.+)\n# asks for: (.+)\n# note: (.+)\n# form: .+\n`)

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// serverResponses returns the metadata of each response in testdata/servers, by position in the form "file:line".
func serverResponses(t *testing.T) map[string]payload.Metadata {
	responses := make(map[string]payload.Metadata)
	for _, s := range loadSamples(t, "servers") {
		if !s.isRequest {
			responses[s.name] = s.decoder().ResponseMetadata(s.body)
		}
	}
	return responses
}

// TestGuideServerTable verifies that the documented table of servers matches the test data.
func TestGuideServerTable(t *testing.T) {
	reportedCounts := make(map[string][4]bool) // by file, in the order of tokenCounts
	for position, metadata := range serverResponses(t) {
		file, _, _ := strings.Cut(position, ":")
		reported := reportedCounts[file]
		for i, count := range tokenCounts(metadata) {
			reported[i] = reported[i] || count > 0
		}
		reportedCounts[file] = reported
	}

	var table strings.Builder
	table.WriteString("| Server | Required for usage in streams | Token counts | Notes |\n|---|---|---|---|\n")
	for _, file := range glob(t, "servers/*.txt") {
		header := serverFileHeader.FindStringSubmatch(readFile(t, file))
		if header == nil {
			t.Fatalf("%s does not match %s", file, serverFileHeader)
		}
		var counts []string
		for i, name := range [...]string{"input", "cached", "output", "reasoning"} {
			if reportedCounts[file][i] {
				counts = append(counts, name)
			}
		}
		fmt.Fprintf(&table, "| %s | %s | %s | %s |\n", header[1], header[2], strings.Join(counts, ", "), header[3])
	}
	if !strings.Contains(readFile(t, compatibilityPath), "\n"+table.String()+"\n") {
		t.Errorf("%s lacks this table:\n%s", compatibilityPath, &table)
	}
}

// TestGuideTokenSubscriber runs the guide's subscriber, and sends it the usage of every response in the test data.
func TestGuideTokenSubscriber(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program, which the race detector does not see")
	}
	const maxMainLines = 10
	_, program, _ := strings.Cut(readFile(t, billingGuidePath), "```go\n")
	program, _, _ = strings.Cut(program, "```")
	_, mainBody, _ := strings.Cut(program, "func main() {\n")
	if lines := strings.Count(mainBody, "\n") - 1; lines > maxMainLines {
		t.Errorf("got %d lines in main, want at most %d", lines, maxMainLines)
	}
	subscriberURL := startSubscriber(t, program)

	teams := []string{"blue", "red"}
	want := make(map[string]int64)
	for position, metadata := range serverResponses(t) {
		team := teams[0]
		teams[0], teams[1] = teams[1], teams[0]
		want[team] += metadata.Usage.InputTokens + metadata.Usage.OutputTokens

		data, _ := json.Marshal(cloudevent.Usage{
			InputTokens: metadata.Usage.InputTokens, OutputTokens: metadata.Usage.OutputTokens,
			Metadata: map[string]string{"tenant": team},
		})
		for range 2 { // A Broker may deliver an event twice.
			sendRequest(t, http.MethodPost, subscriberURL, http.Header{"Ce-Id": {position}}, string(data))
		}
	}

	var vars struct{ Tokens map[string]int64 }
	body := sendRequest(t, http.MethodGet, subscriberURL+"/debug/vars", nil, "")
	if err := json.Unmarshal([]byte(body), &vars); err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(vars.Tokens, want) || want["red"] == 0 {
		t.Errorf("got totals %v, want %v, which must not be zero", vars.Tokens, want)
	}
}

// startSubscriber builds and starts a program that listens on $PORT, and returns its URL once it responds.
func startSubscriber(t *testing.T, program string) string {
	t.Helper()
	dir := t.TempDir()
	source := filepath.Join(dir, "main.go")
	binary := filepath.Join(dir, "tokens")
	if err := os.WriteFile(source, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", binary, source)
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the subscriber: %v: %s", err, output)
	}

	// The subscriber takes over this server's port.
	placeholder := agenttest.Serve(t, http.NotFoundHandler())
	placeholder.Close()
	cmd := exec.CommandContext(t.Context(), binary)
	cmd.Env = []string{"PORT=" + placeholder.Port()}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })

	agenttest.Eventually(t, "the subscriber responds", func() bool {
		resp, err := http.Get(placeholder.URL + "/debug/vars")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return true
	})
	return placeholder.URL
}

// sendRequest returns the body of the response, which must have status 200.
func sendRequest(t *testing.T, method, url string, header http.Header, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	maps.Copy(req.Header, header)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: got status %s, want 200", method, url, resp.Status)
	}
	return agenttest.ReadAll(t, resp)
}
