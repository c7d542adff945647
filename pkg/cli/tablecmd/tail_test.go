/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/table/access"
	"github.com/sidenote-dev/sidenote/pkg/table/db"
	"github.com/sidenote-dev/sidenote/pkg/table/fsync"
	"github.com/sidenote-dev/sidenote/pkg/table/server"
)

// restartableTable keeps its port across restarts, so that no other test can take it.
type restartableTable struct {
	*httptest.Server
	t       *testing.T
	current *server.Server
	ui      atomic.Value
}

func newRestartableTable(t *testing.T) *restartableTable {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	rt := &restartableTable{t: t}
	rt.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rt.ui.Load().(http.Handler).ServeHTTP(w, r)
	}))
	t.Cleanup(rt.Close)
	access.Publish(rt.Listener.Addr(), "first")
	rt.restart("first")
	return rt
}

func (rt *restartableTable) restart(token string) {
	opened, err := server.Open(server.Options{DB: db.Options{Dir: rt.t.TempDir(), Syncer: fsync.None{}}})
	if err != nil {
		rt.t.Fatal(err)
	}
	rt.t.Cleanup(func() { _ = opened.Close() })
	rt.current = opened
	rt.ui.Store(opened.UIHandler(access.Guard{Token: token}))
	rt.CloseClientConnections()
}

func (rt *restartableTable) send(kind, id, text string) {
	request := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(text))
	request.Header.Set("Content-Type", "text/plain")
	request.Header.Set("Ce-Specversion", "1.0")
	request.Header.Set("Ce-Id", id)
	request.Header.Set("Ce-Source", "my-model")
	request.Header.Set("Ce-Type", "io.kubeflow.serving.inference."+kind)
	response := httptest.NewRecorder()
	rt.current.Ingest.ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		rt.t.Fatalf("send an event: got status %d: %s", response.Code, response.Body)
	}
}

// runningTail is a command whose writes to stdout and stderr, and then its result, arrive in order.
type runningTail struct {
	t         *testing.T
	output    chan string
	interrupt func()
	// partial holds writes until one ends a line.
	partial *strings.Builder
}

func (r runningTail) Write(text []byte) (int, error) {
	r.partial.Write(text)
	if strings.HasSuffix(r.partial.String(), "\n") {
		r.output <- r.partial.String()
		r.partial.Reset()
	}
	return len(text), nil
}

func startTail(t *testing.T, args ...string) runningTail {
	ctx, cancel := context.WithCancel(t.Context())
	running := runningTail{t: t, output: make(chan string, 100), interrupt: cancel, partial: new(strings.Builder)}
	root := &cobra.Command{SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(NewCommands(Backends{})...)
	root.SetArgs(append([]string{"tail"}, args...))
	root.SetOut(running)
	root.SetErr(running)
	go func() {
		defer close(running.output)
		if err := root.ExecuteContext(ctx); err != nil {
			running.output <- "failed: " + err.Error()
			return
		}
		running.output <- "succeeded"
	}()
	return running
}

func (r runningTail) expect(want string) {
	r.t.Helper()
	if got := <-r.output; !strings.Contains(got, want) {
		r.t.Fatalf("got the output %q, want %q in it", got, want)
	}
}

func TestTailPrintsEachMatchOnceWhenItCompletes(t *testing.T) {
	for format, want := range map[string]string{"": "«invoice» ", "json": `"request":"invoice `} {
		source := newRestartableTable(t)
		source.send("request", "old", "invoice old")
		source.send("response", "old", "done")
		source.send("request", "long", "invoice long")
		tail := startTail(t, "invoice", "--from", source.URL, "--output", format)
		tail.expect("Waiting for exchanges")

		source.send("request", "other", "weather")
		source.send("response", "other", "done")
		source.send("request", "short", "invoice short")
		source.send("response", "short", "done")
		source.send("response", "short", "done")
		source.send("response", "long", "done")
		tail.expect(want + "short")
		tail.expect(want + "long")
		tail.interrupt()
		tail.expect("succeeded")
	}
}

func TestTailSurvivesARestartWithANewToken(t *testing.T) {
	for _, query := range []string{"", "/?token=first"} {
		source := newRestartableTable(t)
		tail := startTail(t, "--from", source.URL+query, "-o", "json")
		tail.expect("Waiting for exchanges")

		access.Publish(source.Listener.Addr(), "second")
		source.restart("second")
		tail.expect("Lost the connection")
		tail.expect("may be missing")
		source.send("request", "1", "after the restart")
		source.send("response", "1", "done")
		tail.expect("after the restart")
		tail.interrupt()
		tail.expect("succeeded")
	}
}

func TestTailFailsIfItCannotFindTheNewToken(t *testing.T) {
	source := newRestartableTable(t)
	tail := startTail(t, "--from", source.URL)
	tail.expect("Waiting for exchanges")
	source.restart("unpublished")
	tail.expect("Lost the connection")
	tail.expect("set --from to the URL that it printed")
}

func TestTailRefusesThePastWithARemedy(t *testing.T) {
	for _, args := range []string{"--from " + t.TempDir(), "--from s3://my-bucket", "--since 1h"} {
		result := runCommand(t, "tail "+args)
		if result.err == nil || !strings.Contains(result.stderr, "sidenote find") {
			t.Errorf("tail %s: got %v, want a failure that names sidenote find", args, result)
		}
	}
}
