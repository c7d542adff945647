/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
)

func startTail(t testing.TB, args ...string) clitest.Running {
	return cli.Start(t, tableclient.Backends{}, append([]string{"tail"}, args...)...)
}

func TestTailPrintsEachMatchOnceWhenItCompletes(t *testing.T) {
	for format, want := range map[string]string{"": "«invoice» ", "json": `"request":"invoice `} {
		source := clitest.NewRestartableTable(t)
		source.Send("request", "old", "invoice old")
		source.Send("response", "old", "done")
		source.Send("request", "long", "invoice long")
		tail := startTail(t, "invoice", "--from", source.URL, "--output", format)
		tail.Expect("Waiting for requests")

		source.Send("request", "other", "weather")
		source.Send("response", "other", "done")
		source.Send("request", "short", "invoice short")
		source.Send("response", "short", "done")
		source.Send("response", "short", "done")
		source.Send("response", "long", "done")
		tail.Expect(want + "short")
		tail.Expect(want + "long")
		tail.Interrupt()
		tail.Expect("succeeded")
	}
}

func TestTailSurvivesARestartWithANewToken(t *testing.T) {
	for _, query := range []string{"", "/?token=first"} {
		source := clitest.NewRestartableTable(t)
		tail := startTail(t, "--from", source.URL+query, "-o", "json")
		tail.Expect("Waiting for requests")

		access.Publish(source.Listener.Addr(), "second")
		source.Restart("second")
		tail.Expect("Lost the connection")
		tail.Expect("caught up on 0 requests")
		source.Send("request", "1", "after the restart")
		source.Send("response", "1", "done")
		tail.Expect("after the restart")
		tail.Interrupt()
		tail.Expect("succeeded")
	}
}

func TestTailPrintsWhatCompletedWhileItWasDisconnected(t *testing.T) {
	for format, want := range map[string]string{"text": "«invoice» ", "json": `"request":"invoice `} {
		source := clitest.NewRestartableTable(t)
		source.Complete("old", "invoice old")
		tail := startTail(t, "invoice", "--from", source.URL, "--output", format)
		tail.Expect("Waiting for requests")
		source.Send("request", "long", "invoice long")
		source.Send("request", "pending", "invoice pending")
		source.Complete("seen", "invoice seen")
		tail.Expect(want + "seen")

		source.Reopen()
		source.Complete("other", "weather")
		source.Send("response", "long", "done")
		source.Complete("missed", "invoice missed")
		ui := source.Current.UIHandler(access.Guard{Token: "first"})
		var once sync.Once
		source.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == api.Prefix+"/exchanges" {
				// This one is both in the new stream and in the result of the query.
				once.Do(func() { source.Complete("both", "invoice both") })
			}
			ui.ServeHTTP(w, r)
		}))
		tail.Expect("Lost the connection")
		tail.Expect(want + "long")
		tail.Expect(want + "missed")
		tail.Expect(want + "both")
		tail.Expect("caught up on 3 requests")

		source.Send("response", "pending", "done")
		tail.Expect(want + "pending")
		tail.Interrupt()
		tail.Expect("succeeded")
	}
}

func TestTailStatesTheGapUntilItCanCatchUp(t *testing.T) {
	source := clitest.NewRestartableTable(t)
	tail := startTail(t, "--from", source.URL, "-o", "json")
	tail.Expect("Waiting for requests")

	source.Reopen()
	source.Complete("1", "missed")
	onlyTail := http.NewServeMux()
	onlyTail.Handle(api.Prefix+"/tail", source.Current.UIHandler(access.Guard{Token: "first"}))
	source.Serve(onlyTail)
	tail.Expect("Lost the connection")
	tail.Expect("may be missing")

	source.Restart("first")
	tail.Expect("Lost the connection")
	tail.Expect(`"request":"missed"`)
	tail.Expect("caught up on 1 request\n")
	tail.Interrupt()
	tail.Expect("succeeded")
}

func TestTailRefusesAnUnknownAttribute(t *testing.T) {
	source := clitest.NewRestartableTable(t)
	source.Complete("1", "old")
	startTail(t, "--from", source.URL, "teem=risk").Expect(`unknown column or attribute "teem": use team`)

	tail := startTail(t, "--from", source.URL, "team=risk", "team=search")
	tail.Expect("Waiting for requests")
	tail.Interrupt()
	tail.Expect("succeeded")
}

func TestTailWaitsForTheFirstRequestWithAnAttribute(t *testing.T) {
	source := clitest.NewRestartableTable(t)
	tail := startTail(t, "--from", source.URL, "team=risk")
	tail.Expect("Waiting for")
	source.Complete("1", "the first")
	tail.Expect("the first")
	tail.Interrupt()
	tail.Expect("succeeded")
}

func TestTailSaysHowManyExchangesItMissed(t *testing.T) {
	source := clitest.NewRestartableTable(t)
	source.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		if err := cbor.NewEncoder(w).Encode(map[string]any{"heartbeat": true, "dropped": 3}); err != nil {
			t.Error(err)
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	tail := startTail(t, "--from", source.URL)
	tail.Expect("Waiting for requests")
	tail.Expect("Missed up to 3 requests")
	tail.Interrupt()
	tail.Expect("succeeded")
}

func TestTailSaysOnceWhyItCannotReconnect(t *testing.T) {
	source := clitest.NewRestartableTable(t)
	tail := startTail(t, "--from", source.URL)
	tail.Expect("Waiting for requests")

	var attempts atomic.Int64
	ui := source.Current.UIHandler(access.Guard{Token: "first"})
	source.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if attempts.Add(1) <= 2 {
			http.Error(w, "no upstream", http.StatusBadGateway)
			return
		}
		ui.ServeHTTP(w, r)
	}))
	tail.Expect("Lost the connection")
	tail.Expect("Cannot reconnect")
	tail.Expect("Reconnected")
	tail.Interrupt()
	tail.Expect("succeeded")
}

func TestTailFailsIfItCannotFindTheNewToken(t *testing.T) {
	source := clitest.NewRestartableTable(t)
	tail := startTail(t, "--from", source.URL)
	tail.Expect("Waiting for requests")
	source.Restart("unpublished")
	tail.Expect("Lost the connection")
	tail.Expect("set --from to the URL that it printed")
}

func TestTailRefusesThePastWithARemedy(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--from " + t.TempDir(), "--from s3://my-bucket", "--since 1h"} {
		result := cli.Run(t, "tail "+args)
		if result.Err == nil || !strings.Contains(result.Stderr, "sidenote find") {
			t.Errorf("tail %s: got %v, want a failure that names sidenote find", args, result)
		}
	}
}
