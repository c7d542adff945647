/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestBadAnswersAreExportedAndReplayed(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	var received agenttest.SyncBuffer
	model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(&received, r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"answer"},"finish_reason":"stop"}]}`)
	}))
	dev := startCommand(t, "dev", "--target", model.URL, "--port", "0", "--ui-port", "0")
	tableURL := dev.await(regexp.MustCompile(`Web UI: (\S+)`))
	agentURL := dev.await(agentURLPattern)
	brokerURL := dev.await(regexp.MustCompile(`its Broker: (\S+)`))
	go func() { _, _ = io.Copy(io.Discard, dev.output) }()

	execute := func(args string) string {
		var output agenttest.SyncBuffer
		_ = runCLI(t.Context(), &output, &output, clitest.Split(args+" --from "+tableURL)...) // The output has the error.
		return output.String()
	}
	post := func(url, contentType, requestID, body string) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header = http.Header{"Content-Type": {contentType}, "X-Request-Id": {requestID}}
		response, err := agenttest.HTTP1Client(t).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		agenttest.ReadAll(t, response)
	}
	for _, id := range []string{"disliked", "unrated"} {
		post(agentURL+"/v1/chat/completions", "application/json", id,
			`{"model":"old","messages":[{"role":"user","content":"`+id+`"}]}`)
	}
	post(brokerURL, "application/cloudevents+json", "", `{"specversion":"1.0","id":"1","source":"app",
		"type":"`+table.ScoreEventType+`","data":{"exchange":"disliked","name":"helpful","value":0,"explanation":"Wrong"}}`)
	agenttest.Eventually(t, "the score", func() bool {
		return strings.Contains(execute("find --where score.helpful<1"), "disliked")
	})

	path := filepath.Join(t.TempDir(), "bad.jsonl")
	for _, format := range []string{"evals", "chats"} {
		output := execute("export --where score.helpful<1 --format " + format + " --output " + path)
		file, _ := os.ReadFile(path)
		if !strings.Contains(output, "from 1 request") || !strings.Contains(string(file), "Wrong") {
			t.Errorf("%s: got %q and the file %s, want one exchange with its score", format, output, file)
		}
	}

	output := execute("replay --where score.helpful<1 --as-model new --to " + model.URL)
	if got := received.String(); strings.Count(got, "disliked") != 2 || strings.Count(got, "unrated") != 1 {
		t.Errorf("the model got %s, want only the bad answer again:\n%s", got, output)
	}
}
