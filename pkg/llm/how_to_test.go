/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llm_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/llm"
)

func howTo(t *testing.T) string {
	t.Helper()
	content, err := os.ReadFile("../../docs/guides/language-models.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// TestTheTableOfServers in the how-to says what testdata say: who serves, and which tokens are read.
func TestTheTableOfServers(t *testing.T) {
	tokens := make(map[string][4]bool)
	for _, a := range answers(t) {
		file, _, _ := strings.Cut(a.name, ":")
		kinds := tokens[file]
		for i, count := range counts(llm.Read(a.path, a.body)) {
			kinds[i] = kinds[i] || count > 0
		}
		tokens[file] = kinds
	}
	files, _ := filepath.Glob("testdata/*.txt")
	table := "| Server | Required for usage in streams | Token counts | Notes |\n|---|---|---|---|\n"
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		about := regexp.MustCompile(`^# server: (.+)\n# asks for: (.+)\n# note: (.+)\n# form: .+\n`).FindSubmatch(content)
		if about == nil {
			t.Fatalf("%s doesn't begin with the server, what the client asks for, a note and the source of the form", file)
		}
		var kinds []string
		for i, kind := range [...]string{"input", "cached", "output", "reasoning"} {
			if tokens[file][i] {
				kinds = append(kinds, kind)
			}
		}
		table += fmt.Sprintf("| %s | %s | %s | %s |\n", about[1], about[2], strings.Join(kinds, ", "), about[3])
	}
	if !strings.Contains(howTo(t), "\n"+table+"\n") {
		t.Errorf("the how-to has another table than\n%s", table)
	}
}

// TestTheSubscriberOfTheHowTo is built and run as it is there.
func TestTheSubscriberOfTheHowTo(t *testing.T) {
	_, program, _ := strings.Cut(howTo(t), "```go\n")
	program, _, _ = strings.Cut(program, "```")
	_, code, _ := strings.Cut(program, "func main() {\n")
	if lines := strings.Count(code, "\n") - 1; lines > 10 {
		t.Errorf("it has %d lines, and ten are promised", lines)
	}
	folder := t.TempDir()
	source, binary := filepath.Join(folder, "main.go"), filepath.Join(folder, "tokens")
	if err := os.WriteFile(source, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	if output, err := exec.Command("go", "build", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	_ = listener.Close()
	_, port, _ := net.SplitHostPort(address)
	subscriber := exec.CommandContext(t.Context(), binary)
	subscriber.Env = []string{"PORT=" + port}
	if err := subscriber.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = subscriber.Wait() })

	want := make(map[string]int64)
	for i, a := range answers(t) {
		facts := llm.Read(a.path, a.body)
		team := []string{"blue", "red"}[i%2]
		want[team] += facts.InputTokens + facts.OutputTokens
		for range 2 { // A Broker may deliver an event twice.
			event, _ := http.NewRequest(http.MethodPost, "http://"+address, nil)
			event.Header.Set("Ce-Id", a.name)
			event.Header.Set("Ce-Team", team)
			for name, value := range facts.Attributes() {
				event.Header.Set("Ce-"+name, value)
			}
			send(t, event)
		}
	}
	request, _ := http.NewRequest(http.MethodGet, "http://"+address+"/debug/vars", nil)
	var shown struct{ Tokens map[string]int64 }
	if err := json.Unmarshal(send(t, request), &shown); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(shown.Tokens) != fmt.Sprint(want) || want["red"] == 0 {
		t.Errorf("it shows %v, want %v", shown.Tokens, want)
	}
}

// send sends a request as soon as the subscriber listens, and returns the response's body.
func send(t *testing.T, request *http.Request) []byte {
	t.Helper()
	response, err := http.DefaultClient.Do(request)
	for errors.Is(err, syscall.ECONNREFUSED) {
		time.Sleep(time.Millisecond)
		response, err = http.DefaultClient.Do(request)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v", response.Status, err)
	}
	return body
}
