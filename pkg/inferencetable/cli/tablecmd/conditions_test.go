/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/sql/v2/parser"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	riskPath, guardPath = "/v1/models/risk:predict", "/v1/chat/completions"
	guardedSources      = "sources: {risk: {responseField: predictions.0, scale: 1000}, " +
		"verdict: {responseField: choices.0.message.content}}"
	guardedPercent = 50
)

var guardedConditions = []string{"verdict LIKE 'unsafe%'", "risk > 850"}

// guardedCall is a prediction, or a guardrail's answer.
type guardedCall struct {
	path, request, response string
	status                  int
	inputTokens             int64
}

// newGuardedCalls returns predictions whose risk follows from their feature, verdicts with and without a stream, and
// failures. Unsafe prompts are longer, so a biased sample has too many tokens.
func newGuardedCalls(random *rand.Rand, count int) (calls []guardedCall) {
	for range count {
		risk := random.Float64()
		c := guardedCall{path: riskPath, status: http.StatusOK, request: fmt.Sprintf(`{"instances":[[%.3f]]}`, 10*risk)}
		verdict, tokens := "safe", int64(10)
		if risk > 0.8 {
			verdict, tokens = "unsafe S1", 100
		}
		answer := fmt.Sprintf(`{"model":"m","choices":[{"index":0,"message":{"role":"assistant","content":%q},`+
			`"finish_reason":"stop"}],"usage":{"prompt_tokens":%d,"completion_tokens":2}}`, verdict, tokens)
		switch kind := random.IntN(100); {
		case kind < 2:
			c.status, c.response = http.StatusInternalServerError, `{"error":"busy"}`
		case kind < 70:
			c.response = fmt.Sprintf(`{"predictions":[%.3f]}`, risk)
		default:
			c.path, c.request = guardPath, fmt.Sprintf(`{"model":"m","messages":[{"role":"user","content":"%f"}]}`, risk)
			c.response, c.inputTokens = answer, tokens
			if kind < 85 {
				c.response = "data: " + strings.Replace(answer, `"message"`, `"delta"`, 1) + "\n\ndata: [DONE]\n\n"
			}
		}
		calls = append(calls, c)
	}
	return calls
}

// logGuardedCalls returns a sidecar's events for the calls. The request ID of a call is its index plus firstID.
func logGuardedCalls(t *testing.T, calls []guardedCall, firstID int, sampling string) []agenttest.Event {
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, _ io.Writer) agenttest.Instance {
		config, errs := agentconfig.Parse(args)
		return agent.New(config, errs, agent.Environment{Logger: zap.NewNop(), Listener: proxy, AdminListener: admin})
	})
	model := func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.Atoi(r.Header.Get("X-Request-Id"))
		c := calls[id-firstID]
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		if strings.HasPrefix(c.response, "data:") {
			w.Header().Set("Content-Type", "text/event-stream")
		}
		w.WriteHeader(c.status)
		_, _ = io.WriteString(w, c.response)
	}
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(http.HandlerFunc(model)),
		agenttest.WithSettings(guardedSources, sampling))
	for i, c := range calls {
		header := http.Header{"X-Request-Id": {strconv.Itoa(firstID + i)}, "Content-Type": {"application/json"}}
		h.Do(http.MethodPost, c.path, header, strings.NewReader(c.request))
	}
	h.WaitIdle()
	return h.Sink.Events()
}

// findFlagged returns the request IDs of the events that a Trigger would get for any of guardedConditions.
func findFlagged(t *testing.T, events []agenttest.Event) map[string]bool {
	flagged := map[string]bool{}
	for _, condition := range guardedConditions {
		filter, err := parser.Parse(condition)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			if result, err := filter.Evaluate(e.Event); err == nil && result == true {
				flagged[e.Attribute(cloudevent.RequestID)] = true
			}
		}
	}
	return flagged
}

// TestConditionsKeepFlaggedExchangesWithoutBias logs one day with sampling alone, and the next one with conditions.
func TestConditionsKeepFlaggedExchangesWithoutBias(t *testing.T) {
	const perDay = 1800 // A report on drift is partial if fewer than 500 predictions are sampled.
	random := rand.New(rand.NewPCG(1, 2))
	earlier, calls := newGuardedCalls(random, perDay), newGuardedCalls(random, perDay)
	flagged := findFlagged(t, logGuardedCalls(t, calls, perDay, ""))
	if len(flagged) < perDay/10 {
		t.Fatalf("got %d flagged exchanges, want about one in six", len(flagged))
	}
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -1)

	for _, of := range []string{"Exchanges", "Bodies"} {
		t.Run(of, func(t *testing.T) {
			sampling := fmt.Sprintf("sampling: {percent: %d, by: requestid, of: %s", guardedPercent, of)
			always := `, always: ["` + strings.Join(guardedConditions, `", "`) + `"]`
			events := append(logGuardedCalls(t, earlier, 0, sampling+"}"),
				logGuardedCalls(t, calls, perDay, sampling+always+"}")...)
			tt := clitest.NewTable(t)
			for _, e := range events {
				id, _ := strconv.Atoi(e.Attribute(cloudevent.RequestID))
				e.SetTime(day.Add(time.Duration(id-perDay)*24*time.Hour/perDay + 10*time.Second))
				if err := tt.Handler.Ingest(t.Context(), &e.Event); err != nil {
					t.Fatal(err)
				}
			}
			tt.MustFlush()

			kept := checkGuardedRows(t, tt, day, calls, flagged)
			period := " --since " + day.Format(time.RFC3339) + " --until " + day.AddDate(0, 0, 1).Format(time.RFC3339) +
				" --from " + tt.URL
			clitest.CheckResult(t, cli.Run(t, "drift path="+riskPath+period), 0, "no drift")
			if (of == "Bodies") != (kept[riskPath] > 0 && kept[guardPath] > 0) {
				t.Fatalf("got the marked rows %v, want some only with sampled bodies", kept)
			}
			if of == "Bodies" {
				checkKeptRowsAreSkipped(t, period, kept)
				checkExportOfOnlyKeptRows(t, tt)
			}
		})
	}
}

// checkGuardedRows checks the bodies and the totals of the rows since a time. It counts the marked rows by path.
func checkGuardedRows(
	t *testing.T, tt *clitest.Table, since time.Time, calls []guardedCall, flagged map[string]bool,
) (kept map[string]int) {
	var requests, tokens, flaggedRequests int64
	kept = map[string]int{}
	for x, err := range tt.Select(t.Context(), table.Query{Filter: table.Filter{Since: since}}) {
		if err != nil {
			t.Fatal(err)
		}
		requests += *x.SampledRate
		if x.InputTokens != nil {
			tokens += *x.SampledRate * *x.InputTokens
		}
		if x.IsKeptByCondition() {
			kept[x.Path]++
		}
		switch isWhole := x.Request != "" && strings.HasPrefix(x.Response, "{"); {
		case flagged[x.RequestID] && !isWhole, !flagged[x.RequestID] && x.IsKeptByCondition():
			t.Errorf("got the row %+v, which is flagged: %t", x, flagged[x.RequestID])
		case flagged[x.RequestID]:
			flaggedRequests += *x.SampledRate
		}
	}
	if flaggedRequests != int64(len(flagged)) {
		t.Errorf("got %d flagged requests, want exactly %d", flaggedRequests, len(flagged))
	}

	// Only the successes that no condition matches are estimated. Each adds (1/p - 1) × value² to the variance.
	const variancePerSquare, maxDeviations = 100/guardedPercent - 1, 3
	var wantTokens, requestVariance, tokenVariance float64
	for i, c := range calls {
		wantTokens += float64(c.inputTokens)
		if !flagged[strconv.Itoa(len(calls)+i)] && c.status == http.StatusOK {
			requestVariance += variancePerSquare
			tokenVariance += variancePerSquare * float64(c.inputTokens*c.inputTokens)
		}
	}
	if math.Abs(float64(requests)-float64(len(calls))) > maxDeviations*math.Sqrt(requestVariance) ||
		math.Abs(float64(tokens)-wantTokens) > maxDeviations*math.Sqrt(tokenVariance) {
		t.Errorf("got %d requests and %d tokens, want about %d and %.0f", requests, tokens, len(calls), wantTokens)
	}
	return kept
}

// checkExportOfOnlyKeptRows checks that the error does not recommend another format, which would skip the row too.
func checkExportOfOnlyKeptRows(t *testing.T, tt *clitest.Table) {
	query := table.Query{Filter: table.Filter{}.With(table.KeptColumn.Name, "true"), Limit: 1}
	for x, err := range tt.Select(t.Context(), query) {
		if err != nil {
			t.Fatal(err)
		}
		output := filepath.Join(t.TempDir(), "a.parquet")
		got := cli.Run(t, "export request_id="+x.RequestID+" -o "+output+" --from "+tt.URL)
		clitest.CheckResult(t, got, 2, "add the filter 'kept_by_condition!=false'", "every matching request was skipped")
		return
	}
	t.Error("got no kept row")
}

func checkKeptRowsAreSkipped(t *testing.T, period string, kept map[string]int) {
	output := " -o " + filepath.Join(t.TempDir(), "export.jsonl")
	target := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, sampledAnswer)
	})
	for command, count := range map[string]int{
		"export --format rows path=" + riskPath + output + ".parquet":     kept[riskPath],
		"export --format chats path=" + guardPath + output:                kept[guardPath],
		"export --format evals path=" + guardPath + output:                kept[guardPath],
		"replay --max-changed 100% --to " + target + " path=" + guardPath: kept[guardPath],
	} {
		findGroups(t, cli.Run(t, command+period).String(), fmt.Sprintf(`\b%d (requests:|×) body kept only by`, count))
		got := cli.Run(t, command+" kept_by_condition!=false"+period)
		if got.Status() != 0 || strings.Contains(got.String(), "kept only by") {
			t.Errorf("%s: got %s, want the marked rows too", command, got)
		}
		got = cli.Run(t, command+" kept_by_condition=true"+period)
		findGroups(t, got.String(), fmt.Sprintf(`from %[1]d requests|requests +%[1]d,`, count))
	}
}
