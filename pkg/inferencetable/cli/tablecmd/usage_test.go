/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

// addResponses stores one exchange for each line of attributes.
func addResponses(tt *clitest.Table, at time.Time, lines ...string) {
	for i, line := range lines {
		event := cloudevents.New()
		event.SetID(fmt.Sprint(at.Unix(), "-", i))
		event.SetSource("my-model")
		event.SetTime(at)
		event.SetType("io.kubeflow.serving.inference.response")
		event.SetExtension("emptybody", "true")
		for attribute := range strings.FieldsSeq("unpaired=true statuscode=200 durationms=40 " + line) {
			name, value, _ := strings.Cut(attribute, "=")
			if name == "type" {
				event.SetType("io.kubeflow.serving.inference." + value)
			} else {
				event.SetExtension(name, value)
			}
		}
		if err := tt.Handler.Ingest(tt.T.Context(), &event); err != nil {
			tt.T.Fatal(err)
		}
	}
}

const (
	stream = "genairesponsemodel=llama genaifinishreasons=stop "
	chat   = stream + "genaiinputtokens=90000 genaicachedtokens=60000 genaioutputtokens=2000 "
)

func TestGuide(t *testing.T) {
	guide, err := os.ReadFile("../../../../docs/table/usage.md")
	if err != nil {
		t.Fatal(err)
	}
	var commands []string
	blocks := map[string]string{}
	for _, block := range regexp.MustCompile("(?s)```(\\w*)\n(.*?)```").FindAllStringSubmatch(string(guide), -1) {
		blocks[block[1]] = block[2]
		if command, isCommand := strings.CutPrefix(block[2], "sidenote "); isCommand {
			command, _, _ = strings.Cut(command, " > ")
			commands = append(commands, strings.ReplaceAll(command, "'", ""))
		}
	}
	if len(commands) != 3 {
		t.Fatalf("got the commands %q, want 3", commands)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile("prices.yaml", []byte(blocks["yaml"]), 0o600); err != nil {
		t.Fatal(err)
	}
	prices, err := usage.ParsePrices([]byte(blocks["yaml"]))
	if err != nil {
		t.Fatal(err)
	}

	tt := clitest.NewTable(t)
	handler := api.NewServer(tt.DB, nil, nil)
	handler.Prices = prices
	server := httptest.NewServer(handler)
	defer server.Close()
	at := time.Now().UTC().Add(-completeness.WatermarkDelay - time.Minute)
	addResponses(tt, at, chat+"team=risk agentinstance=a agentsequence=1", chat+"team=search sampledrate=10",
		stream+"team=support agentinstance=a agentsequence=4")

	got := cli.Run(t, commands[0]+" --from "+server.URL)
	countedUntil := regexp.MustCompile(`counted up to [\d-]{10} [\d:]{8} \S+`)
	want := strings.ReplaceAll(blocks["text"], "2026-12-21", at.Local().Format(time.DateOnly))
	if countedUntil.ReplaceAllString(got.Stdout, "T") != countedUntil.ReplaceAllString(want, "T") {
		t.Errorf("want stdout:\n%sgot %s", want, got)
	}
	clitest.CheckResult(t, got, 0, "--enable-force-include-usage", "estimates", "With sampling.by", "2 missing")
	clitest.CheckResult(t, cli.Run(t, commands[1]+" --from "+tt.Dir), 0, "~0.055", "lost: unknown")

	addResponses(tt, at.Add(time.Second), chat+"team=risk requestid=q inferenceservicename=gateway",
		chat+"team=risk requestid=q durationms=30")
	clitest.CheckResult(t, cli.Run(t, "usage --from "+tt.URL), 0, "--without service=gateway,model=llama\n", "set --prices")
	if got := cli.Run(t, commands[2]+" --from "+tt.URL); got.Err != nil || strings.Contains(got.Stderr, "hops") {
		t.Errorf("got %s", got)
	}

	// Only the first is in November in Berlin.
	tt = clitest.NewTable(t)
	addResponses(tt, time.Date(2025, 10, 31, 23, 30, 0, 0, time.UTC), chat+"team=first")
	addResponses(tt, time.Date(2025, 11, 30, 23, 30, 0, 0, time.UTC), chat+"team=second")
	got = cli.Run(t, "usage --by team,model --since 2025-11-01 --until 2025-12-01 --time-zone Europe/Berlin -o csv "+
		"--from "+tt.URL)
	if !strings.HasSuffix(got.Stdout, "currency,since,until\nfirst,llama,1,0,0,90000,60000,,2000,40,40,,,,0,0,1,false,0,,"+
		"2025-11-01T00:00:00+01:00,2025-12-01T00:00:00+01:00\n") {
		t.Errorf("got %s", got)
	}
}

// Shed events leave gaps, but the totals include them. A reader must not be led to add them again.
func TestShedEvents(t *testing.T) {
	t.Parallel()
	const agent = "agentinstance=a agentsequence="
	at := time.Now().UTC().Add(-time.Hour).Truncate(time.Hour)
	tt := clitest.NewTable(t)
	addResponses(tt, at, chat+agent+"1", chat+agent+"6 sampledrate=5 shedevents=4")

	got := cli.Run(t, "usage --from "+tt.URL)
	clitest.CheckResult(t, got, 0, "~6 ", "2 of about 6 requests", "shed 4 events")
	if strings.Contains(got.Stderr, "too low") {
		t.Errorf("got %s, want no warning of a loss", got)
	}

	// Of the three gaps before this event, only one is shed.
	addResponses(tt, at.Add(time.Second), agent+"10 sampledrate=2 shedevents=1 type=failure")
	clitest.CheckResult(t, cli.Run(t, "usage --by service --from "+tt.URL), 0,
		"~8        ~2 ", "shed 5 events",
		"too low. Events on these days, of all teams: 2 missing.", "Events known to be lost: 2")
}

func TestRecentGapsAreNotLost(t *testing.T) {
	t.Parallel()
	const agent = "agentinstance=a agentsequence="
	tt := clitest.NewTable(t)
	before := time.Now().Add(-completeness.WatermarkDelay).Truncate(time.Second)
	addResponses(tt, time.Now(), chat+agent+"1", chat+agent+"6")

	clitest.CheckResult(t, cli.Run(t, "usage --from "+tt.URL), 0, "lost: 0, counted up to 20", "still be on their way")
	var report struct {
		CountedUntil time.Time `json:"lost_events_counted_until"`
	}
	if err := json.Unmarshal([]byte(cli.Run(t, "usage -o json --from "+tt.URL).Stdout), &report); err != nil {
		t.Fatal(err)
	}
	if got := report.CountedUntil; got.Before(before) || time.Since(got) < completeness.WatermarkDelay {
		t.Errorf("got a count up to %v, want the watermark, about %v", got, before)
	}
}

func TestWarnsThatLoggingWasOff(t *testing.T) {
	t.Parallel()
	report := cloudevents.New()
	report.SetID("1")
	report.SetSource("my-model")
	report.SetType("io.kubeflow.serving.inference.report")
	report.SetExtension("agentinstance", "a")
	report.SetExtension("agentsequence", "1")
	report.DataEncoded = []byte(`{"filtered":{"off":40},"final":true}`)
	tt := clitest.NewTable(t)
	if err := tt.Handler.Ingest(t.Context(), &report); err != nil {
		t.Fatal(err)
	}
	clitest.CheckResult(t, cli.Run(t, "usage --from "+tt.URL), 0, "too low", "logging was off for 20 requests")
}

func TestFlags(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	addResponses(tt, time.Date(2025, 11, 30, 23, 30, 0, 0, time.UTC), chat+"team=risk genaierrortype=_OTHER", stream)
	for _, test := range []struct {
		flags  string
		status int
		want   string
	}{
		{"--step month --time-zone Europe/Berlin", 0, "\n2025-12 "},
		{"--by team -o json", 0, `"cost":null,`},
		{"--by team -o json", 0, `"group":{"team":null},"input_tokens":null,`},
		{"--where team!=(any) --by team -o csv", 0, "until\n,1,0,0,,"},
		{"--where team=none --step day", 0, "No request matches"},
		{"--by error_type", 0, "\n(other) "},
		{"--by taem", 2, "use team"},
		{"taem=risk", 2, "use team"},
		{"--time-zone Europe/Berlin", 0, "Times are in Europe/Berlin."},
		{"--compare a,b", 2, "write --compare=a,b"},
		{"llama --compare a,b --since 1h", 2, `"a,b" follows --compare`},
		{"--compare --by team taem=risk", 2, "use team"},
		{"--by team,path,method,status", 2, "too many fields"},
		{"--step week", 2, "invalid step"},
		{"--time-zone Berlin", 2, "invalid --time-zone"},
		{"--prices tablecmd.go", 2, "line "},
		{"-o yaml", 2, "must be text, csv or json"},
	} {
		clitest.CheckResult(t, cli.Run(t, "usage --from "+tt.URL+" "+test.flags), test.status, test.want)
	}
}

func TestReportWithoutPeriodSaysSo(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	addResponses(tt, time.Now().Add(-2*time.Hour), chat+"team=risk")
	for flags, want := range map[string]bool{"--by team": true, "--since 1d": false, "--until 1h": false} {
		got := cli.Run(t, "usage --from "+tt.URL+" "+flags)
		if got.Err != nil || strings.Contains(got.Stderr, "all stored days") != want {
			t.Errorf("%s: want a remark on the period: %t, got %s", flags, want, got)
		}
	}
}

func TestReportByAnAttributeWarnsOfUnconfirmedRows(t *testing.T) {
	t.Parallel()
	const warning = "The attributes of 2 logged requests may be outdated"
	tt := clitest.NewTable(t)
	at := time.Now().Add(-time.Hour)
	addResponses(tt, at, chat+"costcenter=4712 omitted=policy", chat+"costcenter=9999 omitted=settings",
		chat+"costcenter=9999 omitted=settings type=request")
	tt.MustFlush()
	for flags, warns := range map[string]bool{
		"--by model,costcenter": true, "--by model": false, "--by costcenter costcenter=4712": false,
	} {
		for _, from := range []string{tt.URL, tt.Dir} {
			got := cli.Run(t, "usage -o csv "+flags+" --from "+from)
			if got.Err != nil || strings.Contains(got.Stdout, warning) != warns || strings.Contains(got.Stderr, warning) != warns {
				t.Errorf("%s from %s: got %s, want the warning = %t", flags, from, got, warns)
			}
		}
	}
}

// The sidecar sheds two requests of each tenant. Only the first tenant sends another, which carries its own weights.
func TestShedEventsThatNoExchangeCarriesAreMissing(t *testing.T) {
	t.Parallel()
	const agent = "agentinstance=a agentsequence="
	tt := clitest.NewTable(t)
	addResponses(tt, time.Now().UTC().Add(-time.Hour).Truncate(time.Hour), chat+agent+"1 tenant=gone",
		chat+agent+"6 tenant=back sampledrate=3 shedevents=2", agent+"7 type=report")

	clitest.CheckResult(t, cli.Run(t, "usage --by tenant --from "+tt.URL), 0, "back    ~3 ", "gone    1 ",
		"shed 2 events", "too low. Events on these days, of all teams: 2 missing.", "Events known to be lost: 2")
}

func TestWithoutMatchesAModelThatOnlyTheBodyNames(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	tt.AddEvent(1, "request", "/v1/chat/completions", `{"model":"llama","messages":[{"role":"user","content":"Hi"}]}`)
	tt.AddEvent(1, "failure", "/v1/chat/completions", `{"error":{"message":"timeout"}}`)
	clitest.CheckResult(t, cli.Run(t, "usage --without model=llama --from "+tt.URL), 0, "leaves out 1 request.")
}
