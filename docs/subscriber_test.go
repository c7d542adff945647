/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// tokenCounterTest runs in the package of the guide's subscriber.
const tokenCounterTest = `package main

import (
	"expvar"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
)

func sendData(header http.Header, tenant, keys string) {
	data := "{\"inputTokens\":3,\"outputTokens\":4," + keys + "\"metadata\":{\"tenant\":\"" + tenant + "\"}}"
	count(httptest.NewRecorder(), &http.Request{Header: header, Body: io.NopCloser(strings.NewReader(data))})
}

// send sends an event of an older sidecar.
func send(id, tenant string) {
	sendData(http.Header{"Ce-Id": {id}}, tenant, "")
}

func TestDoubtfulRequestsAreApart(t *testing.T) {
	for _, value := range []string{"final", "partial", "unknown"} {
		sendData(http.Header{"Ce-Id": {value}, "Ce-Tenant": {"??"}}, "Müller", "\"tokens\":\""+value+"\",")
	}
	sendData(http.Header{"Ce-Id": {"count"}}, "Müller", "\"auxiliary\":true,")
	sendData(http.Header{"Ce-Id": {"new"}, "Ce-Sidenoteunconfirmed": {"true"}}, "psn_1", "")
	for want, got := range map[string]expvar.Var{"21": tokens.Get("Müller"), "2": notFinal.Get("Müller"), "1": unconfirmed} {
		if got.String() != want || tokens.Get("psn_1") != nil {
			t.Errorf("got %s, want %s, and the tokens %s", got, want, tokens)
		}
	}
}

func TestCount(t *testing.T) {
	send("a", "risk")
	send("b", "risk")
	for i := range 100_000 {
		send(strconv.Itoa(i), "other")
	}
	send("b", "risk")
	if got := tokens.Get("risk").String(); got != "14" {
		t.Errorf("got %s tokens, want 14", got)
	}

	for i := range 400_000 {
		send("more" + strconv.Itoa(i), "other")
	}
	if got := len(recent) + len(older); got > 200_000 {
		t.Errorf("the subscriber remembers %d IDs", got)
	}
}
`

func TestTokenCounterDeduplicatesEvents(t *testing.T) {
	program := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(readFile(t, "docs/guides/language-models.md"))
	if program == nil {
		t.Fatal("the guide has no Go program")
	}
	dir := t.TempDir()
	for name, content := range map[string]string{"main.go": program[1], "main_test.go": tokenCounterTest} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	command := exec.CommandContext(t.Context(), "go", "test", "-vet=off",
		filepath.Join(dir, "main.go"), filepath.Join(dir, "main_test.go"))
	if output, err := command.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, output)
	}
}
