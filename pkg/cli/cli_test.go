/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// hostileString contains ESC, CSI, DEL, a bidi override and BEL.
const hostileString = "hostile \x1b[1m \u009b1m \x7f \u202e \a"

// startHostileServer starts a server that acts as both a table server and the model for a replay. As a table server it
// returns hostileString in an exchange, or in an error if the query filters by model.
func startHostileServer(t *testing.T) (url string) {
	size := int64(len(hostileString))
	row := &table.Exchange{
		Service:       hostileString,
		Path:          "/",
		Input:         hostileString,
		Output:        hostileString,
		Request:       hostileString,
		Response:      hostileString,
		RequestBytes:  &size,
		ResponseBytes: &size,
		Failed:        new(false),
		Metadata:      map[string]string{"team": hostileString},
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		switch {
		case r.URL.Path == "/": // The replayed request.
			fmt.Fprint(w, "a different output")
		case r.URL.Query().Has("model"):
			http.Error(w, hostileString, http.StatusInternalServerError)
		case r.Method == http.MethodGet && r.URL.Path == "/api/v1/search":
			snippets := []table.Snippet{{Place: hostileString, Text: hostileString, Marks: []search.Range{{End: 9999}}}}
			_ = cbor.NewEncoder(w).Encode(map[string]any{"exchange": row, "snippets": snippets})
			_ = cbor.NewEncoder(w).Encode(map[string]any{"end": true})
		default:
			_, _ = io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, "{}")
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// execute runs the CLI against a table server. Errors are part of stderr.
func execute(args, tableURL string) (stdout, stderr string) {
	var stdoutBuffer, stderrBuffer bytes.Buffer
	cmd := NewCommand("test", &stdoutBuffer, &stderrBuffer)
	cmd.SetArgs(append(clitest.Split(args), "--from", tableURL))
	_ = cmd.Execute()
	return stdoutBuffer.String(), stderrBuffer.String()
}

func isTerminalControl(r rune) bool {
	return (r != '\n' && unicode.IsControl(r)) || unicode.Is(unicode.Bidi_Control, r)
}

func TestOutputEscapesControlCharacters(t *testing.T) {
	serverURL := startHostileServer(t)
	for _, args := range []string{
		"find",
		"find -o json",
		"find --where model=llama",
		"replay --path / --to " + serverURL,
		"erase --yes --where model=llama",
	} {
		stdout, stderr := execute(args, serverURL)
		output := stdout + stderr
		if !strings.Contains(output, "hostile") || strings.ContainsFunc(output, isTerminalControl) {
			t.Errorf("%s: got %q, want the hostile string with its control characters escaped", args, output)
		}
	}
}

func TestWorkbookIsNotEscaped(t *testing.T) {
	source := clitest.NewTable(t)
	source.AddChat(1, "Where is it?", "In Bern.")
	stdout, stderr := execute("find -o xlsx", source.URL)
	if _, err := zip.NewReader(strings.NewReader(stdout), int64(len(stdout))); err != nil {
		t.Errorf("got the error %v after %s, want a workbook", err, stderr)
	}

	var screen strings.Builder
	cmd := NewCommand("test", clitest.Terminal{Writer: &screen}, io.Discard)
	cmd.SetArgs([]string{"find", "-o", "xlsx", "--from", source.URL})
	if err := cmd.Execute(); err == nil || screen.Len() > 0 {
		t.Errorf("got the error %v and %d bytes on a terminal, want a refusal", err, screen.Len())
	}
}

func TestEscapingPreservesJSONOutput(t *testing.T) {
	stdout, _ := execute("find -o json", startHostileServer(t))

	var exchange table.Exchange
	if err := json.Unmarshal([]byte(stdout), &exchange); err != nil {
		t.Fatal(err)
	}
	if exchange.Request != hostileString {
		t.Errorf("got request %q, want %q", exchange.Request, hostileString)
	}
}

func captureStdout(t *testing.T, args ...string) string {
	t.Helper()
	var stdout strings.Builder
	cmd := NewCommand("v1.2.3", &stdout, io.Discard)
	cmd.SetArgs(args)
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	return stdout.String()
}

func TestVersion(t *testing.T) {
	for _, arg := range []string{"version", "--version"} {
		if got, want := captureStdout(t, arg), "sidenote version v1.2.3\n"; got != want {
			t.Errorf("%s: got %q, want %q", arg, got, want)
		}
	}
}

func TestFlagValuesAreCompleted(t *testing.T) {
	// The last line is a directive for the shell: 0 completes files, 4 does not, and 6 also adds no space.
	for args, want := range map[string]string{
		"dev -o j":                  "text\njson\n:4\n",
		"find -o j":                 "text\nxlsx\ncsv\njson\n:4\n",
		"export -o r":               ":0\n",
		"export --output j":         ":0\n",
		"export --format r":         "rows\nchats\n:4\n",
		"find --sort d":             "\nduration_ms\n",
		"find --sort=-d":            "\n-duration_ms\n",
		"erase --where user":        "user_id=\n:6\n",
		"tail --where failed=t":     "failed=true\n",
		"tail w":                    ":4\n",
		"find --limit 1":            ":4\n",
		"find --from d":             ":0\n",
		"dev --save d":              ":0\n",
		"replay --rate r":           "recorded\n",
		"replay --since y":          "yesterday\n",
		"drift --reference-since y": "yesterday\n",
	} {
		if got := captureStdout(t, strings.Fields("__complete "+args)...); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
