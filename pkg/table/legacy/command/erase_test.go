/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestEraseAsks: it sends exactly the conditions, and nothing before somebody says yes.
func TestEraseAsks(t *testing.T) {
	const usersInTeam = "DELETE /exchanges?team=risk&user_id=42"
	for _, test := range []struct{ arguments, answer, sent, says string }{
		{"--where user_id=42 --where team=risk", "y\n", usersInTeam, " has 2 matching exchanges. Erase them, including from previous file versions? [y/N] Erased 2 exchanges from 1 files.\nCopies may remain in:\n  a, locked\n  b\n"},
		{"--where user_id=42 --where team=risk --yes", "", usersInTeam, "Erased 2 "},
		{"--where user_id=42 --where team=risk", "\n", "", "Error: nothing was erased"},
		{"--where user_id=42 --where team=risk", "", "", "Error: nothing was erased"},
		{"--yes", "", "", "Error: a filter is required"},
		{"--yes --where user_id= --where team=risk", "", "", "Error: invalid --where user_id=: must be NAME=VALUE"},
		{"--yes --where user_id=1 --where user_id=2", "", "", "Error: invalid --where user_id=2: must be NAME=VALUE, and each name may appear only once"},
		{"--yes --where user_id=1 --limit 1", "", "", "Error: unknown flag: --limit"},
		{"--yes --where status=high", "", "", `Error: invalid status "high"`},
	} {
		sent := ""
		page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", r.Header.Get("Accept"))
			if r.Method == http.MethodGet {
				fmt.Fprintln(w, `{"exchanges":2}`)
				return
			}
			sent += r.Method + " " + r.RequestURI
			_, _ = io.WriteString(w, `{"exchanges":2,"files":1,"remains":["a, locked","b"]}`)
		}))
		var said strings.Builder
		command := eraseCommand()
		command.SilenceUsage = true
		command.SetArgs(append(strings.Fields(test.arguments), "--from", page.URL))
		command.SetIn(strings.NewReader(test.answer))
		command.SetOut(&said)
		command.SetErr(&said)
		_ = command.Execute()
		page.Close()
		if sent != test.sent || !strings.Contains(said.String(), test.says) {
			t.Errorf("erase %s: sent %q, says %q", test.arguments, sent, said.String())
		}
	}
}
