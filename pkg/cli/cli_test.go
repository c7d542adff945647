/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
)

// TestATerminalObeysNothing that a client, a model, an owner or a server wrote.
func TestATerminalObeysNothing(t *testing.T) {
	const odd = "odd \x1b[1m \u009b1m \x7f \u202e \a"
	failed, size := false, int64(len(odd))
	x := page.Line{Exchange: &table.Exchange{
		Service: odd, Path: "/", Input: odd, Output: odd, Request: odd, Response: odd, RequestBytes: &size, ResponseBytes: &size, Failed: &failed,
		Metadata: map[string]string{"team": odd},
	}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		switch {
		case r.URL.Path == "/": // It is the new model.
			fmt.Fprint(w, "another answer")
		case r.URL.Query().Has("team"):
			http.Error(w, odd, http.StatusInternalServerError)
		case r.Header.Get("Accept") == page.CBOR:
			_ = cbor.NewEncoder(w).Encode(x)
		default:
			_ = json.NewEncoder(w).Encode(x)
		}
	}))
	defer server.Close()
	for _, arguments := range []string{"find", "find -o json", "find --where team=risk", "replay --to " + server.URL, "erase --yes --where team=risk"} {
		var said, notes bytes.Buffer
		command := NewCommand("test", &said, &notes)
		command.SetArgs(append(strings.Fields(arguments), "--from", server.URL))
		_ = command.Execute()
		obeyed := func(r rune) bool { return r != '\n' && unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }
		if text := said.String() + notes.String(); !strings.Contains(text, "odd") || strings.ContainsFunc(text, obeyed) {
			t.Errorf("%s: %q", arguments, text)
		}
		if arguments == "find -o json" {
			var found table.Exchange
			if err := json.Unmarshal(said.Bytes(), &found); err != nil || found.Request != odd {
				t.Errorf("%v: the request is %q now", err, found.Request)
			}
		}
	}
}
