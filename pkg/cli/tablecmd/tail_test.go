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
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/server"
	"github.com/sidenote-dev/sidenote/pkg/server/access"
	"github.com/sidenote-dev/sidenote/pkg/server/api"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// restartableTable keeps its port across restarts, so that no other test can take it.
type restartableTable struct {
	*httptest.Server
	t       testing.TB
	dir     string
	current *server.Server
	ui      atomic.Pointer[http.Handler]
	// namespace is that of the events that send sends.
	namespace string
}

func newRestartableTable(t testing.TB) *restartableTable {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	rt := &restartableTable{t: t, dir: t.TempDir()}
	rt.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		(*rt.ui.Load()).ServeHTTP(w, r)
	}))
	t.Cleanup(func() { _ = rt.current.Close() })
	t.Cleanup(rt.Close)
	access.Publish(rt.Listener.Addr(), "first")
	rt.restart("first")
	return rt
}

func (rt *restartableTable) restart(token string) {
	rt.reopen()
	rt.serve(rt.current.UIHandler(access.Guard{Token: token}))
}

// reopen replaces the server. Its clients notice nothing until the next call of serve.
func (rt *restartableTable) reopen() {
	if rt.current != nil {
		if err := rt.current.Close(); err != nil {
			rt.t.Fatal(err)
		}
	}
	opened, err := server.Open(server.Options{DB: db.Options{Dir: rt.dir, Syncer: fsync.None{}}})
	if err != nil {
		rt.t.Fatal(err)
	}
	rt.current = opened
}

func (rt *restartableTable) serve(handler http.Handler) {
	rt.ui.Store(&handler)
	rt.CloseClientConnections()
}

func (rt *restartableTable) complete(id, text string) {
	rt.send("request", id, text)
	rt.send("response", id, "done")
}

func (rt *restartableTable) send(kind, id, text string) {
	request := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(text))
	request.Header.Set("Content-Type", "text/plain")
	request.Header.Set("Ce-Specversion", "1.0")
	request.Header.Set("Ce-Id", id)
	request.Header.Set("Ce-Team", "risk")
	request.Header.Set("Ce-Source", "my-model")
	if rt.namespace != "" {
		request.Header.Set("Ce-Namespace", rt.namespace)
	}
	request.Header.Set("Ce-Type", "io.kubeflow.serving.inference."+kind)
	response := httptest.NewRecorder()
	rt.current.Ingest.ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		rt.t.Fatalf("send an event: got status %d: %s", response.Code, response.Body)
	}
}

// runningTail is a command whose writes to stdout and stderr, and then its result, arrive in order.
type runningTail struct {
	t         testing.TB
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

func startTail(t testing.TB, args ...string) runningTail {
	return startTailWith(t, Backends{}, args...)
}

func startTailWith(t testing.TB, backends Backends, args ...string) runningTail {
	ctx, cancel := context.WithCancel(t.Context())
	running := runningTail{t: t, output: make(chan string, 100), interrupt: cancel, partial: new(strings.Builder)}
	root := &cobra.Command{SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(NewCommands(backends)...)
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
		tail.expect("caught up on 0 exchanges")
		source.send("request", "1", "after the restart")
		source.send("response", "1", "done")
		tail.expect("after the restart")
		tail.interrupt()
		tail.expect("succeeded")
	}
}

func TestTailPrintsWhatCompletedWhileItWasDisconnected(t *testing.T) {
	for format, want := range map[string]string{"text": "«invoice» ", "json": `"request":"invoice `} {
		source := newRestartableTable(t)
		source.complete("old", "invoice old")
		tail := startTail(t, "invoice", "--from", source.URL, "--output", format)
		tail.expect("Waiting for exchanges")
		source.send("request", "long", "invoice long")
		source.send("request", "pending", "invoice pending")
		source.complete("seen", "invoice seen")
		tail.expect(want + "seen")

		source.reopen()
		source.complete("other", "weather")
		source.send("response", "long", "done")
		source.complete("missed", "invoice missed")
		ui := source.current.UIHandler(access.Guard{Token: "first"})
		var once sync.Once
		source.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == api.Prefix+"/exchanges" {
				// This one is both in the new stream and in the result of the query.
				once.Do(func() { source.complete("both", "invoice both") })
			}
			ui.ServeHTTP(w, r)
		}))
		tail.expect("Lost the connection")
		tail.expect(want + "long")
		tail.expect(want + "missed")
		tail.expect(want + "both")
		tail.expect("caught up on 3 exchanges")

		source.send("response", "pending", "done")
		tail.expect(want + "pending")
		tail.interrupt()
		tail.expect("succeeded")
	}
}

func TestTailStatesTheGapUntilItCanCatchUp(t *testing.T) {
	source := newRestartableTable(t)
	tail := startTail(t, "--from", source.URL, "-o", "json")
	tail.expect("Waiting for exchanges")

	source.reopen()
	source.complete("1", "missed")
	onlyTail := http.NewServeMux()
	onlyTail.Handle(api.Prefix+"/tail", source.current.UIHandler(access.Guard{Token: "first"}))
	source.serve(onlyTail)
	tail.expect("Lost the connection")
	tail.expect("may be missing")

	source.restart("first")
	tail.expect("Lost the connection")
	tail.expect(`"request":"missed"`)
	tail.expect("caught up on 1 exchange\n")
	tail.interrupt()
	tail.expect("succeeded")
}

func TestBacklogIsBounded(t *testing.T) {
	tt := newTestTable(t)
	tt.addPredictions(strings.Repeat(`{"instances":[1]} {"predictions":[0]}`+"\n", 6))
	var rows []*table.Exchange
	for x, err := range tt.Select(t.Context(), table.Query{OldestFirst: true}) {
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, x)
	}
	if len(rows) != 6 {
		t.Fatalf("got %d rows, want 6", len(rows))
	}

	// Row 1 is forgotten, so neither it nor row 0 is known to be missing.
	history := newPrintHistory(time.Time{}, 1)
	history.add(rows[1])
	history.add(rows[4])
	if len(history.digests) != 1 || !history.completeSince().Equal((rows[1].Time + 1).Time()) {
		t.Errorf("the history has %d rows since %s, want 1 after row 1", len(history.digests), history.completeSince())
	}
	for limit, want := range map[int]backlog{
		3: {exchanges: 3, first: rows[2].Time, last: rows[5].Time},
		2: {exchanges: 2, first: rows[3].Time, last: rows[5].Time, since: (rows[2].Time + 1).Time()},
	} {
		if got, err := findBacklog(t.Context(), tt, table.Filter{}, history, limit); err != nil || got != want {
			t.Errorf("limit %d: got %+v and the error %v, want %+v", limit, got, err, want)
		}
	}
}

func TestTailWarnsOfAnUnknownAttribute(t *testing.T) {
	source := newRestartableTable(t)
	source.complete("1", "old")
	for name, want := range map[string]string{
		"team":   "Waiting for exchanges",
		"teem":   `"teem" is not a column, and no exchange has that attribute yet. Did you mean team?`,
		"servce": "Did you mean service?",
		"xyz":    "has that attribute yet\n",
	} {
		tail := startTail(t, "--from", source.URL, "--where", name+"=risk")
		tail.expect(want)
		if name != "team" {
			tail.expect("Waiting for exchanges")
		}
		tail.interrupt()
		tail.expect("succeeded")
	}
}

func TestTailSaysHowManyExchangesItMissed(t *testing.T) {
	source := newRestartableTable(t)
	source.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		if err := cbor.NewEncoder(w).Encode(map[string]any{"heartbeat": true, "dropped": 3}); err != nil {
			t.Error(err)
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	tail := startTail(t, "--from", source.URL)
	tail.expect("Waiting for exchanges")
	tail.expect("Missed up to 3 exchanges")
	tail.interrupt()
	tail.expect("succeeded")
}

func TestTailSaysOnceWhyItCannotReconnect(t *testing.T) {
	source := newRestartableTable(t)
	tail := startTail(t, "--from", source.URL)
	tail.expect("Waiting for exchanges")

	var attempts atomic.Int64
	ui := source.current.UIHandler(access.Guard{Token: "first"})
	source.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if attempts.Add(1) <= 2 {
			http.Error(w, "no upstream", http.StatusBadGateway)
			return
		}
		ui.ServeHTTP(w, r)
	}))
	tail.expect("Lost the connection")
	tail.expect("Cannot reconnect")
	tail.expect("Reconnected")
	tail.interrupt()
	tail.expect("succeeded")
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
