//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"encoding/base64"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

var printedErasure = regexp.MustCompile(`(?m)^  sidenote (erase .*)$`)

// TestUpgradeErasesOlderRows stores bodies that releases have decoded differently. Each row must be erased, at once or by
// the command that the erasure prints with status 1.
func TestUpgradeErasesOlderRows(t *testing.T) {
	t.Parallel()
	const form, disposition = "multipart/form-data; boundary=b", "Content-Disposition: form-data; name=\"file\"\r\n"
	part := func(name string) string {
		letter := base64.StdEncoding.EncodeToString([]byte("Dear " + name + strings.Repeat(", how are you", 20)))
		return "\r\n" + letter + "\r\n--b--\r\n"
	}
	rows := []struct{ contentType, body, filter string }{
		{"text/plain; charset=ISO-8859-1", "I am J\xfcrgensohn.", "Jürgensohn"},
		{"text/plain; charset=ISO-8859-2", "I am Milo\xb9.", "Miloš"},
		{"text/plain; charset=ISO-8859-15", "I am Ble\xb8ek.", "Bležek"},
		{"text/plain; charset=macintosh", "I am M\x9fllerin.", "Müllerin"},
		{"text/plain; charset=ISO-2022-JP", "I am \x1b$B;3ED\x1b(B.", "山田"},
		{form, "A preamble\r\n--b\r\n" + disposition + part("Marisol"), "Marisol"},
		{form, "--b\r\n\r\nno header\r\n--b\r\n" + disposition + part("Rosalind"), "Rosalind"},
		{"application/json", `{"model": "m", "user": 1.2345678E7, "messages": []}`, "user_id=12345678"},
	}

	// The record has the filter of each row, because a fixture lacks the rows that were added later.
	table := storedData[[]string]{name: "bodies", write: func(t *testing.T, writer Build, dir string) (filters []string) {
		old := startPlainServer(t, writer, dir, nil) // Redaction could omit such bodies.
		for i, row := range rows {
			id := fmt.Sprint("order-", i)
			header := eventHeader("request", id, recently, "correlationid", id, "namespace", "team-a", "unpaired", "true",
				"subject", "/v1/chat/completions")
			header.Set("Content-Type", row.contentType)
			old.post(header, []byte(row.body))
			filters = append(filters, row.filter)
		}
		old.stop()
		return filters
	}}

	test := func(t *testing.T, dir string, filters []string) {
		if len(filters) == 0 {
			t.Fatal("there are no rows to erase")
		}
		upgraded := startServer(t, Current, dir, nil)
		for i, filter := range filters {
			accept := "--allow-opaque-bodies"
			if strings.HasPrefix(filter, "user_id=") {
				accept = "--allow-anonymous=all"
			}
			erase := exec.CommandContext(t.Context(), Current.program(t, "sidenote"),
				"erase", "--yes", "--max-delete=1", accept, filter, "--from", upgraded.ui)
			output, _ := erase.CombinedOutput() // The status is checked below.
			commands := printedErasure.FindAllStringSubmatch(string(output), -1)
			if status := erase.ProcessState.ExitCode(); status != len(commands) || status > 1 {
				t.Errorf("erase %s: got status %d and this output:\n%s", filter, status, output)
			}
			for _, command := range commands {
				Run(t, Current.program(t, "sidenote"), strings.Fields(strings.ReplaceAll(command[1], "'", "")+" --yes")...)
			}
			left, _, _ := strings.Cut(upgraded.find("namespace=team-a"), "\n")
			if want := len(filters) - i - 1; len(strings.Fields(left)) != want {
				t.Fatalf("erase %s: got the rows %q, want %d:\n%s", filter, left, want, output)
			}
		}
		upgraded.stop()
	}
	t.Run(Current.String(), func(t *testing.T) {
		dir := t.TempDir()
		test(t, dir, table.write(t, Current, dir))
	})
	table.forEach(t, listedCommits(), test)
}
