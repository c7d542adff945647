/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/parquet-go/parquet-go"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	replaycmd "github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// replayCase is a recorded response, with one that is equivalent and one that is not.
type replayCase struct {
	path, recorded, equivalent, different string
}

var replayCases = []replayCase{
	{"/v1/models/items:predict", `{"predictions":[4812345]}`, `{"predictions": [4812345]}`, `{"predictions":[4812346]}`},
	{"/v1/models/scores:predict", `{"predictions":[0.25]}`, `{"predictions":[0.251]}`, `{"predictions":[0.5]}`},
	{
		"/v1/embeddings",
		`{"data":[{"embedding":[0.5,0.25]}]}`,
		`{"data":[{"embedding":[0.501,0.25]}]}`,
		`{"data":[{"embedding":[0.25,0.5]}]}`,
	},
	{
		"/v1/rerank",
		`{"results":[{"index":1,"relevance_score":0.75}]}`,
		`{"results":[{"index":1,"relevance_score":0.750001}]}`,
		`{"results":[{"index":2,"relevance_score":0.75}]}`,
	},
	{
		"/v1/chat/completions",
		`{"choices":[{"message":{"tool_calls":[{"id":"1","function":{"name":"book","arguments":"{\"a\":1,\"b\":2}"}}]}}]}`,
		`{"choices":[{"message":{"tool_calls":[{"id":"2","function":{"name":"book","arguments":"{\"b\":2,\"a\":1}"}}]}}]}`,
		`{"choices":[{"message":{"tool_calls":[{"id":"1","function":{"name":"book","arguments":"{\"a\":1,\"b\":3}"}}]}}]}`,
	},
	{
		"/v1/completions",
		`{"id":"1","choices":[{"text":"It is Paris."}]}`,
		`{"id":"2","choices":[{"text":"It is\nParis."}]}`,
		`{"id":"1","choices":[{"text":"It is London."}]}`,
	},
	{
		"/invocations",
		`{"label":"cat","request":{"id":"a"}}`,
		`{"label":"cat","request":{"id":"b"}}`,
		`{"label":"dog","request":{"id":"a"}}`,
	},
}

func newReplayTable(t *testing.T) *clitest.Table {
	source := clitest.NewTable(t)
	for n, c := range replayCases {
		source.AddExchange(n, c.path, c.recorded)
	}
	return source
}

// serveCases serves a model that responds to the path of each replayCase.
func serveCases(t *testing.T, response func(replayCase) string) string {
	return clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		for _, c := range replayCases {
			if c.path == r.URL.Path {
				fmt.Fprint(w, response(c))
			}
		}
	})
}

func recordedResponse(c replayCase) string  { return c.recorded }
func differentResponse(c replayCase) string { return c.different }

// replayJSON runs replay with arguments that contain no spaces, and decodes its report.
func replayJSON(t *testing.T, format string, args ...any) (replay.Report, clitest.Result) {
	t.Helper()
	got := cli.Run(t, "replay -o json "+fmt.Sprintf(format, args...))
	var report replay.Report
	if err := json.Unmarshal([]byte(got.Stdout), &report); err != nil {
		t.Fatalf("decode the report: %v\n%s", err, got)
	}
	return report, got
}

// getPage returns the status and the body of a page of the web UI.

type downloadedResult struct {
	Outcome string
}

// downloadReplay returns the report and the results of the replay at a URL of the web UI.
func downloadReplay(t *testing.T, pageURL string) (string, []downloadedResult) {
	t.Helper()
	status, body := clitest.Get(t, pageURL+"/download.json")
	var file struct {
		Report  json.RawMessage
		Results []downloadedResult
	}
	if err := json.Unmarshal(body, &file); err != nil {
		t.Fatalf("%s: got status %d and error %v, want JSON", pageURL, status, err)
	}
	return string(file.Report), file.Results
}

func TestReplayDecidesAboutAModel(t *testing.T) {
	source := newReplayTable(t)
	equivalent := serveCases(t, func(c replayCase) string { return c.equivalent })
	different := serveCases(t, differentResponse)
	unauthorized := clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "key" {
			http.Error(w, `{"error":{"message":"missing API key"}}`, http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, "{}")
	})
	// Only root can listen on this port.
	const unreachable = "http://127.0.0.1:1"

	for _, test := range []struct {
		name, to, flags string
		wantOutcome     string
		wantRequests    int
		wantError       string
		wantStored      string
	}{
		{"equivalent", equivalent, "--max-changed 0%", "same", 7, "", ""},
		{"different", different, "", "changed", 7, "exceeds --max-changed 0%", ""},
		{"changes allowed", different, "--max-changed 100%", "changed", 7, "", ""},
		{"over the limit", different, "--max-changed 0.5", "changed", 7, "exceeds --max-changed 50%", ""},
		{"unreachable", unreachable, "", "failed", 7, "exceeds --max-failed 0%", `refused":7`},
		{"failures allowed", unreachable, "--max-failed 100%", "failed", 7, "", ""},
		{"nothing compared", unreachable, "--max-failed 1 --max-changed 1", "failed", 7, "cannot check --max-changed", ""},
		{"unauthorized", unauthorized, "", "failed", 7, "exceeds --max-failed", `"401":7`},
		{"authorized", unauthorized, "--header Authorization:key --limit 2 --max-changed 1", "changed", 2, "", ""},
		{"URL with /v1", equivalent + "/v1", "--where path=/v1/rerank", "same", 1, "", ""},
		{"failing baseline", equivalent, "--baseline " + unreachable, "same", 7, "the baseline failed", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			report, got := replayJSON(t, "--from %s --to %s --tolerance 1%% --ignore request.id %s",
				source.URL, test.to, test.flags)
			wantStatus := 0
			if strings.HasPrefix(test.wantError, "exceeds") {
				wantStatus = 1
			} else if test.wantError != "" {
				wantStatus = 2
			}
			if got.Status() != wantStatus || !strings.Contains(got.Stderr, test.wantError) {
				t.Errorf("got status %d and error %v, want %d and %q", got.Status(), got.Err, wantStatus, test.wantError)
			}
			if want := map[string]int{test.wantOutcome: test.wantRequests}; !maps.Equal(report.Outcomes, want) {
				t.Errorf("got outcomes %v, want %v", report.Outcomes, want)
			}

			stored, results := downloadReplay(t, report.WebURL)
			if !strings.Contains(stored, test.wantStored) || strings.Contains(stored, "London") {
				t.Errorf("got the stored report %s, want one with %q and without content", stored, test.wantStored)
			}
			if len(results) != test.wantRequests || results[0].Outcome != test.wantOutcome {
				t.Errorf("got %d stored results, want %d that are %s", len(results), test.wantRequests, test.wantOutcome)
			}
		})
	}
}

func TestReplayPassesNothingThatItHasNotCompared(t *testing.T) {
	const queued, running = `{"id":"ID","status":"queued"}`, `{"id":"ID","status":"running"}`
	const ignore = "--ignore id"
	type row struct{ path, request, recorded, replayed string }
	job := func(request, response string) row { return row{"/submit", request, response, response} }
	jobs := []row{job("1", queued), job("2", queued)}
	label := row{"/invocations", "3", `{"label":"cat"}`, `{"label":"cat"}`}

	for name, test := range map[string]struct {
		rows       []row
		flags      string
		wantStatus int
		want       string
	}{
		"acknowledgements":    {jobs, ignore, 2, "new new"},
		"beside results":      {append(jobs[:2:2], label), ignore, 2, "new new same"},
		"beside a change":     {append(jobs[:2:2], row{"/invocations", "3", "1", "2"}), ignore, 1, "changed new new"},
		"nothing is left":     {[]row{job("1", `{"id":"ID"}`)}, ignore, 2, "new"},
		"one request":         {jobs[:1], ignore, 0, "same"},
		"one request twice":   {[]row{jobs[0], jobs[0]}, ignore, 0, "same same"},
		"outputs differ":      {[]row{jobs[0], job("2", running)}, ignore, 0, "same same"},
		"no longer constant":  {[]row{jobs[0], {"/submit", "2", queued, running}}, ignore, 1, "changed same"},
		"one label":           {[]row{job("1", label.recorded), job("2", label.recorded)}, "", 0, "same same"},
		"nothing was ignored": {[]row{job("1", label.recorded), job("2", label.recorded)}, ignore, 0, "same same"},
	} {
		t.Run(name, func(t *testing.T) {
			source := clitest.NewTable(t)
			responses := map[string]string{}
			for n, row := range test.rows {
				source.AddEvent(n, "request", row.path, row.request)
				source.AddEvent(n, "response", row.path, strings.ReplaceAll(row.recorded, "ID", fmt.Sprint(n)))
				responses[row.request] = row.replayed
			}
			model := clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
				request, _ := io.ReadAll(r.Body)
				fmt.Fprint(w, responses[string(request)])
			})

			report, got := replayJSON(t, "--from %s --to %s --path /submit %s", source.URL, model, test.flags)
			if got.Status() != test.wantStatus || report.Outcomes["same"] != strings.Count(test.want, "same") {
				t.Errorf("want status %d and the outcomes %q, got %s", test.wantStatus, test.want, got)
			}
			var outcomes []string
			_, results := downloadReplay(t, report.WebURL)
			for _, result := range results {
				outcomes = append(outcomes, result.Outcome)
			}
			slices.Sort(outcomes)
			if got := strings.Join(outcomes, " "); got != test.want {
				t.Errorf("the web UI has the outcomes %q, want %q", got, test.want)
			}
			_, page := clitest.Get(t, report.WebURL)
			if got, want := strings.Contains(string(page), "Not compared: "), strings.Contains(test.want, "new"); got != want {
				t.Errorf("the page has a notice: got %t, want %t", got, want)
			}
		})
	}
}

func TestReplayWithBaselineNeedsEvidence(t *testing.T) {
	answer := func(text string) string { return fmt.Sprintf(`{"choices":[{"text":%q}]}`, text) }
	model := func(text string) string {
		return clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer(text)) })
	}
	source := clitest.NewTable(t)
	for n := range 20 {
		source.AddEvent(n, "request", "/v1/completions", `{"prompt":"When?"}`)
		source.AddEvent(n, "response", "/v1/completions", answer("It arrives today"))
	}
	repeating, varying, refusing := model("It arrives today"), model("It arrives soon"), model("I cannot say")
	for _, test := range []struct {
		baseline, target, flags string
		wantStatus              int
		wantPage                string
	}{
		{repeating, repeating, "--limit 1", 0, "0 of 1 changed"},
		{repeating, varying, "--limit 1", 1, "Changes by kind: 1 wording."},
		{varying, refusing, "--limit 4", 2, "too few outputs"},
		{varying, refusing, "--limit 4 --max-changed 100%", 0, "too few outputs"},
		{varying, refusing, "--limit 5", 1, "the margin is 4"},
		{varying, varying, "--limit 19", 2, "too few outputs"},
		{varying, varying, "", 0, "within chance"},
	} {
		report, got := replayJSON(t, "--from %s --to %s --baseline %s %s", source.URL, test.target, test.baseline, test.flags)
		clitest.CheckResult(t, got, test.wantStatus)
		if _, page := clitest.Get(t, report.WebURL); !strings.Contains(string(page), test.wantPage) {
			t.Errorf("%s: the page lacks %q", test.flags, test.wantPage)
		}
	}
}

func TestReplayWithoutRecordedOutputsChecksOnlyFailures(t *testing.T) {
	source := clitest.NewTable(t)
	source.AddEvent(1, "request", "/invocations", "1")
	source.AddEvent(1, "failure", "/invocations", "")
	model := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "1") })
	for flags, wantStatus := range map[string]int{"": 2, "--max-failed 0%": 0} {
		if _, got := replayJSON(t, "--from %s --to %s %s", source.URL, model, flags); got.Status() != wantStatus {
			t.Errorf("%q: want status %d, got %s", flags, wantStatus, got)
		}
	}
}

func TestReplayDoesNotPassIfMostRequestsAreRedacted(t *testing.T) {
	for _, test := range []struct {
		redacted        int
		response, flags string
		wantStatus      int
	}{
		{2, "1", "", 0},
		{3, "1", "", 2},
		{3, "1", "--max-failed 0%", 2},
		{3, "2", "", 1},
		{3, "1", "request_redacted=false request_omitted!=(any)", 0},
	} {
		source := clitest.NewTable(t)
		for n := range 2 + test.redacted {
			event := cloudevents.New()
			event.SetID(fmt.Sprint(n))
			event.SetSource("my-model")
			event.SetSubject("/invocations")
			event.SetType("io.kubeflow.serving.inference.request")
			event.SetExtension("correlationid", fmt.Sprint("exchange-", n))
			if n >= 2 {
				event.SetExtension("sidenoteredacted", "data")
			}
			if err := errors.Join(event.SetData("application/json", n), source.Handler.Ingest(t.Context(), &event)); err != nil {
				t.Fatal(err)
			}
			source.AddEvent(n, "response", "/invocations", "1")
		}
		model := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, test.response) })
		report, got := replayJSON(t, "--from %s --to %s %s", source.URL, model, test.flags)
		if got.Status() != test.wantStatus || report.Requests != 2 {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestReplayHasAnAbsoluteTolerance(t *testing.T) {
	source := clitest.NewTable(t)
	source.AddExchange(1, "/invocations", `{"score":0.00030}`)
	model := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"score":0.00031}`) })
	for flags, wantStatus := range map[string]int{"": 0, "--absolute-tolerance 0": 1} {
		if _, got := replayJSON(t, "--from %s --to %s %s", source.URL, model, flags); got.Status() != wantStatus {
			t.Errorf("%q: want status %d, got %s", flags, wantStatus, got)
		}
	}
}

func TestReplaySelectsRequests(t *testing.T) {
	source := clitest.NewTable(t)
	source.AddExchange(4, "/v1/completions", "1")
	source.AddExchange(1, "/it's;$(x)", "1")
	source.AddExchange(2, "@127.0.0.1:9/v1", "1")
	source.AddExchange(3, "/predict", "1")
	source.AddEvent(5, "request", "/v1/embeddings", "1")

	const hostileFlag = `--path '/it'\''s;$(x)'`
	for _, test := range []struct{ flags, wantPaths, wantOutput string }{
		{"", "/v1/completions ", "2 × not a known inference path\n           1 × invalid path\n"},
		{"", "/v1/completions ", "side effects: " + hostileFlag + " --path /predict\n"},
		{"--path /predict", "/predict /v1/completions ", "side effects: " + hostileFlag + "\n"},
		{"--path /predict --limit 1", "/predict ", "1 × invalid path"},
		{"--where path=/predict", "", "side effects: --path /predict"},
		{"--path predict", "", `invalid --path "predict"`},
	} {
		var paths atomic.Value
		paths.Store("")
		model := clitest.ServeHTTP(t, func(w http.ResponseWriter, r *http.Request) {
			paths.Store(fmt.Sprint(paths.Load(), r.URL.Path, " "))
			fmt.Fprint(w, "1")
		})
		got := cli.Run(t, fmt.Sprintf("replay --max-changed 1 --from %s --to %s %s", source.URL, model, test.flags))
		output := fmt.Sprint(got.Stdout, got.Err)
		if (got.Err != nil) != (test.wantPaths == "") || paths.Load() != test.wantPaths {
			t.Errorf("%q: the model got %q, want %q\n%s", test.flags, paths.Load(), test.wantPaths, got)
		}
		if !strings.Contains(output, test.wantOutput) {
			t.Errorf("%q: got %q, want it to contain %q", test.flags, output, test.wantOutput)
		}
	}
}

func TestReplayResendsAStoredHistory(t *testing.T) {
	source := clitest.NewTable(t)
	for n, request := range []string{`{"input":"a"}`, `{"input":[{"id":"msg_0"}]}`, `{"input":[{"id":"msg_9"}]}`} {
		source.AddEvent(n, "request", "/v1/responses", request)
		source.AddEvent(n, "response", "/v1/responses",
			fmt.Sprintf(`{"id":"resp_%d","output":[{"id":"msg_%[1]d","role":"assistant","content":"b"}]}`, n))
	}
	var last atomic.Value
	model := clitest.ServeHTTP(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		last.Store(string(body))
	})

	// The period leaves out the first exchange.
	report, got := replayJSON(t, "--from %s --to %s --since 99m30s", source.URL, model)
	const want = `{"input":[{"role":"assistant","content":"b"}]}`
	if report.Requests != 1 || last.Load() != want || !strings.Contains(got.Stdout, "depends on server state") {
		t.Errorf("the model got %v, want %s\n%s", last.Load(), want, got)
	}
}

func TestReplaySkipsTheRecordedModel(t *testing.T) {
	const sameModelReason = "recorded from the same model (add --to-same-model to replay them)"
	source := newReplayTable(t)
	model := serveCases(t, recordedResponse)
	if err := source.RegisterModel(table.Model{Source: "my-model", ServerURLs: []string{model}}); err != nil {
		t.Fatal(err)
	}

	for _, from := range []string{source.URL, source.Dir} {
		for _, to := range []string{model, "http://my-model.invalid"} {
			got := cli.Run(t, fmt.Sprintf("replay --from %s --to %s", from, to))
			if got.Status() != 2 || !strings.Contains(got.Stderr, "(skipped: 7 × "+sameModelReason) ||
				strings.Contains(got.Stderr, "filters") {
				t.Errorf("from %s to %s: want all requests skipped, got %s", from, to, got)
			}
		}
		report, got := replayJSON(t, "--from %s --to %s --to-same-model", from, model)
		if got.Err != nil || report.Outcomes[replay.OutcomeSame] != len(replayCases) {
			t.Errorf("from %s with --to-same-model: want all requests replayed, got %s", from, got)
		}
		// Only two requests name a model, and one of them is this one.
		report, got = replayJSON(t, "--from %s --to %s --as-model items --max-changed 1", from, model)
		if got.Err != nil || report.Requests != 1 || report.Skipped[sameModelReason] != len(replayCases)-1 {
			t.Errorf("from %s with --as-model: want one request replayed, got %s", from, got)
		}
	}
}

func TestReplayExplainsARefusal(t *testing.T) {
	source := newReplayTable(t)
	model := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	for flags, want := range map[string]string{
		"":              "503 Service Unavailable. Not retrying: waiting for 1h0m0s would exceed the limit of 1m0s",
		"--max-wait 2h": "would exceed the timeout",
		"--max-wait 0":  "retries are disabled",
	} {
		_, got := replayJSON(t, "--from %s --to %s --limit 1 %s", source.URL, model, flags)
		if got.Status() != 1 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%q: want status 1 and %q, got %s", flags, want, got)
		}
	}
}

func TestReplayOfNothingFails(t *testing.T) {
	source := newReplayTable(t)
	for filter, want := range map[string]string{
		"--where service=other": "Searched for service=other.",
		"--where servce=other":  `unknown column or attribute "servce"`,
	} {
		got := cli.Run(t, fmt.Sprintf("replay --from %s --to http://127.0.0.1:1 %s", source.URL, filter))
		if got.Status() != 2 || !strings.Contains(got.Stderr, want) || got.Stdout != "" {
			t.Errorf("%s: want only the error %q, got %s", filter, want, got)
		}
	}
	if _, page := clitest.Get(t, source.URL+"/replays"); !strings.Contains(string(page), "No recent replays") {
		t.Errorf("got a page with a replay: %s", page)
	}
}

func TestReplayRejectsInvalidFlags(t *testing.T) {
	for _, flag := range []string{
		"--to=", "--to=new-model", "--to=http://user:secret@new-model", "--baseline=old-model",
		"--concurrency=0", "--concurrency=-1", "--concurrency=all", "--absolute-tolerance=-1", "--absolute-tolerance=NaN",
		"--timeout=0s", "--limit=-1", "--output=yaml",
		"--rate=0", "--rate=fast", "--rate=NaN", "--tolerance=2", "--max-changed=NaN", "--max-failed=-1%",
		"--max-wait=-1s", "--header=secret", "--header=:secret", "--baseline-header=secret",
	} {
		name, _, _ := strings.Cut(flag, "=")
		got := cli.Run(t, "replay --from http://127.0.0.1:1 --to http://new-model "+flag)
		if got.Status() != 2 || !strings.Contains(got.Stderr, name) || strings.Contains(got.Stderr, "secret") {
			t.Errorf("%s: want an error that names the flag and no secret, got %s", flag, got)
		}
	}
}

// readSavedResults returns the results and the report in the directory of --save, which must have no other file.
func readSavedResults(t *testing.T, dir string) ([]*table.Exchange, string) {
	t.Helper()
	if tree := clitest.ReadTree(t, dir); len(tree) != 1 {
		t.Fatalf("got the files %v, want only results.parquet", slices.Collect(maps.Keys(tree)))
	}
	// A bucket reads only the directory of the requests.
	tableDir := t.TempDir()
	if err := os.CopyFS(filepath.Join(tableDir, objstore.RequestsName), os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	bucket := objstore.NewDirectory(tableDir, fsync.None{})
	file, err := block.Open(t.Context(), bucket, objstoretest.MustFind(t, bucket, "results.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	results, err := file.Read(t.Context(), rowset.AllRows(file), table.AllColumns)
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(filepath.Join(dir, "results.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	footer, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	report, _ := footer.Lookup(block.ReportProperty)
	return results, report
}

func TestReplaySavesResults(t *testing.T) {
	source := newReplayTable(t)
	source.MustFlush()
	tableFiles := clitest.ReadTree(t, source.Dir)
	saveDir := filepath.Join(t.TempDir(), "new", "replay")

	// The second replay replaces the results of the first, and the third, of nothing, keeps them.
	for _, flags := range []string{
		"--limit 1 --to " + serveCases(t, recordedResponse),
		"--max-changed 1 --to " + serveCases(t, differentResponse),
		"--where service=other --to http://127.0.0.1:1",
	} {
		got := cli.Run(t, fmt.Sprintf("replay --from %s --save %s %s", source.Dir, saveDir, flags))
		if (got.Err != nil) != strings.Contains(flags, "--where") || strings.Contains(got.Stdout, "See all results") {
			t.Fatalf("%s: %s", flags, got)
		}
	}

	results, report := readSavedResults(t, saveDir)
	isSummary := strings.Contains(report, `"changed":7`) && !strings.Contains(report, "London")
	if len(results) != len(replayCases) || !isSummary {
		t.Fatalf("got %d results and the report %s", len(results), report)
	}
	for n, x := range results {
		isPaired := x.CorrelationID == fmt.Sprint("exchange-", n)
		if !isPaired || x.Response != replayCases[n].different || x.Outcome != replay.OutcomeChanged {
			t.Errorf("result %d is %+v", n, x)
		}
	}
	if !maps.Equal(tableFiles, clitest.ReadTree(t, source.Dir)) {
		t.Error("the replay modified the table's directory")
	}
}

func TestReplayChecksSaveBeforeItSends(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	model := clitest.ServeHTTP(t, func(http.ResponseWriter, *http.Request) { t.Error("a request was sent") })
	got := cli.Run(t, fmt.Sprintf("replay --from %s --to %s --save %s", newReplayTable(t).URL, model, file))
	if got.Status() != 2 || !strings.Contains(got.Stderr, "cannot use --save") {
		t.Errorf("want an error about --save, got %s", got)
	}
}

func TestReplayNamesUnreadableFilesAfterItsWork(t *testing.T) {
	source := newReplayTable(t)
	const corruptFile = "requests/month=2020-01/corrupt.parquet"
	if err := os.MkdirAll(filepath.Join(source.Dir, filepath.Dir(corruptFile)), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(source.Dir, corruptFile), []byte("PAR1"), 0o600); err != nil {
		t.Fatal(err)
	}

	report, got := replayJSON(t, "--from %s --to %s", source.URL, serveCases(t, recordedResponse))
	namesFile := strings.Contains(got.Stderr, corruptFile) && strings.Contains(report.Interrupted, corruptFile)
	if got.Status() != 1 || !namesFile {
		t.Errorf("want an error and a report that name the file, got %s", got)
	}
	if _, results := downloadReplay(t, report.WebURL); len(results) != len(replayCases) {
		t.Errorf("got %d results, want %d", len(results), len(replayCases))
	}
}

func TestInterruptedReplayKeepsItsResults(t *testing.T) {
	source := newReplayTable(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()

	// The model responds only to the first request, and the command is interrupted once that result is being uploaded.
	model := clitest.ServeHTTP(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path != replayCases[0].path {
			<-r.Context().Done()
		}
	})
	sourceURL, err := url.Parse(source.URL)
	if err != nil {
		t.Fatal(err)
	}
	replays := hookedSaver{ReplaySaver: api.NewClient(sourceURL), onResult: func() error {
		interrupt()
		return nil
	}}
	from := clitest.ServeHTTP(t, api.NewServer(source, replays, zap.NewNop()).ServeHTTP)

	var stdout strings.Builder
	saveDir := t.TempDir()
	command := replaycmd.NewCommand(tableclient.Backends{})
	command.SilenceUsage, command.SilenceErrors = true, true
	command.SetOut(&stdout)
	command.SetArgs([]string{"-o", "json", "--from", from, "--to", model, "--save", saveDir})
	if err := command.ExecuteContext(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v, want context.Canceled", err)
	}

	var report replay.Report
	if err := json.Unmarshal([]byte(stdout.String()), &report); err != nil {
		t.Fatal(err)
	}
	stored, uploaded := downloadReplay(t, strings.Replace(report.WebURL, from, source.URL, 1))
	saved, _ := readSavedResults(t, saveDir)
	if report.Requests != 1 || len(uploaded) != 1 || len(saved) != 1 || !strings.Contains(stored, `"interrupted"`) {
		t.Errorf("got %d requests, %d uploaded, %d saved, and the report %s",
			report.Requests, len(uploaded), len(saved), stored)
	}
}

// hookedSaver calls onResult for each result that is being saved. Its error fails the upload.
type hookedSaver struct {
	api.ReplaySaver
	onResult func() error
}

func (s hookedSaver) SaveReplay(
	ctx context.Context, results iter.Seq2[*table.Exchange, error], report func() []byte,
) (string, error) {
	hooked := func(yield func(*table.Exchange, error) bool) {
		for x, err := range results {
			if !yield(x, errors.Join(err, s.onResult())) {
				return
			}
		}
	}
	return s.ReplaySaver.SaveReplay(ctx, hooked, report)
}

func TestFailedUploadDoesNotStopAReplay(t *testing.T) {
	source := newReplayTable(t)
	replays := hookedSaver{ReplaySaver: stalledSaver{}, onResult: func() error { return table.ErrUnavailable }}
	from := clitest.ServeHTTP(t, api.NewServer(source, replays, zap.NewNop()).ServeHTTP)

	report, got := replayJSON(t, "--from %s --to %s", from, serveCases(t, recordedResponse))
	isComplete := got.Err == nil && report.Requests == len(replayCases)
	if !isComplete || report.WebURL != "" || !strings.Contains(got.Stderr, "Failed to publish the results") {
		t.Errorf("want a complete report without a link, and a warning, got %s", got)
	}
}

// stalledSaver accepts a number of results, and then hangs.
type stalledSaver struct {
	accepts int
}

func (s stalledSaver) SaveReplay(
	ctx context.Context, results iter.Seq2[*table.Exchange, error], _ func() []byte,
) (string, error) {
	for _, err := range results {
		if err != nil {
			return "", err
		}
		if s.accepts--; s.accepts == 0 {
			break
		}
	}
	<-ctx.Done()
	return "", ctx.Err()
}

func TestEraseDropsTheReplaysOfAllServers(t *testing.T) {
	catalog := objstore.NewDirectory(t.TempDir(), fsync.None{})
	newShard := func(shard int) *clitest.Table {
		return clitest.NewTableWith(t, func(options *db.Options) {
			options.Bucket, options.Servers, options.Shard = clitest.SharedBucket{Storage: catalog}, 2, shard
		})
	}
	first, second := newShard(0), newShard(1)
	first.AddChat(1, "What arrived?", "A secret.")
	first.AddChat(2, "What arrived?", "Nothing.")
	first.MustFlush()
	model := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	report, _ := replayJSON(t, "--from %s --to %s", second.URL, model)
	if _, results := downloadReplay(t, report.WebURL); len(results) != 2 {
		t.Fatalf("got %d results before the erasure, want 2", len(results))
	}

	clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 secret --from "+first.URL+" --from "+second.URL),
		0, "Erased 1 ")
	if status, _ := clitest.Get(t, report.WebURL); status != http.StatusNotFound {
		t.Errorf("got status %d for the replay, want 404", status)
	}
}
