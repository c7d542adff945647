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
		{"--where user_id=42 --where team=risk", "y\n", usersInTeam, " has 2 such exchanges. Erase them, also from earlier versions of its files? [y/N] Erased 2 exchanges, and changed 1 files.\nThese may still have some of them:\n  a, locked\n  b\n"},
		{"--where user_id=42 --where team=risk --yes", "", usersInTeam, "Erased 2 "},
		{"--where user_id=42 --where team=risk", "\n", "", "Error: nothing was erased"},
		{"--where user_id=42 --where team=risk", "", "", "Error: nothing was erased"},
		{"--yes", "", "", "Error: write whose exchanges to erase"},
		{"--yes --where user_id= --where team=risk", "", "", "Error: --where user_id=: write NAME=VALUE"},
		{"--yes --where user_id=1 --where user_id=2", "", "", "Error: --where user_id=2: write NAME=VALUE, and each name once"},
		{"--yes --where user_id=1 --limit 1", "", "", "Error: unknown flag: --limit"},
		{"--yes --where status=high", "", "", `Error: status "high"`},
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
