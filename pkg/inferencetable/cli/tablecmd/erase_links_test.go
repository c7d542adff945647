/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// addLinked stores one exchange per line: ID SERVICE DURATION_MS ATTRIBUTE=VALUE... All begin at the same time, and the
// response has the ID as its text. The servers take turns. only=KIND omits the other event. response=ID makes it a
// request of the Responses API.
func addLinked(t *testing.T, lines string, servers ...*clitest.Table) {
	t.Helper()
	start := time.Now().Add(-time.Minute)
	for i, line := range strings.Split(strings.TrimSpace(lines), "\n") {
		fields := strings.Fields(line)
		duration, _ := time.ParseDuration(fields[2] + "ms")
		for j, kind := range []string{"request", "response"} {
			if strings.Contains(line, "only=") && !strings.Contains(line, "only="+kind) {
				continue
			}
			event := cloudevents.New()
			event.SetID(fields[0] + kind)
			event.SetSource(fields[1])
			event.SetType("io.kubeflow.serving.inference." + kind)
			event.SetTime(start.Add(time.Duration(j) * duration))
			event.SetExtension("correlationid", fields[0])
			event.SetExtension("durationms", fields[2])
			event.SetExtension("namespace", "shop")
			for _, attribute := range fields[3:] {
				name, value, _ := strings.Cut(attribute, "=")
				event.SetExtension(name, value)
			}
			event.SetDataContentType("application/json")
			event.DataEncoded = fmt.Appendf(nil, `{"text":"%s of %s"}`, kind, fields[0])
			if id, isSet := event.Extensions()["response"]; isSet {
				event.SetSubject("/v1/responses")
				event.DataEncoded = fmt.Appendf(nil, `{"id":%q,"object":"response","status":"completed","output":[]}`, id)
				if strings.Contains(line, "httpmethod=GET") || strings.Contains(line, "idinpath=") {
					event.SetSubject(fmt.Sprint("/v1/responses/", id))
				}
			}
			if err := servers[i%len(servers)].Handler.Ingest(t.Context(), &event); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func checkRows(t *testing.T, want string, servers ...*clitest.Table) {
	t.Helper()
	var ids []string
	for _, server := range servers {
		server.MustFlush()
		for x, err := range server.Select(t.Context(), table.Query{}) {
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, x.CorrelationID)
		}
	}
	slices.Sort(ids)
	if got := strings.Join(slices.Compact(ids), " "); got != want {
		t.Errorf("got the exchanges %q, want %q", got, want)
	}
}

func TestEraseFollowsLinks(t *testing.T) {
	t.Parallel()
	const byUser = "--where user_id=42"
	// kept are the exchanges after the erasure, and unlisted those after the commands that it prints.
	tests := map[string]struct{ rows, filter, output, kept, unlisted string }{
		"inner hops": {rows: `
			gate gateway 300 requestid=q userid=42
			mid transformer 200 requestid=q clientrequestid=r
			model llm 100 requestid=r
			other llm 100 requestid=s userid=7`,
			filter: byUser, output: "also deletes 2 linked", kept: "other", unlisted: "other"},
		"all hops match": {rows: `
			gate gateway 300 requestid=q userid=42
			model llm 100 requestid=q userid=42`, filter: byUser, output: "Erased 2 requests"},
		"outer hop": {rows: `
			gate gateway 300 requestid=q
			model llm 100 requestid=q userid=42`, filter: byUser, output: "an outer hop", kept: "gate"},
		"another user": {rows: `
			gate gateway 300 requestid=q userid=42
			model llm 100 requestid=q userid=7`, filter: byUser, output: "another user", kept: "model"},
		"through another team": {rows: `
			gate gateway 300 requestid=q userid=42
			mid transformer 200 requestid=q clientrequestid=r namespace=bank
			model llm 100 requestid=r`, filter: byUser, output: "another namespace", kept: "mid model"},
		"through another team, within one": {rows: `
			gate gateway 300 requestid=q userid=42
			own transformer 250 requestid=q clientrequestid=p
			mid transformer 200 requestid=p clientrequestid=r namespace=bank
			model llm 100 requestid=r`, filter: byUser + " namespace=shop", output: "can have chosen", kept: "mid model"},
		"copy of a copy in another team, within one": {rows: `
			chat llm 100 userid=42
			copy llm 100 derivedfrom=chat
			verdict judge 100 derivedfrom=copy namespace=bank`,
			filter: byUser + " namespace=shop", output: "can have chosen", kept: "verdict"},
		"candidates": {rows: `
			gate gateway 300 requestid=q userid=42
			first llm 100 requestid=q
			second llm 100 requestid=q`, filter: byUser, output: "a candidate", kept: "first second"},
		"hop of the other half": {rows: `
			gate gateway 300 userid=42 only=request
			gate gateway 300 requestid=q only=response
			model llm 100 requestid=q`, filter: byUser},
		"hops of another erasure": {rows: `
			gate gateway 300 requestid=q
			model llm 100 requestid=q`, filter: "--where service=gateway", kept: "model", unlisted: "model"},
		"hops of a team's service": {rows: `
			gate gateway 300 requestid=q component=predictor
			model llm 100 requestid=q`,
			filter: "namespace=shop service=gateway component=predictor --since 1h", kept: "model", unlisted: "model"},
		"hops of an ID": {rows: `
			gate gateway 300 requestid=q
			model llm 100 requestid=q`, filter: "id=gate", output: "an inner hop", kept: "model"},
		"hops of an attribute": {rows: `
			gate gateway 300 requestid=q
			model llm 100 requestid=q customer=c`, filter: "customer=c", output: "an outer hop", kept: "gate"},
		"hops of a comparison": {rows: `
			gate gateway 300 requestid=q
			model llm 100 requestid=q`, filter: "duration_ms>200", output: "an inner hop", kept: "model"},
		"copies and their hops": {rows: `
			chat llm 100
			replay gateway 300 derivedfrom=chat requestid=q
			model llm 100 requestid=q
			verdict judge 100 derivedfrom=model userid=judge
			other judge 100 derivedfrom=x`,
			filter: "response of chat", output: "also deletes 3 linked", kept: "other", unlisted: "other"},
		"copy that matches": {rows: `
			chat llm 100
			chat2 gateway 300 derivedfrom=chat requestid=q
			model llm 100 requestid=q`, filter: "response of chat", output: "also deletes 1 linked"},
		"copy in another team": {rows: `
			chat llm 100 userid=42
			copy llm 100 derivedfrom=chat namespace=bank`, filter: byUser, output: "another namespace", kept: "copy"},
		"fetched response": {rows: `
			post llm 100 response=resp_0123456789abcdef userid=42
			get llm 100 response=resp_0123456789abcdef httpmethod=GET`, filter: byUser, output: "also deletes 1 linked"},
		"fetch without its request event": {rows: `
			post llm 100 response=resp_0123456789abcdef only=response
			get llm 100 response=resp_0123456789abcdef only=response idinpath=true
			other llm 100 response=resp_0123456789abcdef only=response`, filter: "id=post", kept: "other", unlisted: "other"},
		"fetches of others": {rows: `
			post llm 100 response=resp_0123456789abcdef userid=42
			get llm 100 response=resp_0123456789abcdef httpmethod=GET
			a llm 100 response=resp_0123456789abcdef httpmethod=GET userid=7
			b llm 100 response=resp_0123456789abcdef httpmethod=GET namespace=bank
			c other 100 response=resp_0123456789abcdef httpmethod=GET`, filter: "id=post", kept: "a b c"},
		"fetch by another user": {rows: `
			post llm 100 response=resp_0123456789abcdef userid=42
			get llm 100 response=resp_0123456789abcdef httpmethod=GET userid=7`,
			filter: byUser, output: "another user", kept: "get"},
		"fetch by a short response ID": {rows: `
			post llm 100 response=resp_1
			get llm 100 response=resp_1 httpmethod=GET`, filter: "id=post", kept: "get", unlisted: "get"},
		"circle": {rows: `
			chat llm 100 userid=42 derivedfrom=copy
			copy llm 100 derivedfrom=chat`, filter: byUser, output: "Erased 2 requests"},
	}
	for name, test := range tests {
		for _, count := range []int{1, 2} {
			t.Run(fmt.Sprint(name, " on ", count), func(t *testing.T) {
				servers := []*clitest.Table{clitest.NewTable(t)}
				from := " --from " + servers[0].URL
				if count == 2 {
					a, b, _ := newServers(t)
					servers, from = []*clitest.Table{a, b}, " --from "+a.URL+" --from "+b.URL
				}
				addLinked(t, test.rows, servers...)

				wantStatus := 0
				if test.kept != test.unlisted {
					wantStatus = 1
				}
				result := cli.Run(t, "erase --yes --max-delete=99 "+test.filter+from)
				clitest.CheckResult(t, result, wantStatus, test.output)
				checkRows(t, test.kept, servers...)
				followCommands(t, result)
				checkRows(t, test.unlisted, servers...)
			})
		}
	}
}

func TestEraseFollowsNoLinkToAnotherTeam(t *testing.T) {
	t.Parallel()
	source := clitest.NewTableWith(t, func(options *db.Options) { options.TeamBy = "team" })
	addLinked(t, `
		gate gateway 300 requestid=q userid=42 team=a
		model llm 100 requestid=q team=b
		copy judge 100 derivedfrom=gate team=b`, source)
	result := cli.Run(t, "erase --yes --where user_id=42 --from "+source.URL)
	clitest.CheckResult(t, result, 1, "keeps and lists 2 linked")
	checkRows(t, "copy model", source)
}

func TestOnlyTheTeamAttributeMakesARetention(t *testing.T) {
	t.Parallel()
	for teamBy, want := range map[string]int{"team": 0, "": 1} {
		source := clitest.NewTableWith(t, func(options *db.Options) { options.TeamBy = teamBy })
		addLinked(t, "gate gateway 300 requestid=q team=a\nmodel llm 100 requestid=q team=b", source)
		clitest.CheckResult(t, cli.Run(t, "erase --yes team=a --from "+source.URL), want)
		checkRows(t, "model", source)
	}
}

func TestAnotherTeamCannotShieldAHop(t *testing.T) {
	t.Parallel()
	source := clitest.NewTableWith(t, func(options *db.Options) { options.TeamBy = "team" })
	addLinked(t, `
		gate gateway 300 requestid=q userid=42 team=a
		model llm 100 requestid=q team=a
		forged llm 100 requestid=q team=b`, source)
	result := cli.Run(t, "erase --yes user_id=42 team=a --from "+source.URL)
	clitest.CheckResult(t, result, 1, "keeps and lists 1 linked", "can have chosen")
	checkRows(t, "forged", source)
}

func TestInterruptedErasureFindsItsLinksAgain(t *testing.T) {
	t.Parallel()
	const all = "Aardvark"
	// Each of the three linked exchanges is erased by one call.
	for failingCall := range int64(3) {
		a, b, dirs := newServers(t)
		addLinked(t, `
			gate gateway 300 requestid=q userid=42
			mid transformer 200 requestid=q clientrequestid=r
			model llm 100 requestid=r
			exchange-1 judge 100 derivedfrom=model`, a, b)
		addScore(t, a, 1, "judge", all, table.ScoreWaiting)
		var calls atomic.Int64
		from := " --from " + a.URL + " --from " + intercept(t, b, func(r *http.Request) error {
			if strings.HasSuffix(r.URL.Path, "/exchanges/erase") && calls.Add(1) == failingCall+1 {
				return errors.New("out of order")
			}
			return nil
		})
		clitest.CheckResult(t, cli.Run(t, "erase --yes --where user_id=42"+from), 2, "out of order")
		removals, err := b.Removals(t.Context())
		if isListed := len(removals[table.RemovedByErasure]) > 0; err != nil || isListed != (failingCall > 0) {
			t.Errorf("after %d calls: got the removals %v and the error %v", failingCall, removals, err)
		}
		clitest.CheckResult(t, cli.Run(t, "erase --yes --where user_id=42"+from), 0)
		checkRows(t, "", a, b)
		checkBytes(t, dirs, all, "")
	}
}

func TestErasureByAttributeReportsTheUserInABody(t *testing.T) {
	t.Parallel()
	server := clitest.NewTable(t)
	addLinked(t, "header llm 100 userid=42", server)
	server.AddEvent(1, "request", "/v1/chat/completions", `{"user":"42","messages":[{"role":"user","content":"Hi"}]}`)

	erase := "erase --yes --from " + server.URL
	clitest.CheckResult(t, cli.Run(t, erase+" userid=42"), 1, "Erased 1 ", "erase by user_id")
	clitest.CheckResult(t, cli.Run(t, erase+" user_id=42"), 0, "Erased 1 ")
}
