//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"golang.org/x/net/html"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	gatewayGuide = "../../../docs/table/conversations.md"
	// gatewayKey is the header for the master_key of the guide.
	gatewayKey = "Authorization: Bearer sk-example"

	transformerManifest = `
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: words}
spec:
  transformer:
    logger:
      metadata: [{attribute: userid, header: X-User}]
    containers: [{image: registry.example.com/transformer}]
  predictor:
    logger: {}
    containers: [{image: registry.example.com/predictor}]
`
)

// chain is two logged servers, of which the outer one calls the inner one.
type chain struct {
	// devSession has the URLs of the outer server.
	*devSession
	dev      *process
	tableDir string
	// isOuter tells the rows of the two servers apart.
	isOuter func(table.Exchange) bool
	// ask sends a request of a user.
	ask func(requestID, user, text string)
	// forwardsUser is true if the inner server also learns who the user is.
	forwardsUser bool
	// replayFlags are what a replay to the outer server needs.
	replayFlags []string
}

func TestHopsThroughLiteLLM(t *testing.T) {
	startLiteLLM(t).checkRequestFromStartToErasure(t)
}

func TestHopsThroughKServeTransformer(t *testing.T) {
	python := requireInstalled(t, "kserve/bin/python")
	predictorURL := startPythonServer(t, python, "kserve_chain.py", "--http_port", "0")
	port := freePort(t)
	c, innerURL := startChain(t, transformerManifest, "words-transformer", port, "words", predictorURL)
	startPythonServer(t, python, "kserve_chain.py", "--http_port", port,
		"--predictor_host", strings.TrimPrefix(innerURL, "http://"))
	c.waitForOuter(t, "words-transformer")

	c.isOuter = func(x table.Exchange) bool { return x.Component == "transformer" }
	c.ask = func(requestID, user, text string) {
		c.post(t, "/v1/models/words:predict", object{"instances": []string{text}},
			"X-Request-Id: "+requestID, "X-User: "+user)
	}
	c.checkRequestFromStartToErasure(t)
}

// TestBillingBehindLiteLLM holds what the guide says about callers, the cache and IDs.
func TestBillingBehindLiteLLM(t *testing.T) {
	c := startLiteLLM(t)
	request := with(gatewayChat("Hello"), object{"cache": object{"use-cache": true}})
	for _, rows := range []int{2, 3} { // The second request does not reach the model.
		c.post(t, chatPath, request, gatewayKey, "X-User: 1", "X-Tenant: acme")
		c.waitForMatches(t, rows, "Hello")
	}
	for _, test := range []struct{ where, by, want string }{
		{"service=llama", "tenant", "acme: 100"},
		{"service=gateway", "user_id", "1: 200"},
	} {
		report := c.usage(t, "--where", test.where, "--by", test.by)
		var got []string
		for _, row := range report.Rows {
			got = append(got, fmt.Sprint(row.Group[test.by], ": ", row.InputTokens))
		}
		if strings.Join(got, ", ") != test.want || len(report.hopFilter()) > 0 {
			t.Errorf("%s: got %q with the warnings %q, want %q", test.where, got, report.Warnings, test.want)
		}
	}

	// LiteLLM keeps the response ID of a chat. The Responses API needs a request ID.
	c.post(t, chatPath, gatewayChat("quokka"), gatewayKey)
	c.post(t, "/v1/responses", object{"model": "chat", "input": "wombat"}, gatewayKey)
	c.post(t, "/v1/responses", object{"model": "chat", "input": "numbat"}, gatewayKey, "X-Client-Request-Id: r-1")
	for word, wantLink := range map[string]bool{"quokka": true, "wombat": false, "numbat": true} {
		rows := c.waitForMatches(t, 2, word)
		if got := c.linksTo(t, rows[0], rows[1]); got != wantLink {
			t.Errorf("%s: the hops are linked: %t, want %t", word, got, wantLink)
		}
	}
}

// checkRequestFromStartToErasure finds, follows, scores, bills, replays and erases one request.
func (c *chain) checkRequestFromStartToErasure(t *testing.T) {
	const erasedWord, keptWord = "zebrafinch", "marmoset"
	c.ask("question-17", "42", "Where is my "+erasedWord)
	hops := c.waitForMatches(t, 2, erasedWord)
	outer, inner := hops[0], hops[1]
	if !c.isOuter(outer) || c.isOuter(inner) || outer.UserID != "42" {
		t.Fatalf("got the rows %+v, want the outer one first, with its user", hops)
	}
	if namesUser := inner.UserID == "42"; namesUser != c.forwardsUser {
		t.Fatalf("the inner row names the user: %t, want %t", namesUser, c.forwardsUser)
	}
	c.waitForHops(t, "question-17", 2)

	if !c.linksTo(t, outer, inner) || !c.linksTo(t, inner, outer) {
		t.Error("the pages of the hops do not link to each other")
	}

	c.run(t, "score", "question-17", "helpful=false")
	if scored := c.waitForMatches(t, 1, "--where", "score.helpful<0.5"); !c.isOuter(scored[0]) {
		t.Errorf("the score is attached to %+v, want the outer hop", scored[0])
	}

	mixed := c.usage(t)
	filter := mixed.hopFilter()
	if len(filter) == 0 {
		t.Fatalf("usage: got the warnings %q, want one with a filter", mixed.Warnings)
	}
	if bill := c.usage(t, filter...); bill.Total.Requests != 1 || len(bill.hopFilter()) > 0 {
		t.Errorf("usage %q: got %+v, want one request and no further filter", filter, bill)
	}

	// The replay passes both loggers, and so makes two more copies of the text.
	outerHop := []string{"--where", strings.Replace(filter[1], "!=", "=", 1)}
	flags := slices.Concat(outerHop, c.replayFlags, []string{"--to", c.agentURL, "--to-same-model"})
	if outcomes := runReplay(t, c.devSession, flags...).Outcomes; outcomes[replay.OutcomeSame] != 1 {
		t.Errorf("replay: got %v, want one unchanged output", outcomes)
	}
	if copies := c.waitForMatches(t, 4, erasedWord); copies[2].DerivedFrom != outer.CorrelationID {
		t.Errorf("the replay is derived from %q, want %q", copies[2].DerivedFrom, outer.CorrelationID)
	}
	c.ask("question-18", "43", "Where is my "+keptWord)
	c.waitForHops(t, "question-18", 2)

	c.dev.stop() // This flushes the rows.
	if len(filesWithText(t, c.tableDir, erasedWord)) == 0 {
		t.Fatal("no file has the text before the erasure")
	}
	c.dev = startProcess(t, c.sidenoteBinary, "dev", "--save", c.tableDir)
	c.uiURL = c.dev.waitForOutput(t, `Web UI: (\S+)`)
	t.Logf("%s", c.run(t, "erase", "--where", "user_id=42", "--yes", "--allow-anonymous=all"))
	if files := filesWithText(t, c.tableDir, erasedWord); len(files) > 0 {
		t.Errorf("%q still have the text", files)
	}
	c.waitForMatches(t, 2, keptWord)
}

// startLiteLLM runs LiteLLM before a scripted model, with the three files of the guide.
func startLiteLLM(t *testing.T) *chain {
	t.Helper()
	litellm := requireInstalled(t, "litellm/bin/litellm")
	guide, err := os.ReadFile(gatewayGuide)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(guide), "\n## Gateways\n")
	files := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(files) != 3 {
		t.Fatalf("got %d files from the guide, want 3", len(files))
	}

	model := agenttest.Serve(t, &scriptedModel{steps: []step{{text: "In Lisbon."}}})
	port := freePort(t)
	c, innerURL := startChain(t, files[1][1]+"---\n"+files[2][1], "gateway", port, "llama", model.URL)
	config := strings.Replace(files[0][1], "http://localhost:9082", innerURL, 1) +
		"litellm_settings: {cache: true, cache_params: {type: local, mode: default_off}}\n"
	t.Setenv("LITELLM_LOCAL_MODEL_COST_MAP", "True") // Otherwise it downloads its prices.
	startProcess(t, litellm, "--config", writeTempFile(t, "litellm.yaml", config),
		"--host", "127.0.0.1", "--port", port, "--telemetry", "False")
	c.waitForOuter(t, "gateway")

	c.isOuter = func(x table.Exchange) bool { return x.Service == "gateway" }
	c.ask = func(requestID, user, text string) {
		c.post(t, chatPath, gatewayChat(text), gatewayKey, "X-Request-Id: "+requestID, "X-User: "+user)
	}
	c.forwardsUser = true
	c.replayFlags = []string{"--header", gatewayKey}
	return c
}

func gatewayChat(text string) object {
	return object{"model": "chat", "messages": []object{{"role": "user", "content": text}}}
}

// startChain runs "sidenote dev", and returns the URL that the outer server must call. The caller then starts that
// server at outerPort, and calls waitForOuter.
func startChain(t *testing.T, manifests, outerName, outerPort, innerName, innerTarget string) (*chain, string) {
	t.Helper()
	c := &chain{devSession: &devSession{sidenoteBinary: buildBinary(t, "sidenote")}, tableDir: t.TempDir()}
	c.dev = startProcess(t, c.sidenoteBinary, "dev", "--save", c.tableDir,
		"-f", writeTempFile(t, "models.yaml", manifests),
		"--target", outerName+"=http://127.0.0.1:"+outerPort, "--target", innerName+"="+innerTarget)
	c.uiURL = c.dev.waitForOutput(t, `Web UI: (\S+)`)
	return c, c.dev.waitForOutput(t, `\n`+innerName+`: \S+\s+Send .* instead: (\S+)`)
}

func (c *chain) waitForOuter(t *testing.T, name string) {
	t.Helper()
	c.agentURL = c.dev.waitForOutput(t, `\n`+name+`: \S+\s+Send .* instead: (\S+)`)
}

func writeTempFile(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// post sends a request to the outer server, which must succeed. Each header is "NAME: VALUE".
func (c *chain) post(t *testing.T, path string, body object, headers ...string) {
	t.Helper()
	content := strings.NewReader(encodeJSON(body))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.agentURL+path, content)
	if err != nil {
		t.Fatal(err)
	}
	for _, header := range append(headers, "Content-Type: application/json") {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if answer := agenttest.ReadAll(t, resp); resp.StatusCode != http.StatusOK {
		t.Fatalf("POST %s: %s: %s", path, resp.Status, answer)
	}
}

// run runs a command of sidenote, which must succeed, and returns its stdout.
func (c *chain) run(t *testing.T, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), c.sidenoteBinary, append(args, "--from", c.uiURL)...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("sidenote %q: %v: %s%s", args, err, output, &stderr)
	}
	return output
}

// waitForMatches runs "sidenote find" until it returns count completed exchanges. The oldest is first.
func (c *chain) waitForMatches(t *testing.T, count int, args ...string) []table.Exchange {
	t.Helper()
	command := append([]string{"find", "-o", "json", "--where", "failed=false"}, args...)
	var rows []table.Exchange
	agenttest.Eventually(t, fmt.Sprintf("%d matches of %q", count, args), func() bool {
		rows = nil
		for line := range bytes.Lines(c.run(t, command...)) {
			var row table.Exchange
			if err := json.Unmarshal(line, &row); err != nil {
				t.Fatalf("decode row: %v", err)
			}
			rows = append(rows, row)
		}
		return len(rows) >= count
	})
	if len(rows) != count {
		t.Fatalf("got %d matches of %q, want %d", len(rows), args, count)
	}
	slices.SortFunc(rows, func(a, b table.Exchange) int { return a.Time.Time().Compare(b.Time.Time()) })
	return rows
}

func (c *chain) waitForHops(t *testing.T, requestID string, count int) {
	t.Helper()
	c.waitForMatches(t, count, "--where", "request_id="+requestID)
}

// linksTo reports whether the list of hops on the page of one exchange has a link to another.
func (c *chain) linksTo(t *testing.T, from, to table.Exchange) bool {
	t.Helper()
	target := "/exchange/" + url.PathEscape(to.Key().String())
	isTarget := func(a html.Attribute) bool { return strings.HasPrefix(a.Val, target) }
	for _, section := range selectElements(getPage(t, c.devSession, "/exchange/"+from.Key().String()), "section") {
		if slices.Contains(section.Attr, html.Attribute{Key: "aria-labelledby", Val: "hops"}) {
			return slices.ContainsFunc(selectElements(section, "a"), func(link *html.Node) bool {
				return slices.ContainsFunc(link.Attr, isTarget)
			})
		}
	}
	return false
}

type usageReport struct {
	Rows []struct {
		Group       map[string]string
		InputTokens int `json:"input_tokens"`
	}
	Total    struct{ Requests int }
	Warnings []string
}

func (c *chain) usage(t *testing.T, args ...string) usageReport {
	t.Helper()
	var report usageReport
	if err := json.Unmarshal(c.run(t, append([]string{"usage", "-o", "json"}, args...)...), &report); err != nil {
		t.Fatalf("decode the report: %v", err)
	}
	return report
}

// hopFilter returns the flags that the warning about hops gives to leave out the outer one.
func (r usageReport) hopFilter() []string {
	match := regexp.MustCompile(`add the filter (\w+!=[\w-]+)`).FindStringSubmatch(strings.Join(r.Warnings, "\n"))
	if match == nil {
		return nil
	}
	return []string{"--where", match[1]}
}

// filesWithText searches the bytes of each file, and all values of a Parquet file, which are compressed.
func filesWithText(t *testing.T, dir, text string) []string {
	t.Helper()
	var paths []string
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if filepath.Ext(path) == ".parquet" {
			content = append(content, parquetValues(t, content)...)
		}
		if bytes.Contains(content, []byte(text)) {
			paths = append(paths, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func parquetValues(t *testing.T, file []byte) []byte {
	t.Helper()
	reader := parquet.NewReader(bytes.NewReader(file))
	defer reader.Close()
	var values []byte
	for rows := make([]parquet.Row, 1); ; {
		n, err := reader.ReadRows(rows)
		for _, value := range slices.Concat(rows[:n]...) {
			values = value.AppendBytes(values)
		}
		if errors.Is(err, io.EOF) {
			return values
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
