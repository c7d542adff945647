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

	"sigs.k8s.io/yaml"
)

// tokenCounterTest runs in the package of the guide's subscriber.
const tokenCounterTest = `package main

import (
	"encoding/json"
	"expvar"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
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

func TestGatewayIsBilledOnlyForHostedModels(t *testing.T) {
	var not map[string]string
	if err := json.Unmarshal([]byte(os.Getenv("TRIGGER_NOT")), &not); err != nil {
		t.Fatal(err)
	}
	for tenant, hasNot := range map[string]bool{"with": true, "without": false} {
		// One request passes the gateway and llama. Another goes from the gateway to a hosted model.
		for i, hop := range [][2]string{{"gateway", "llama"}, {"llama", "llama"}, {"gateway", "gpt"}} {
			header := http.Header{"Ce-Id": {tenant + strconv.Itoa(i)}, "Ce-Source": {hop[0]}, "Ce-Genairequestmodel": {hop[1]}}
			isFiltered := hasNot
			for name, value := range not {
				isFiltered = isFiltered && header.Get("Ce-"+name) == value
			}
			if !isFiltered {
				sendData(header, tenant, "")
			}
		}
		if got := tokens.Get(tenant); got == nil || got.String() != "14" {
			t.Errorf("%s the Trigger's not: got %v tokens, want 14", tenant, got)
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

func TestBillingSubscriber(t *testing.T) {
	guide := readFile(t, "docs/guides/billing.md")
	program := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(guide)
	not := regexp.MustCompile(`- not:\s+exact: (\{.*?\})`).FindStringSubmatch(guide)
	if program == nil || not == nil {
		t.Fatal("the guide has no Go program, or no Trigger with a not")
	}
	notAsJSON, err := yaml.YAMLToJSON([]byte(not[1]))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, content := range map[string]string{"main.go": program[1], "main_test.go": tokenCounterTest} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	command := exec.CommandContext(t.Context(), "go", "test", "-vet=off",
		filepath.Join(dir, "main.go"), filepath.Join(dir, "main_test.go"))
	command.Env = append(os.Environ(), "TRIGGER_NOT="+string(notAsJSON))
	if output, err := command.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, output)
	}
}
