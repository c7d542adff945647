/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"encoding/json"
	"html"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// answer has measures as people read them. One that a place does not show is empty.
type answer struct{ Requests, FailureRate, Median, P95, Cost string }

func getBody(t *testing.T, url string) string {
	t.Helper()
	status, body := clitest.Get(t, url)
	if status != http.StatusOK {
		t.Fatalf("GET %s: got status %d: %s", url, status, body)
	}
	return string(body)
}

// getText returns the words of a page, with single spaces between them.
func getText(t *testing.T, url string) string {
	t.Helper()
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(getBody(t, url), " ")
	return strings.Join(strings.Fields(html.UnescapeString(text)), " ")
}

func findGroups(t *testing.T, text, pattern string) []string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("got no match for %s in: %s", pattern, text)
	}
	return match[1:]
}

// Each measure changes if a place ignores the weights, or takes the fast failures for latency, or counts the request
// that only tokenizes.
func TestOneQuestionHasOneAnswer(t *testing.T) {
	t.Parallel()
	prices, err := usage.ParsePrices([]byte("currency: USD\nmodels:\n- {model: llama, input: 1, output: 5}\n"))
	if err != nil {
		t.Fatal(err)
	}
	opened, err := embedded.Open(embedded.Options{
		Options: server.Options{Prices: prices},
		DB:      db.Options{Dir: t.TempDir(), Syncer: fsync.None{}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	ui := httptest.NewServer(opened.UIHandler(access.Guard{}))
	defer ui.Close()

	const generation = stream + "genaiinputtokens=90000 genaioutputtokens=2000 "
	tt := &clitest.Table{DB: opened.DB, T: t, Handler: opened.Ingest}
	addResponses(tt, time.Now().Add(-30*time.Hour), generation)
	addResponses(tt, time.Now().Add(-3*time.Hour), generation+"sampledrate=17 durationms=50")
	tt.MustFlush()
	addResponses(tt, time.Now().Add(-2*time.Hour), slices.Repeat([]string{generation + "durationms=60"}, 3)...)
	addResponses(tt, time.Now().Add(-time.Hour), "type=failure statuscode=503 durationms=5 sampledrate=30")
	tt.AddEvent(1, "request", "/tokenize", `{"model":"llama","prompt":"Hi"}`)
	tt.AddEvent(1, "response", "/tokenize", `{"count":1,"tokens":[1]}`)
	want := answer{Requests: "50", FailureRate: "60 %", Median: "50 ms", P95: "60 ms", Cost: "2.00 USD"}

	const requests, rate, latency, cost = `~(\d+)`, `([\d.]+ %)`, `(\d+ ms)`, `~([\d.]+ USD)`
	answers := map[string]answer{}

	m := findGroups(t, getText(t, ui.URL+"/charts"),
		`Requests `+requests+` .*?failed \(`+rate+`\).*?Median latency `+latency+` .*?p95 `+latency)
	answers["list"] = answer{Requests: m[0], FailureRate: m[1], Median: m[2], P95: m[3]}

	m = findGroups(t, getText(t, ui.URL+"/usage"),
		`Requests `+requests+` .*?Cost `+cost+` Failure rate `+rate+` Median latency `+latency)
	answers["Usage"] = answer{Requests: m[0], Cost: m[1], FailureRate: m[2], Median: m[3]}

	m = findGroups(t, getText(t, ui.URL+"/models"), requests+` `+rate+` 0 % `+latency+` `+cost)
	answers["Models"] = answer{Requests: m[0], FailureRate: m[1], P95: m[2], Cost: m[3]}

	var report struct {
		Total struct {
			Requests, Failures, Cost float64
			Median                   float64 `json:"duration_p50_ms"`
			P95                      float64 `json:"duration_p95_ms"`
		}
	}
	if err := json.Unmarshal([]byte(cli.Run(t, "usage --since 24h -o json --from "+ui.URL).Stdout), &report); err != nil {
		t.Fatal(err)
	}
	answers["CLI"] = answer{
		Requests:    format.Count(report.Total.Requests),
		FailureRate: format.Percent(report.Total.Failures / report.Total.Requests),
		Median:      format.Milliseconds(report.Total.Median),
		P95:         format.Milliseconds(report.Total.P95),
		Cost:        format.Money(report.Total.Cost, "USD"),
	}

	// The API has the parts of the measures, and leaves the prices to its caller.
	var result table.Aggregation
	body := getBody(t, ui.URL+"/api/v1/aggregate?since=24h&inference_status!=auxiliary"+
		"&_weighted=true&_group_by=failed&_histograms=duration_ms")
	if err := json.Unmarshal([]byte(body), &result); err != nil || len(result.Groups) != 2 {
		t.Fatalf("got %s and %v, want two groups", body, err)
	}
	succeeded, failed := result.Groups[0], result.Groups[1]
	answers["API"] = answer{
		Requests:    format.Count(succeeded.Weight + failed.Weight),
		FailureRate: format.Percent(float64(failed.Weight) / float64(succeeded.Weight+failed.Weight)),
		Median:      format.Milliseconds(succeeded.Histograms[0].Quantile(0.5)),
		P95:         format.Milliseconds(succeeded.Histograms[0].Quantile(0.95)),
	}

	skipUnshown := cmp.FilterValues(func(a, b string) bool { return a == "" || b == "" }, cmp.Ignore())
	for place, got := range answers {
		if diff := cmp.Diff(want, got, skipUnshown); diff != "" {
			t.Errorf("%s (-want, +got):\n%s", place, diff)
		}
	}
}

func TestCommandAndDownloadAgreeOnHops(t *testing.T) {
	t.Parallel()
	opened, err := embedded.Open(embedded.Options{DB: db.Options{Dir: t.TempDir(), Syncer: fsync.None{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	ui := httptest.NewServer(opened.UIHandler(access.Guard{}))
	defer ui.Close()
	const hop = chat + "genairesponseid=chatcmpl-8c1f04b7e2d94a6b inferenceservicename="
	addResponses(&clitest.Table{DB: opened.DB, T: t, Handler: opened.Ingest}, time.Now().Add(-time.Hour),
		hop+"gateway durationms=90", hop+"llama", chat+"genairesponsemodel=gpt inferenceservicename=gateway")

	until := time.Now().UTC().Format(time.RFC3339)
	for exclusion, want := range map[string]string{"": "without a total", "service=gateway,model=llama": "leaves out 1 "} {
		flags := " --from " + ui.URL
		if exclusion != "" {
			flags += " --without " + exclusion
		}
		got := cli.Run(t, "usage --time-zone UTC -o csv --until "+until+flags).Stdout
		download := getBody(t, ui.URL+"/usage/download.csv?_by=model&since=all&until="+until+"&_without="+exclusion)
		// The command prints this warning beside its CSV.
		const loss = " Whether events were lost is unknown: KServe's logger does not number its events."
		if "\uFEFF"+got != strings.ReplaceAll(download, loss, "") || !strings.Contains(got, want) {
			t.Errorf("got\n%s\nand the download\n%s\nwant %q in both", got, download, want)
		}
	}
}

func TestSuggestedCommandsGiveATotal(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	const hop = chat + "namespace=prod team=a genairesponseid=chatcmpl-8c1f04b7e2d94a6b inferenceservicename="
	addResponses(tt, time.Now().Add(-time.Hour), hop+"gateway durationms=90", hop+"llama")
	prices := filepath.Join(t.TempDir(), "prices.yaml")
	if err := os.WriteFile(prices, []byte("models: [{model: llama, request: 7}]"), 0o600); err != nil {
		t.Fatal(err)
	}

	got := cli.Run(t, "usage team=a --by team,model --since 2h --prices "+prices+" --from "+tt.URL)
	clitest.CheckResult(t, got, 0, "calling service is prod/gateway (1 request, 92,000 tokens)", "called service is prod/llama (1 req",
		"team=a --by team,model ", "--without namespace=prod,service=llama\n",
		"--without namespace=prod,service=gateway,model=llama\n")
	// The commands begin with the name of the binary, which is empty here.
	commands := regexp.MustCompile(`service:\n +(usage .*)`).FindAllStringSubmatch(got.Stderr, -1)
	if len(commands) != 2 || strings.Contains(got.Stdout, "TOTAL") {
		t.Fatalf("got %s, want two commands and no total", got)
	}
	for _, command := range commands {
		once := cli.Run(t, command[1])
		if !regexp.MustCompile(`TOTAL +1 .* 7\.00 .*\nThe report leaves out 1 request\.\n\n`).MatchString(once.Stdout) {
			t.Errorf("%s: got %s, want a total of one request", command[1], once)
		}
	}

	clitest.CheckResult(t, cli.Run(t, "usage --without servce=gateway --from "+tt.URL), 2, `"servce": use service`)
	clitest.CheckResult(t, cli.Run(t, "usage --without gateway --from "+tt.URL), 2, "invalid --without")
}
