/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// runningCommand has the stdout and stderr of a command.
type runningCommand struct {
	t      testing.TB
	output *bufio.Reader
}

func startCommand(t testing.TB, args ...string) runningCommand {
	ctx, cancel := context.WithCancel(t.Context())
	reader, writer := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		writer.CloseWithError(runCLI(ctx, writer, writer, args...))
	}()
	t.Cleanup(func() {
		cancel()
		_ = reader.Close()
		<-done
	})
	return runningCommand{t: t, output: bufio.NewReader(reader)}
}

// await reads up to the next line that matches a pattern, and returns the pattern's last group.
func (c runningCommand) await(pattern *regexp.Regexp) string {
	for {
		line, err := c.output.ReadString('\n')
		if err != nil {
			c.t.Fatalf("wait for %s: %v", pattern, err)
		}
		if match := pattern.FindStringSubmatch(line); match != nil {
			return match[len(match)-1]
		}
	}
}

// The table would wait an hour for the other event, unless the agent says that there is none.
func TestTailPrintsExchangesThatHaveOneEvent(t *testing.T) {
	const manifestFormat = `
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m}
spec: {predictor: {logger: {%s}, containers: [{image: x}]}}`

	tests := map[string]struct {
		logger string
		status int
		want   string
	}{
		"mode request":        {logger: "mode: request", status: http.StatusOK, want: "question"},
		"mode response":       {logger: "mode: response", status: http.StatusOK, want: "answer"},
		"failure not sampled": {logger: `sampling: {percent: "0.0001"}`, status: http.StatusTeapot, want: "answer"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Setenv("XDG_CACHE_HOME", t.TempDir())
			t.Setenv("HOME", t.TempDir())
			manifest := filepath.Join(t.TempDir(), "model.yaml")
			if err := os.WriteFile(manifest, fmt.Appendf(nil, manifestFormat, test.logger), 0o600); err != nil {
				t.Fatal(err)
			}
			model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.WriteHeader(test.status)
				_, _ = io.WriteString(w, "answer")
			}))

			dev := startCommand(t, "dev", "-f", manifest, "--target", "m="+model.URL, "--port", "0", "--ui-port", "0")
			tableURL := dev.await(regexp.MustCompile(`Web UI: (\S+)`))
			agentURL := dev.await(agentURLPattern)
			var devOutput, tailOutput agenttest.SyncBuffer
			go func() { _, _ = io.Copy(&devOutput, dev.output) }()
			tail := startCommand(t, "tail", "--from", tableURL)
			tail.await(regexp.MustCompile("Waiting for requests"))
			go func() { _, _ = io.Copy(&tailOutput, tail.output) }()

			response, err := agenttest.HTTP1Client(t).Post(agentURL+"/ask", "text/plain", strings.NewReader("question"))
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			agenttest.ReadAll(t, response)

			agenttest.Eventually(t, "dev and tail have printed the exchange", func() bool {
				return strings.Contains(devOutput.String(), test.want) && strings.Contains(tailOutput.String(), test.want)
			})
		})
	}
}
