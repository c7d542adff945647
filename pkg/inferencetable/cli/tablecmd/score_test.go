/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// newTable returns a function that runs a command line against a table with exchange-1 and exchange-2.
func newTable(t *testing.T) (*clitest.Table, func(stdin, commandLine string) clitest.Result) {
	server := clitest.NewTable(t)
	server.AddChat(1, "Where is it?", "In Bern.")
	server.AddChat(2, "When?", "Today.")
	return server, func(stdin, commandLine string) clitest.Result {
		return cli.RunWithInput(t, stdin, append(clitest.Split(commandLine), "--from", server.URL)...)
	}
}

func TestScoreAnExchangeThatFindPrinted(t *testing.T) {
	t.Parallel()
	_, run := newTable(t)
	id, _, _ := strings.Cut(run("", "find Bern").Stdout, " ")

	clitest.CheckResult(t, run("", "score "+id+" helpful=1 topic=travel"), 0, "Attached 2 of 2 scores")
	clitest.CheckResult(t, run("", "score exchange-1 helpful=0 --source human --explanation Wrong"), 0)
	clitest.CheckResult(t, run("", "score exchange-1 helpful=0.5 --id ann"), 0)

	clitest.CheckResult(t, run("", "find --where score.helpful<0.5"), 0,
		"  scores       helpful=0.25  topic=travel\n", "1 of 1 request")
	clitest.CheckResult(t, run("", "show "+id), 0, "0 (human, id cli): Wrong\n", "0.5 (id ann)\n", "travel (id cli)\n")
	clitest.CheckResult(t, run("", "show -o json "+id), 0, `"explanation":"Wrong"`)
}

func TestScoreByShortIDGoesToNoOtherRow(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	// The scored row is a predictor's, and has the correlation ID a.
	for name, other := range map[string]struct {
		later                    time.Duration
		id, requestID, component string
		wantStatus               int
		wantScored               string
	}{
		"later request ID":      {day, "b", "a", "predictor", 0, "wanted"},
		"transformer":           {-time.Millisecond, "a", "q", "transformer", 0, "wanted"},
		"reused correlation ID": {day, "a", "r", "predictor", 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			server, run := newTable(t)
			start := time.Now().Add(-2 * day).Truncate(day).Add(time.Hour)
			add := func(text string, at time.Time, id, requestID, component string) {
				event := cloudevents.New()
				event.SetID(id)
				event.SetSource("my-model")
				event.SetTime(at)
				event.SetType("io.kubeflow.serving.inference.response")
				event.SetExtension("emptybody", "true")
				event.SetExtension("unpaired", "true")
				event.SetExtension("requestid", requestID)
				event.SetExtension("component", component)
				event.SetExtension("row", text)
				if err := server.Handler.Ingest(t.Context(), &event); err != nil {
					t.Fatal(err)
				}
				server.MustFlush()
			}
			add("wanted", start, "a", "q", "predictor")
			add("other", start.Add(other.later), other.id, other.requestID, other.component)

			id, _, _ := strings.Cut(run("", "find --where row=wanted").Stdout, " ")
			clitest.CheckResult(t, run("", "score "+id+" helpful=1"), other.wantStatus)
			var scored string
			filter := table.Filter{Where: map[string][]string{"score.helpful": {"1"}}}
			for x, err := range server.Select(t.Context(), table.Query{Filter: filter}) {
				if err != nil {
					t.Fatal(err)
				}
				scored += x.Metadata["row"]
			}
			if scored != other.wantScored {
				t.Errorf("got the score on %q, want it on %q", scored, other.wantScored)
			}
		})
	}
}

func TestScoreFromAFile(t *testing.T) {
	t.Parallel()
	for format, file := range map[string]string{
		"CSV": "\uFEFFname, exchange,value,label,explanation,id,time\r\n" +
			"helpful,exchange-1,0,,\"No,\nnever\",,\r\n" +
			"tone,exchange-1,,rude,,ann,2026-01-02T03:04:05Z\r\n",
		"JSON lines": `{"exchange":"exchange-1","name":"helpful","value":0,"explanation":"No,\nnever"}` + "\n\n" +
			`{"exchange":"exchange-1","name":"tone","label":"rude","id":"ann","time":"2026-01-02T03:04:05Z"}`,
	} {
		t.Run(format, func(t *testing.T) {
			_, run := newTable(t)
			clitest.CheckResult(t, run(file, "score -f - --source code"), 0, "Attached 2 of 2 scores")
			clitest.CheckResult(t, run("", "show exchange-1"), 0, `0 (code, id cli): No,\nnever`, "rude (code, id ann)")
			clitest.CheckResult(t, run("", "show exchange-1 -o json"), 0, "2026-01-02T03:04:05Z")
		})
	}
}

func TestScoresThatAreNotAttachedAreAFinding(t *testing.T) {
	t.Parallel()
	server, run := newTable(t)
	for n := range 2 {
		server.AddEvent(10+n, "request", "/v1/chat/completions", `{"messages":[{"role":"user","content":"Hi"}]}`)
		server.AddEvent(10+n, "response", "/v1/chat/completions", `{"id":"twice","choices":[{"message":{"content":"Hi"}}]}`)
	}
	// The last scores are in a second request.
	file := "exchange,name,value\n"
	for n := range table.MaxScoresPerRequest {
		file += fmt.Sprintf("exchange-1,name%d,1\n", n)
	}
	clitest.CheckResult(t, run(file+"typo,a,1\ntwice,a,1\n", "score -f -"), 1,
		"Attached 10,000 of 10,002 scores", "are still to come:\n  typo\n", "instead of these:\n  twice\n")

	clitest.CheckResult(t, run("", "score twice a=1 --where correlation_id=exchange-11"), 0)
	clitest.CheckResult(t, run("", "find --where score.a=1"), 0, "1 of 1 request")
}

func TestLongExplanationsFitIntoRequests(t *testing.T) {
	t.Parallel()
	_, run := newTable(t)
	// JSON takes six bytes for each of these characters.
	explanation := strings.Repeat("\x01", table.MaxExplanationBytes)
	count := table.MaxScoreRequestBytes/(6*table.MaxExplanationBytes) + 1
	var file strings.Builder
	file.WriteString("exchange,name,value,explanation\n")
	for n := range count {
		fmt.Fprintf(&file, "exchange-1,name%d,1,%s\n", n, explanation)
	}
	clitest.CheckResult(t, run(file.String(), "score -f -"), 0, fmt.Sprintf("Attached %d of %[1]d scores", count))
}

func TestInvalidInputSendsNothing(t *testing.T) {
	t.Parallel()
	const csv = "exchange,name,value,time\nexchange-1,a,1,\n"
	_, run := newTable(t)
	for _, test := range []struct{ stdin, args, want string }{
		{"", "exchange-1", "give either an ID and NAME=VALUE"},
		{csv, "exchange-1 a=1 -f -", "give either"},
		{"", "exchange-1 a=1 b", `invalid score "b"`},
		{"", "exchange-1 a=1 b=NaN", "invalid value"},
		{"", "exchange-1 a=1 --source me", "invalid source"},
		{"", "exchange-1 a=1 --where status!=200", "invalid --where"},
		{"", "exchange-1 a=1 --where component=", "invalid --where"},
		{"", "-f -", "no scores"},
		{csv + "exchange-1,a,0,\n", "-f -", "line 3: exchange-1 has the score a twice"},
		{csv + "exchange-1,b,good,\n", "-f -", `line 3: invalid value "good"`},
		{csv + "exchange-1,b,1,today\n", "-f -", `line 3: invalid time "today"`},
		{csv + "exchange-1,b,1,2999-01-01T00:00:00Z\n", "-f -", "in the future"},
		{csv + "exchange-1,b\n", "-f -", "line 3: wrong number of fields"},
		{"exchange,helpful\nexchange-1,1\n", "-f -", `"helpful", but needs exchange, name`},
		{`{"exchange":"exchange-1","name":"a","value":1}` + "\n{}", "-f -", "line 2: invalid exchange"},
	} {
		clitest.CheckResult(t, run(test.stdin, "score "+test.args), 2, test.want)
	}
	if shown := run("", "show exchange-1"); shown.Err != nil || strings.Contains(shown.Stdout, table.ScorePrefix) {
		t.Errorf("want no score, got %s", shown)
	}
	clitest.CheckResult(t, cli.Run(t, "score exchange-1 a=1 --from "+t.TempDir()), 2, "requires a running table server")
}

func TestScoreReachesTheServerThatHasTheExchange(t *testing.T) {
	t.Parallel()
	catalog := clitest.SharedBucket{Storage: objstore.NewDirectory(t.TempDir(), fsync.None{})}
	var servers []string
	for shard := range 2 {
		server := clitest.NewTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = catalog, 2, shard
		})
		// Only an agent's correlation ID is known to be unique before all servers have flushed.
		event := cloudevents.New()
		event.SetID(fmt.Sprint("exchange-", shard))
		event.SetSource("my-model")
		event.SetType("io.kubeflow.serving.inference.response")
		event.SetExtension("emptybody", "true")
		event.SetExtension("agentinstance", fmt.Sprint("agent-", shard))
		event.SetExtension("agentsequence", "1")
		event.SetExtension("unpaired", "true")
		if err := server.Handler.Ingest(t.Context(), &event); err != nil {
			t.Fatal(err)
		}
		servers = append(servers, server.URL)
	}

	file := "exchange,name,value\nexchange-1,a,1\nexchange-0,a,0\n"
	clitest.CheckResult(t, cli.RunInCluster(t, servers, file, "score -f - -n team-a"), 1, "Attached 0 of 2")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, file, "score -f - -n audit"), 0, "Attached 2 of 2")
	clitest.CheckResult(t, cli.RunInCluster(t, servers, "", "find -n audit"), 0, "a=0", "a=1")
}
