/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tablecmd"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

const (
	quickstartDir   = "../../../samples/quickstart"
	eventTypePrefix = "io.kubeflow.serving.inference."

	// Patterns for the output of dev.Run.
	agentURLPattern = `instead: (\S+)`
	downURLPattern  = `requests to (\S+) fail`
	uiURLPattern    = `Web UI: (\S+)`
	exchangePattern = ` in [\d.]+ m?s`
)

// startDev calls dev.Run in the background and returns its combined output. stop shuts it down, and fails the test if
// it returns an error. stop is also called when the test ends.
func startDev(t *testing.T, options dev.Options) (output *agenttest.SyncBuffer, stop func()) {
	t.Helper()
	output = new(agenttest.SyncBuffer)
	options.Stdout = output
	options.Stderr = output

	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error)
	go func() { result <- dev.Run(ctx, options) }()

	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-result; err != nil {
			t.Errorf("got error %v from Run, want none", err)
		}
		if t.Failed() {
			t.Logf("output:\n%s", output.Tail(4<<10))
		}
	})
	t.Cleanup(stop)
	return output, stop
}

// waitForMatch waits until the output matches a regular expression, and returns the last submatch.
func waitForMatch(t *testing.T, output *agenttest.SyncBuffer, pattern string) string {
	t.Helper()
	expression := regexp.MustCompile(pattern)
	var match []string
	agenttest.Eventually(t, "the output matches "+pattern, func() bool {
		match = expression.FindStringSubmatch(output.String())
		return match != nil
	})
	return match[len(match)-1]
}

// postJSON posts a body and discards the response.
func postJSON(t *testing.T, url, body string) {
	t.Helper()
	response, err := http.Post(url, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
}

// writeManifest writes YAML to a temporary file and returns its path.
func writeManifest(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "manifest.yaml")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// openSavedTable opens the Parquet files that a finished run has left in Options.SaveDir, without the head.
func openSavedTable(t *testing.T, dir string) *db.Reader {
	t.Helper()
	savedTable, err := db.OpenReadOnly("", objstore.NewDirectory(dir, fsync.None{}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { savedTable.Close() })
	return savedTable
}

func TestOnceWithoutFilesPrintsTheEvents(t *testing.T) {
	var output agenttest.SyncBuffer
	if err := dev.Run(t.Context(), dev.Options{Once: true, Stdout: &output, Stderr: &output}); err != nil {
		t.Fatal(err)
	}
	_, events, _ := strings.Cut(output.String(), "The Broker received 2 events:")
	if !strings.Contains(events, "inference.request") || !strings.Contains(events, `"predictions"`) {
		t.Errorf("got %q, want the request and the response as events", &output)
	}
}

// TestOnceWithQuickstartSample covers "make quickstart".
func TestOnceWithQuickstartSample(t *testing.T) {
	var stdout, stderr agenttest.SyncBuffer
	options := dev.Options{Files: []string{quickstartDir}, Once: true, JSON: true, Stdout: &stdout, Stderr: &stderr}
	if err := dev.Run(t.Context(), options); err != nil {
		t.Fatal(err)
	}

	t.Run("events", func(t *testing.T) {
		type attributes struct{ Team, Owner, Version, Source string }
		want := attributes{Team: "ai-platform", Owner: "ml-ops", Version: "", Source: "my-model-predictor-default"}

		var kinds []string
		for decoder := json.NewDecoder(strings.NewReader(stdout.String())); decoder.More(); {
			var event struct {
				Type string
				attributes
			}
			if err := decoder.Decode(&event); err != nil {
				t.Fatal(err)
			}
			kind := strings.TrimPrefix(event.Type, eventTypePrefix)
			if kind == "report" {
				continue // Reports carry no user-defined metadata.
			}
			if event.attributes != want {
				t.Errorf("%s event: got %+v, want %+v", kind, event.attributes, want)
			}
			kinds = append(kinds, kind)
		}

		slices.Sort(kinds)
		if wantKinds := []string{"request", "response"}; !slices.Equal(kinds, wantKinds) {
			t.Errorf("got events %v, want %v", kinds, wantKinds)
		}
	})

	t.Run("deliveries", func(t *testing.T) {
		_, deliveries, _ := strings.Cut(stderr.String(), "Trigger ai-platform received 2 events:")
		decoder := json.NewDecoder(strings.NewReader(deliveries))
		for _, kind := range []string{"request", "response"} {
			var event struct{ Data, Team, Type any }
			if err := decoder.Decode(&event); err != nil {
				t.Fatalf("got error %v, want a %s event in:\n%s", err, kind, stderr.String())
			}
			if event.Data == nil || event.Team != "ai-platform" || event.Type != eventTypePrefix+kind {
				t.Errorf("got %+v, want a %s event with data and team ai-platform", event, kind)
			}
		}
		if want := "Trigger fraud-detection received no events"; !strings.Contains(deliveries, want) {
			t.Errorf("got output %q, want it to contain %q", deliveries, want)
		}
	})
}

func TestHTTPSubscriberReceivesEventsAndReplies(t *testing.T) {
	headers := make(chan http.Header, 10)
	subscriber := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		headers <- r.Header
		if r.Header.Get("Ce-Type") != "reply" {
			w.Header().Set("Ce-Specversion", "1.0")
			w.Header().Set("Ce-Id", "1")
			w.Header().Set("Ce-Type", "reply")
			w.Header().Set("Ce-Source", "subscriber")
		}
	}))
	t.Cleanup(subscriber.Close)
	manifestPath := writeManifest(t, fmt.Sprintf(`
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m, annotations: {team: risk}}
spec: {predictor: {logger: {metadataAnnotations: [team]}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: responses}
spec: {broker: default, filters: [{suffix: {type: .response}}, {exact: {team: risk}}], subscriber: {uri: %[1]q}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: replies}
spec: {broker: default, filters: [{exact: {type: reply}}], subscriber: {uri: %[1]q}}
`, subscriber.URL))

	output, _ := startDev(t, dev.Options{Files: []string{manifestPath}})
	postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/m:predict", `{"instances": [[1, 1]]}`)

	for _, wantType := range []string{eventTypePrefix + "response", "reply"} {
		header := <-headers
		if header.Get("Ce-Type") != wantType || header.Get("Ce-Knativearrivaltime") == "" {
			t.Errorf("got headers %v, want an event of type %s with an arrival time", header, wantType)
		}
	}
}

func TestSameModelNameInTwoNamespaces(t *testing.T) {
	const manifestFormat = `---
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m, namespace: %[1]s, annotations: {team: %[1]s}}
spec: {predictor: {logger: {metadataAnnotations: [team]}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: for-%[1]s, namespace: %[1]s}
spec: {broker: default, subscriber: {ref: {apiVersion: v1, kind: Service, name: s}}}
`
	manifestPath := writeManifest(t, fmt.Sprintf(manifestFormat, "blue")+fmt.Sprintf(manifestFormat, "red"))
	output, _ := startDev(t, dev.Options{Files: []string{manifestPath}})

	firstURL := waitForMatch(t, output, agentURLPattern)
	secondURL := waitForMatch(t, output, `(?s)instead: .*`+agentURLPattern)
	for _, agentURL := range []string{firstURL, secondURL} {
		postJSON(t, agentURL+"/v1/models/m:predict", `{"instances": [[1, 1]]}`)
	}

	for _, team := range []string{"blue", "red"} {
		waitForMatch(t, output, "metadata  team="+team+"\n  triggers  for-"+team)
	}
}

func TestPseudonymKeyReachesTheSidecar(t *testing.T) {
	manifestPath := writeManifest(t, `
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: pseudonyms}
spec: {effect: Amend, logger: {redact: {pseudonyms: [userid]}}}`)
	keyPath := writeManifest(t, "made-up-key-of-at-least-32-bytes-0123\n")
	output, _ := startDev(t, dev.Options{Files: []string{manifestPath}, PseudonymKeyFile: keyPath, Full: true})

	postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/m:predict", `{"user": "ada", "instances": [[1, 1]]}`)
	waitForMatch(t, output, "psn_21fb27e7_5b02527ece6120455380da52c3901f7b")
}

func TestPrintsChatExchangeWhenModelStartsLate(t *testing.T) {
	model := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"model":"tiny-1",`+
			`"choices":[{"message":{"content":"Paris."},"finish_reason":"stop"}],`+
			`"usage":{"prompt_tokens":5,"completion_tokens":2}}`)
	}))
	defer model.Close()

	// The model server is down at startup.
	model.Listener.Close()
	modelAddress, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	targetURL := "http://" + modelAddress
	output, _ := startDev(t, dev.Options{Targets: []string{targetURL}, Metadata: []string{"team=risk, and=others"}})
	waitForMatch(t, output, "Waiting for the model server at "+regexp.QuoteMeta(targetURL))
	postJSON(t, waitForMatch(t, output, downURLPattern)+"/v1/completions", `{"prompt":"Anyone there?"}`)
	waitForMatch(t, output, "(?s)502 .*input     Anyone there")

	listener, err := net.Listen("tcp", modelAddress)
	if err != nil {
		t.Fatal(err)
	}
	model.Listener = listener
	model.Start()

	postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/chat/completions",
		`{"messages":[{"role":"system","content":"Be short."},{"role":"user","content":"Capital of France?"}]}`)
	for _, want := range []string{
		"200 in",
		"input     Capital of France",
		"output    Paris",
		"model     tiny-1, 5 tokens in, 2 out",
		"metadata  team=risk, and=others",
	} {
		waitForMatch(t, output, want)
	}
}

func TestInvalidOptions(t *testing.T) {
	const password = "hidden"
	tests := map[string]struct {
		options dev.Options
		wantErr string
	}{
		"target with another scheme": {
			options: dev.Options{Targets: []string{"ftp://user:" + password + "@example.com"}},
			wantErr: "--target",
		},
		"two targets": {
			options: dev.Options{Targets: []string{"h:1", "h:2?key=" + password}},
			wantErr: "http://h:2",
		},
		"target for an unknown model": {
			options: dev.Options{Files: []string{quickstartDir}, Targets: []string{"other=u:" + password + "@h:1"}},
			wantErr: "my-model",
		},
		"reserved attribute": {
			options: dev.Options{Metadata: []string{"type=x"}},
			wantErr: "--metadata",
		},
		"missing key": {
			options: dev.Options{PseudonymKeyFile: "missing.key"},
			wantErr: "--pseudonym-key-file",
		},
		"missing file": {
			options: dev.Options{Files: []string{"missing.yaml"}},
			wantErr: "missing.yaml",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			test.options.Stdout = io.Discard
			test.options.Stderr = io.Discard

			err := dev.Run(t.Context(), test.options)
			if err == nil || !strings.Contains(err.Error(), test.wantErr) {
				t.Fatalf("got error %v, want it to contain %q", err, test.wantErr)
			}
			if strings.Contains(err.Error(), password) {
				t.Errorf("got error %v, want it without the password", err)
			}
		})
	}
}

func TestLargePromptIsSavedInFull(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	image := strings.Repeat("QUJD", 3<<20) // 12 MiB
	prompt := `{"messages":[{"role":"user","content":[{"type":"text","text":"What is this?"},` +
		`{"type":"image_url","image_url":{"url":"data:image/jpeg;base64,` + image + `"}}]}]}`
	model := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
	}))
	defer model.Close()

	dir := t.TempDir()
	output, stop := startDev(t, dev.Options{SaveDir: dir, Targets: []string{model.URL}})
	postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/chat/completions", prompt)
	waitForMatch(t, output, exchangePattern)
	stop()

	query := table.Query{Filter: table.Filter{Text: "what is this?"}}
	var exchanges []*table.Exchange
	for exchange, err := range openSavedTable(t, dir).Select(t.Context(), query) {
		if err != nil {
			t.Fatal(err)
		}
		exchanges = append(exchanges, exchange)
	}
	if len(exchanges) != 1 {
		t.Fatalf("got %d requests, want 1", len(exchanges))
	}
	if got := exchanges[0]; got.Request != prompt {
		t.Errorf("got a request of %d bytes (omitted: %q), want %d bytes",
			len(got.Request), got.RequestOmitted, len(prompt))
	}
}

// runTableCommand runs find, replay or erase, and returns its combined output, which includes any error.
func runTableCommand(name string, args ...string) string {
	var output bytes.Buffer
	root := tablecmd.NewRootCommand("", tablecmd.Backends{}, &output, &output)
	root.SetArgs(append([]string{name}, args...))
	_ = root.Execute()
	return output.String()
}

func TestTableCommandsReadRunningAndSavedTable(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"predictions":[7]}`)
	}))
	defer model.Close()
	dir := t.TempDir()
	output, stop := startDev(t, dev.Options{SaveDir: dir, Targets: []string{model.URL}})
	postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/m:predict", `{"instances":["blue"]}`)
	waitForMatch(t, output, exchangePattern)

	// While "sidenote dev" runs, the table is available at the printed URL. The exchange might reach the table after it
	// has been printed.
	uiHost := waitForMatch(t, output, `--from http://(\S+)`)
	agenttest.Eventually(t, "find returns the exchange", func() bool {
		got := runTableCommand("find", "--from", "http://"+uiHost, "blue")
		return strings.Contains(got, "1 of 1 request in "+uiHost)
	})
	stop()

	got := runTableCommand("find", "--from", dir, "blue")
	if want := "1 of 1 request in " + dir; !strings.Contains(got, want) {
		t.Errorf("find: got %q, want it to contain %q", got, want)
	}

	// The saved table knows the model's URL, so replay requires --to-same-model to send the requests to that URL.
	got = runTableCommand("replay", "--from", dir, "--to", model.URL)
	if want := "--to-same-model"; !strings.Contains(got, want) {
		t.Errorf("replay: got %q, want it to contain %q", got, want)
	}
}

func TestFailedFlushIsAnErrorOnlyForASavedTable(t *testing.T) {
	for name, isSaved := range map[string]bool{"temporary": false, "saved": true} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv("TMPDIR", root)
			model := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			defer model.Close()
			output := new(agenttest.SyncBuffer)
			options := dev.Options{Targets: []string{model.URL}, Stdout: output, Stderr: output}
			if isSaved {
				options.SaveDir = filepath.Join(root, "sidenote-saved")
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			result := make(chan error, 1)
			go func() { result <- dev.Run(ctx, options) }()
			postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/m:predict", `{"instances":[1]}`)
			waitForMatch(t, output, exchangePattern)

			// A file in place of the rows' directory fails the flush.
			dirs, _ := filepath.Glob(filepath.Join(root, "sidenote-*"))
			if len(dirs) != 1 {
				t.Fatalf("got the directories %q, want one", dirs)
			}
			rowsDir := filepath.Join(dirs[0], "requests")
			if err := errors.Join(os.RemoveAll(rowsDir), os.WriteFile(rowsDir, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
			cancel()

			if err := <-result; (err != nil) != isSaved {
				t.Errorf("got error %v, want one only for a saved table", err)
			}
			if _, err := os.Stat(dirs[0]); (err == nil) != isSaved {
				t.Errorf("got error %v for the directory, want only a saved one to remain", err)
			}
		})
	}
}

func TestUnsplitConnectionIsVisible(t *testing.T) {
	const warning = "Messages were not logged one by one, because the sidecar does not know their protocol. Let the client"
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			agenttest.EchoTunnel(w, r)
		}
	}))
	defer model.Close()
	dir := t.TempDir()
	output, stop := startDev(t, dev.Options{SaveDir: dir, Targets: []string{model.URL}})

	request, err := http.NewRequest(http.MethodGet, waitForMatch(t, output, agentURLPattern)+"/ws", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(response.Body.(io.Writer), "hello\n")
	response.Body.Close()
	waitForMatch(t, output, "warning +"+warning)
	stop()
	waitForMatch(t, output, `Warning: 1 connection to \S+: `+warning)

	_, found, _ := strings.Cut(runTableCommand("find", "--from", dir), "\n") // The first line names the time zone.
	id, _, _ := strings.Cut(found, " ")
	file := filepath.Join(t.TempDir(), "export")
	for command, want := range map[string]string{
		"find":                                 warning,
		"show " + id:                           warning,
		"export --output " + file + ".parquet": table.UnsplitSummary,
		"export --format chats --output " + file + ".jsonl": table.UnsplitSummary,
	} {
		args := append(clitest.Split(command), "--from", dir)
		if got := runTableCommand(args[0], args[1:]...); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want it to contain %q", command, got, want)
		}
	}

	reopened, err := db.Open(db.Options{Dir: dir, Syncer: fsync.None{}})
	if err != nil {
		t.Fatal(err)
	}
	defer reopened.Close()
	summaries, err := reopened.Completeness(t.Context(), time.Time{})
	if err != nil || len(summaries) == 0 || !summaries[0].Unsplit {
		t.Errorf("got completeness %v and error %v, want an unsplit connection", summaries, err)
	}
}

func TestSavedExchangesSurviveRestart(t *testing.T) {
	startDay := time.Now().UTC().YearDay()
	dir := t.TempDir()
	cookies, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Jar: cookies}

	// Each run logs one exchange. Its web UI must also show the exchange of the previous run.
	instances := []string{"[0, 1]", "[1, 1]"}
	for i, instance := range instances {
		output, stop := startDev(t, dev.Options{SaveDir: dir})
		uiURL := waitForMatch(t, output, uiURLPattern)
		postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/model:predict", `{"instances": [`+instance+`]}`)
		for _, want := range instances[:i+1] {
			agenttest.Eventually(t, "the web UI shows "+want, func() bool {
				return strings.Contains(getBody(t, browser, uiURL), want)
			})
		}
		stop()
	}

	if got := countParquetRows(t, dir); got != len(instances) {
		t.Errorf("got %d rows in the Parquet files, want %d", got, len(instances))
	}
	// Only a table that is open for writing has the sequence numbers.
	reopened, err := db.Open(db.Options{Dir: dir, Syncer: fsync.None{}})
	if err != nil {
		t.Fatal(err)
	}
	defer reopened.Close()
	hasMissing := func(c completeness.Summary) bool { return c.Missing+c.MissingAtStart+c.InFlight > 0 }
	completeness, err := reopened.Completeness(t.Context(), time.Time{})
	if err != nil || len(completeness) == 0 || slices.ContainsFunc(completeness, hasMissing) {
		t.Fatalf("got completeness %v and error %v, want nothing missing", completeness, err)
	}
	// Each UTC day has a summary of its own.
	isOneDay := time.Now().UTC().YearDay() == startDay
	if isOneDay && (len(completeness) != 1 || !strings.HasPrefix(completeness[0].String(), "complete up to ")) {
		t.Errorf("got completeness %v, want one that is complete", completeness)
	}
}

func getBody(t *testing.T, client *http.Client, url string) string {
	t.Helper()
	response, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func countParquetRows(t *testing.T, dir string) int {
	t.Helper()
	type row struct {
		Request string `parquet:"request"`
	}
	paths, err := filepath.Glob(filepath.Join(dir, "requests", "month=*", "*.parquet"))
	if err != nil {
		t.Fatal(err)
	}

	count := 0
	for _, path := range paths {
		rows, err := parquet.ReadFile[row](path)
		if err != nil {
			t.Fatal(err)
		}
		count += len(rows)
	}
	return count
}

// A value outside ASCII makes the agent send data_base64 and encodedattributes.
func TestOutputWithValuesOutsideASCII(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "not JSON")
	}))
	t.Cleanup(model.Close)

	tests := map[string]struct {
		json bool
		want []string
	}{
		"summary": {want: []string{`input     {"a":1.10}`, "output    not JSON", "metadata  team=東京\n"}},
		"JSON":    {json: true, want: []string{`"data":{"a":1.10}`, `"data_base64":"bm90IEpTT04="`, `"team":"東京"`}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			options := dev.Options{Targets: []string{model.URL}, Metadata: []string{"team=東京"}, JSON: test.json}
			output, stop := startDev(t, options)
			postJSON(t, waitForMatch(t, output, agentURLPattern)+"/predict", `{"a": 1.10}`)
			stop()

			for _, want := range test.want {
				if !strings.Contains(output.String(), want) {
					t.Errorf("got output without %q", want)
				}
			}
		})
	}
}

func TestJSONOutputHasALineForEveryBody(t *testing.T) {
	const maxJSONDepth = 10000
	tests := map[string]struct {
		contentType, body string
		wantBase64        bool
	}{
		"NaN":        {"application/json", `{"inputs":[NaN,-Infinity]}`, true},
		"truncated":  {"application/json", `{"inputs":`, true},
		"two values": {"application/json", `1,"team":"other"`, true},
		"deep":       {"application/json", strings.Repeat("[", maxJSONDepth) + strings.Repeat("]", maxJSONDepth), true},
		"JSON lines": {"application/x-ndjson", "{\"a\":NaN}\n{}\n", false},
	}
	model := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
	}))
	t.Cleanup(model.Close)

	output, stop := startDev(t, dev.Options{Targets: []string{model.URL}, JSON: true})
	agentURL := waitForMatch(t, output, agentURLPattern)
	for name, test := range tests {
		response, err := http.Post(agentURL+"/"+strings.Fields(name)[0], test.contentType, strings.NewReader(test.body))
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
	}
	stop()

	type event struct {
		Type, Subject, Data string
		DataBase64          []byte `json:"data_base64"`
	}
	requests := make(map[string]event)
	for line := range strings.Lines(output.String()) {
		var printed event
		if json.Unmarshal([]byte(line), &printed) == nil && printed.Type == eventTypePrefix+"request" {
			requests[printed.Subject] = printed
		}
	}
	for name, test := range tests {
		printed := requests["/"+strings.Fields(name)[0]]
		got := printed.Data
		if test.wantBase64 {
			got = string(printed.DataBase64)
		}
		if got != test.body {
			t.Errorf("%s: got the body %.40q, want %.40q", name, got, test.body)
		}
	}
}

// A Broker requires an empty response or an event, but the agent looks only at the status.
func TestDirectSinkIsCheckedByItsStatus(t *testing.T) {
	tests := map[string]struct {
		status  int
		header  http.Header
		wantErr bool
	}{
		"JSON": {status: http.StatusOK, header: http.Header{"Content-Type": {"application/json"}}},
		"an event": {status: http.StatusOK, header: http.Header{
			"Ce-Specversion": {"1.0"}, "Ce-Id": {"1"}, "Ce-Type": {"reply"}, "Ce-Source": {"sink"},
		}},
		"a redirect": {status: http.StatusFound, header: http.Header{"Location": {"/login"}}, wantErr: true},
		"a 307":      {status: http.StatusTemporaryRedirect, header: http.Header{"Location": {"/final"}}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			sink := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/final" {
					return
				}
				if r.URL.Path != "/" || r.Header.Get("Ce-Type") == "reply" {
					t.Errorf("got a request for %s of type %q", r.URL, r.Header.Get("Ce-Type"))
					return
				}
				maps.Copy(w.Header(), test.header)
				w.WriteHeader(test.status)
				_, _ = io.WriteString(w, `{"stored":true}`)
			}))
			defer sink.Close()
			manifestPath := writeManifest(t, fmt.Sprintf(`
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m}
spec: {predictor: {logger: {url: %q}, containers: [{image: x}]}}
`, sink.URL))

			var output agenttest.SyncBuffer
			options := dev.Options{Files: []string{manifestPath}, Once: true, Stdout: &output, Stderr: &output}
			err := dev.Run(t.Context(), options)
			hasWarned := strings.Contains(output.String(), "Failed")
			if (err != nil) != test.wantErr || hasWarned != test.wantErr {
				t.Errorf("got error %v and the output:\n%s", err, output.String())
			}
		})
	}
}
