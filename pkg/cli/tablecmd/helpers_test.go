/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/cli/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/server/api"
	"github.com/sidenote-dev/sidenote/pkg/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// testTable is a real database behind the API.
type testTable struct {
	*db.DB
	t       *testing.T
	dir     string
	url     string
	handler *ingest.Handler
}

func newTestTable(t *testing.T) *testTable {
	t.Helper()
	return newTestTableWith(t, func(*db.Options) {})
}

func newTestTableWith(t *testing.T, configure func(*db.Options)) *testTable {
	t.Helper()
	pipeline, err := ingest.NewPipeline(ingest.PipelineOptions{})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	options := db.Options{
		Dir:                 dir,
		Bucket:              objstore.NewDirectory(dir, fsync.None{}),
		Syncer:              fsync.None{},
		FinalizeRow:         pipeline.FinalizeRow,
		PrepareReplayResult: pipeline.PrepareReplayResult,
	}
	configure(&options)
	database, err := db.Open(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { database.Close() })
	server := httptest.NewServer(api.NewServer(database, database, zap.NewNop()))
	t.Cleanup(server.Close)

	handler := ingest.NewHandler(ingest.Options{Appender: database, Pipeline: pipeline})
	return &testTable{DB: database, t: t, dir: dir, url: server.URL, handler: handler}
}

// addChat stores an exchange with an LLM. Its correlation ID is exchange-N, and its user is N.
func (tt *testTable) addChat(n int, input, output string) {
	tt.t.Helper()
	for kind, body := range map[string]any{
		"request":  map[string]any{"messages": []any{map[string]string{"role": "user", "content": input}}},
		"response": map[string]any{"choices": []any{map[string]any{"message": map[string]string{"content": output}}}},
	} {
		event := cloudevents.New()
		event.SetID(fmt.Sprint(n, kind))
		event.SetSource("my-model")
		event.SetSubject("/v1/chat/completions")
		event.SetType("io.kubeflow.serving.inference." + kind)
		event.SetExtension("correlationid", fmt.Sprint("exchange-", n))
		event.SetExtension("userid", fmt.Sprint(n))
		event.SetExtension("team", "risk")
		event.SetExtension("genairequestmodel", "llama")
		if err := event.SetData("application/json", body); err != nil {
			tt.t.Fatal(err)
		}
		if err := tt.handler.Ingest(tt.t.Context(), &event); err != nil {
			tt.t.Fatal(err)
		}
	}
}

// addRequest stores a request event whose correlation ID is id.
func (tt *testTable) addRequest(id, contentType, body string) {
	tt.t.Helper()
	event := cloudevents.New()
	event.SetID(id)
	event.SetSource("my-model")
	event.SetType("io.kubeflow.serving.inference.request")
	event.SetDataContentType(contentType)
	event.DataEncoded = []byte(body)
	if err := tt.handler.Ingest(tt.t.Context(), &event); err != nil {
		tt.t.Fatal(err)
	}
}

func (tt *testTable) mustFlush() {
	tt.t.Helper()
	if err := tt.Flush(tt.t.Context()); err != nil {
		tt.t.Fatal(err)
	}
}

// commandResult is what a user sees of a command. stderr includes the error.
type commandResult struct {
	stdout, stderr string
	err            error
}

func (r commandResult) status() int {
	return exitstatus.Of(r.err)
}

func (r commandResult) String() string {
	return fmt.Sprintf("status %d\nstdout:\n%sstderr:\n%s", r.status(), r.stdout, r.stderr)
}

// runCommand runs a command line whose arguments contain no spaces.
func runCommand(t *testing.T, commandLine string) commandResult {
	return runCommandWithInput(t, "", strings.Fields(commandLine)...)
}

func runCommandWithInput(t *testing.T, stdin string, args ...string) commandResult {
	return runWithBackends(t, Backends{}, stdin, args)
}

func runWithBackends(t *testing.T, backends Backends, stdin string, args []string) commandResult {
	var stdout, stderr strings.Builder
	root := &cobra.Command{SilenceUsage: true}
	root.AddCommand(NewCommands(backends)...)
	root.SetArgs(args)
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	err := root.ExecuteContext(t.Context())
	return commandResult{stdout: stdout.String(), stderr: stderr.String(), err: err}
}

// readTree returns the content of each file in a directory and its subdirectories.
func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
