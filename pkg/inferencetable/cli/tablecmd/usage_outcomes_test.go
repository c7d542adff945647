/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// answerUnderAlias answers as org/llama, as far as the header X-Outcome says.
func answerUnderAlias(w http.ResponseWriter, r *http.Request) {
	const frame = `data: {"id":"chatcmpl-1","model":"org/llama","choices":[{"index":0,%s}]}` + "\n\n"
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "text/event-stream")
	switch r.Header.Get("X-Outcome") {
	case "success":
		fmt.Fprintf(w, frame, `"delta":{"content":"Hi"},"finish_reason":"stop"`)
		return
	case "failure":
		http.Error(w, "out of memory", http.StatusInternalServerError)
		return
	case "stop":
		fmt.Fprintf(w, frame, `"delta":{"content":"Hi"}`)
	case "hang":
		fmt.Fprintf(w, frame, `"delta":{"role":"assistant"}`)
	}
	_ = http.NewResponseController(w).Flush()
	<-r.Context().Done()
}

// sendOutcomes sends chats, of which exactly one in ten is sampled, and every other one opts out. Each client leaves
// after the first bytes.
func sendOutcomes(t *testing.T, sidecar *agenttest.Harness, outcome string, count int) {
	t.Helper()
	for i := range count {
		ctx, cancel := context.WithCancel(t.Context())
		body := strings.NewReader(`{"model":"chat","stream":true,"messages":[{"role":"user","content":"zebra"}]}`)
		request := httptest.NewRequestWithContext(ctx, http.MethodPost, sidecar.URL+"/v1/chat/completions", body)
		request.RequestURI = ""
		request.Header.Set("X-Outcome", outcome)
		request.Header.Set("X-Request-Id", fmt.Sprintf("%032x", 12+i%10)) // Only the key 21 is sampled.
		if i%2 == 0 {
			request.Header.Set("X-Private", "true")
		}
		response, err := http.DefaultClient.Do(request)
		if err == nil {
			_, err = io.CopyN(io.Discard, response.Body, 1)
			response.Body.Close()
		}
		cancel()
		if err != nil {
			t.Fatal(err)
		}
	}
	sidecar.WaitIdle()
}

func TestKnownMixGivesTheTrueRates(t *testing.T) {
	t.Parallel()
	opened, err := embedded.Open(embedded.Options{DB: db.Options{Dir: t.TempDir(), Syncer: fsync.None{}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	events := clitest.ServeHTTP(t, opened.EventHandler().ServeHTTP)
	ui := clitest.ServeHTTP(t, opened.UIHandler(access.Guard{}).ServeHTTP)

	for revision, failures := range map[string]int{"v1": 0, "v2": 60} {
		launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, _ io.Writer) agenttest.Instance {
			config, errs := loggerspec.ParseArguments(args)
			return agent.New(config, errs, agent.Environment{
				Logger: zap.NewNop(), Pod: event.Pod{Revision: revision}, Listener: proxy, AdminListener: admin,
			})
		})
		sidecar := agenttest.NewHarness(t, launch, agenttest.WithArgs("--sink="+events),
			agenttest.WithModel(http.HandlerFunc(answerUnderAlias)),
			agenttest.WithSettings("sampling: {percent: 10, by: requestid}", "payloadOptOutHeader: X-Private"))
		sendOutcomes(t, sidecar, "success", 150-failures)
		sendOutcomes(t, sidecar, "failure", failures)
		sendOutcomes(t, sidecar, "stop", 30)
		sendOutcomes(t, sidecar, "hang", 20)
	}

	findGroups(t, getText(t, ui+"/models"), `Abandoned 10 % of ~400 requests got cancelled .* ~400 20 % of ~300 answered 25 % `)
	findGroups(t, getText(t, ui+"/?cancelled=during_output"), ` cancelled .*zebra|zebra.* cancelled `)
	findGroups(t, cli.Run(t, "usage --since 1h --from "+ui).Stdout, `PRICE\nchat +~400 +60 +25 % .*\n\n`)
	for result, count := range map[string]int{"success": 240, "failure": 60, "cancelled": 100} {
		findGroups(t, getBody(t, events+"/metrics"), fmt.Sprintf(`model="chat".*result=%q.*} %d\n`, result, count))
	}

	gate := "usage --since 1h --compare=v1,v2 --fail-if-worse --from " + ui
	verdict := cli.Run(t, gate+" model=chat")
	clitest.CheckResult(t, verdict, 1)
	findGroups(t, verdict.Stdout, `Failure rate +0 % +40 % +worse\n +Cancelled +25 % +25 % `)
	for _, arguments := range []string{
		" response_model=org/llama", " --by response_model,revision", " --without response_model!=org/llama",
	} {
		clitest.CheckResult(t, cli.Run(t, gate+arguments), 2, "use model instead")
	}

	failures, optedOut := table.Filter{}.With("status", "500"), table.Filter{}.With("response_omitted", "policy")
	withPrompt := failures
	withPrompt.Text = "zebra"
	for want, filter := range map[int]table.Filter{
		60: failures.With("request_bytes", "77"), 30: withPrompt, 20: optedOut.With("response_id", "chatcmpl-1"),
	} {
		if got, err := table.Count(t.Context(), opened.DB, filter); err != nil || got.Exchanges != want {
			t.Errorf("%v: got %d rows and %v, want %d", filter.Values(), got.Exchanges, err, want)
		}
	}
}

func TestGateFailsACanaryThatClientsLeave(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	round := []string{"revision=v1", "revision=v2", "revision=v2 type=failure cancelled=before_output"}
	addResponses(tt, time.Now().Add(-time.Minute), slices.Repeat(round, 200)...)
	verdict := cli.Run(t, "usage --since 1h --compare=v1,v2 --fail-if-worse --from "+tt.URL)
	clitest.CheckResult(t, verdict, 1)
	findGroups(t, verdict.Stdout, `Failure rate +0 % +0 % +no difference\n +Cancelled +0 % +50 % +worse`)
}
