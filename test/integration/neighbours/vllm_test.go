//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bufio"
	"fmt"
	"math"
	"net/http"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// startVLLM serves one of the models that install.sh downloads, "chat" or "speech", and returns the server's URL.
func startVLLM(t testing.TB, model string) string {
	t.Helper()
	t.Setenv("VLLM_NO_USAGE_STATS", "1")
	t.Setenv("VLLM_HOST_IP", "127.0.0.1")
	t.Setenv("VLLM_ENABLE_RESPONSES_API_STORE", "1")

	port := freePort(t)
	startProcess(t, requireInstalled(t, "vllm/bin/vllm"), "serve", requireInstalled(t, "vllm/"+model),
		"--served-model-name=my-llm",
		"--host=127.0.0.1",
		"--port="+port,
		"--dtype=float32",
		"--enforce-eager",
		"--max-model-len=448",
		"--kv-cache-memory-bytes=500M",
		"--enable-prompt-tokens-details",
	)
	url := "http://127.0.0.1:" + port
	getWithRetry(t, url+"/health")
	return url
}

// tokenUsage holds token counts. cachedInput is the part of input that came from the prefix cache.
type tokenUsage struct {
	input       int64
	cachedInput int64
	output      int64
}

func (u tokenUsage) add(other tokenUsage) tokenUsage {
	return tokenUsage{
		input:       u.input + other.input,
		cachedInput: u.cachedInput + other.cachedInput,
		output:      u.output + other.output,
	}
}

func (u tokenUsage) sub(other tokenUsage) tokenUsage {
	return tokenUsage{
		input:       u.input - other.input,
		cachedInput: u.cachedInput - other.cachedInput,
		output:      u.output - other.output,
	}
}

// recordedUsage returns the token counts in a row of the inference table.
func recordedUsage(row table.Exchange) tokenUsage {
	return tokenUsage{
		input:       valueOrZero(row.InputTokens),
		cachedInput: valueOrZero(row.CachedTokens),
		output:      valueOrZero(row.OutputTokens),
	}
}

// scrapeMetric returns the value of one of vLLM's Prometheus metrics.
func scrapeMetric(t *testing.T, vllmURL, name string) float64 {
	t.Helper()
	match := regexp.MustCompile(name + `{.*} (.*)`).FindStringSubmatch(getWithRetry(t, vllmURL+"/metrics"))
	if match == nil {
		t.Fatalf("vLLM has no metric %s", name)
	}
	value, _ := strconv.ParseFloat(match[1], 64)
	return value
}

// scrapeUsage returns the totals in vLLM's Prometheus metrics.
func scrapeUsage(t *testing.T, vllmURL string) tokenUsage {
	t.Helper()
	return tokenUsage{
		input:       int64(scrapeMetric(t, vllmURL, "vllm:prompt_tokens_total")),
		cachedInput: int64(scrapeMetric(t, vllmURL, "vllm:prompt_tokens_cached_total")),
		output:      int64(scrapeMetric(t, vllmURL, "vllm:generation_tokens_total")),
	}
}

// reportedUsage returns the totals of "sidenote usage".
func reportedUsage(t *testing.T, dev *devSession) tokenUsage {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), dev.sidenoteBinary, "usage", "--from", dev.uiURL, "-o", "json")
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("sidenote usage: %v", err)
	}
	total := gjson.GetBytes(output, "total")
	return tokenUsage{
		input:       total.Get("input_tokens").Int(),
		cachedInput: total.Get("cached_tokens").Int(),
		output:      total.Get("output_tokens").Int(),
	}
}

// TestVLLMTokenUsage verifies that vLLM responds the same with and without the agent, and that the recorded token
// counts, the usage report and the time to first token match vLLM's own metrics.
func TestVLLMTokenUsage(t *testing.T) {
	// The prompt must fill at least one block of vLLM's prefix cache, which is 128 tokens.
	prompt := strings.Repeat("Paris is a city. ", 30) + "What is the capital of France?"
	chatFields := `"model": "my-llm", "max_tokens": 8, "temperature": 0, ` +
		`"messages": [{"content": "` + prompt + `", "role": "user"}]`
	responsesFields := `"input": "` + prompt + `", "max_output_tokens": 8, "temperature": 0`
	const (
		completionsFields = `"prompt": ["Paris is the capital", "The capital"], "max_tokens": 8, "temperature": 0`
		stream            = `"stream": true`
		streamWithUsage   = `"stream": true, "stream_options": {"include_usage": true}`
		invalidRequestID  = "invalid"
		firstTokenMetric  = "vllm:time_to_first_token_seconds_sum"
	)
	requests := map[string]modelRequest{
		"chat":             jsonRequest(chatPath, chatFields),
		"chat-stream":      jsonRequest(chatPath, chatFields, streamWithUsage),
		"messages":         jsonRequest("/v1/messages", chatFields),
		"messages-stream":  jsonRequest("/v1/messages", chatFields, stream),
		"responses":        jsonRequest("/v1/responses", responsesFields),
		"responses-stream": jsonRequest("/v1/responses", responsesFields, stream),
		"multiple-prompts": jsonRequest("/v1/completions", completionsFields, streamWithUsage),
		invalidRequestID:   jsonRequest(chatPath, chatFields, `"top_p": 2`),
	}

	vllmURL := startVLLM(t, "chat")
	dev := startDev(t, buildBinary(t, "sidenote"), vllmURL)
	sendRequest(t, vllmURL, "", requests["chat"]) // Warm the prefix cache.

	wantUsage := make(map[string]tokenUsage)
	vllmFirstTokenMS := make(map[string]int64)
	for requestID, request := range requests {
		directResponse := sendRequest(t, vllmURL, requestID, request)
		usageBefore := scrapeUsage(t, vllmURL)
		secondsBefore := scrapeMetric(t, vllmURL, firstTokenMetric)
		proxiedResponse := sendRequest(t, dev.agentURL, requestID, request)
		vllmFirstTokenMS[requestID] = int64(1000 * (scrapeMetric(t, vllmURL, firstTokenMetric) - secondsBefore))
		wantUsage[requestID] = scrapeUsage(t, vllmURL).sub(usageBefore)
		assertSameResponse(t, requestID, directResponse, proxiedResponse)
	}

	// The tokens of a background response are counted once, when its result is first fetched.
	usageBefore := scrapeUsage(t, vllmURL)
	backgroundRequest := jsonRequest("/v1/responses", responsesFields, `"background": true`)
	queuedResponse := sendRequest(t, dev.agentURL, "background", backgroundRequest)
	fetchRequest := modelRequest{path: "/v1/responses/" + regexp.MustCompile(`resp_[^"]+`).FindString(queuedResponse)}
	agenttest.Eventually(t, "the background response to complete", func() bool {
		return strings.Contains(getWithRetry(t, vllmURL+fetchRequest.path), "output_tokens")
	})
	assertAgentIsTransparent(t, vllmURL, dev.agentURL, "first-fetch", fetchRequest)
	assertAgentIsTransparent(t, vllmURL, dev.agentURL, "second-fetch", fetchRequest)
	wantUsage["background"] = tokenUsage{}
	wantUsage["first-fetch"] = scrapeUsage(t, vllmURL).sub(usageBefore)
	wantUsage["second-fetch"] = tokenUsage{}

	var wantTotal tokenUsage
	for requestID, row := range dev.waitForRows(t, len(wantUsage)) {
		wantTotal = wantTotal.add(wantUsage[requestID])
		usage := recordedUsage(row)
		if usage != wantUsage[requestID] {
			t.Errorf("%s: got usage %+v, want %+v\n%+v", requestID, usage, wantUsage[requestID], row)
		}
		if wantFailed := requestID == invalidRequestID; *row.Failed != wantFailed {
			t.Errorf("%s: got failed=%t, want %t\n%+v", requestID, *row.Failed, wantFailed, row)
		}
		if usage.output > 0 && !strings.Contains(row.Output, "France") {
			t.Errorf("%s: got output %q, want it to contain France", requestID, row.Output)
		}
		if strings.HasSuffix(requestID, "-stream") {
			assertFirstToken(t, row, vllmFirstTokenMS[requestID])
		}
	}
	if got := reportedUsage(t, dev); got != wantTotal || got.cachedInput == 0 {
		t.Errorf("got %+v from sidenote usage, want %+v with cached tokens", got, wantTotal)
	}
	t.Logf("tokens of all requests: %+v", wantTotal)
}

// assertFirstToken checks the time to first token of a stream. The agent's clock starts before vLLM's and stops after
// it, and further tokens follow.
func assertFirstToken(t *testing.T, row table.Exchange, vllmMS int64) {
	t.Helper()
	got := valueOrZero(row.FirstTokenMS)
	t.Logf("%s: first chunk after %d ms, first token after %d ms, for vLLM after %d ms, end after %d ms",
		row.RequestID, valueOrZero(row.FirstChunkMS), got, vllmMS, *row.DurationMS)
	if got < vllmMS || got >= *row.DurationMS {
		t.Errorf("%s: got first_token_ms %d, want at least %d and less than %d", row.RequestID, got, vllmMS, *row.DurationMS)
	}
}

// jsonRequest returns a request whose body is a JSON object with the given fields.
func jsonRequest(path string, fields ...string) modelRequest {
	return modelRequest{path: path, body: "{" + strings.Join(fields, ", ") + "}"}
}

// TestVLLMTranscriptions verifies the rows of audio transcriptions. vLLM reports token usage only in streamed
// responses. The usage cannot be compared with its metrics, which lack the 100 input tokens for the audio.
func TestVLLMTranscriptions(t *testing.T) {
	vllmURL := startVLLM(t, "speech")
	dev := startDev(t, buildBinary(t, "sidenote"), vllmURL)

	assertAgentIsTransparent(t, vllmURL, dev.agentURL, "unary", transcriptionRequest(false))
	assertAgentIsTransparent(t, vllmURL, dev.agentURL, "stream", transcriptionRequest(true))

	// This is what Whisper transcribes silence as.
	const wantOutput = " you"
	wantUsage := map[string]tokenUsage{"unary": {}, "stream": {input: 104, output: 2}}
	for requestID, row := range dev.waitForRows(t, len(wantUsage)) {
		if *row.Failed || row.Output != wantOutput {
			t.Errorf("%s: got response %s, want a success with output %q", requestID, row.Response, wantOutput)
		}
		if row.Model != "my-llm" {
			t.Errorf("%s: got request model %q, want my-llm", requestID, row.Model)
		}
		if got := recordedUsage(row); got != wantUsage[requestID] {
			t.Errorf("%s: got usage %+v, want %+v", requestID, got, wantUsage[requestID])
		}
	}
}

// transcriptionRequest returns a multipart request with one second of silence, as a 16-bit, 16 kHz mono WAV file.
func transcriptionRequest(stream bool) modelRequest {
	const (
		wavHeader = "RIFF\x24\x7d\x00\x00WAVE" +
			"fmt \x10\x00\x00\x00\x01\x00\x01\x00\x80\x3e\x00\x00\x00\x7d\x00\x00\x02\x00\x10\x00" +
			"data\x00\x7d\x00\x00"
		sampleBytes = 32000
	)

	var body strings.Builder
	writePart := func(name, value string) {
		fmt.Fprintf(&body, "--X\r\nContent-Disposition: form-data; name=%s\r\n\r\n%s\r\n", name, value)
	}
	writePart("model", "my-llm")
	writePart("language", "en")
	writePart("stream", strconv.FormatBool(stream))
	writePart("stream_include_usage", strconv.FormatBool(stream))
	writePart("file; filename=a.wav", wavHeader+string(make([]byte, sampleBytes)))
	body.WriteString("--X--\r\n")

	return modelRequest{
		path:        "/v1/audio/transcriptions",
		body:        body.String(),
		contentType: "multipart/form-data; boundary=X",
	}
}

const (
	concurrentStreams = 8
	tokensPerStream   = 16
)

// latencySeries holds one value per benchmark round, in seconds. Each value is the mean over the round's streams.
type latencySeries struct {
	timeToFirstToken []float64
	interToken       []float64
}

// BenchmarkVLLM measures the latency that the agent adds to concurrent streams. Each round runs three times, in
// rotating order: directly (the baseline), through the agent, and directly again (the control, which shows the noise).
//
// For the time to first token (ttft) and the inter-token latency (itl), it reports the baseline in milliseconds, and
// the overhead of the agent and of the control in percent, each with its 95% confidence interval.
func BenchmarkVLLM(b *testing.B) {
	vllmURL := startVLLM(b, "chat")
	agentBinary := buildBinary(b, "agent")
	harness := agenttest.NewHarness(b,
		agenttest.Process(func(args []string) *exec.Cmd { return exec.Command(agentBinary, args...) }),
		agenttest.WithArgs("--target="+vllmURL, "--log-level=info"),
	)

	// Warm up.
	new(latencySeries).measureRound(b, vllmURL)
	new(latencySeries).measureRound(b, harness.URL)

	var baseline, agent, control latencySeries
	targets := []struct {
		url    string
		series *latencySeries
	}{
		{url: vllmURL, series: &baseline},
		{url: harness.URL, series: &agent},
		{url: vllmURL, series: &control},
	}
	rounds := 0
	for b.Loop() {
		for i := range targets {
			target := targets[(i+rounds)%len(targets)]
			target.series.measureRound(b, target.url)
		}
		rounds++
	}

	// Every stream through the agent, including the warm-up, must have produced two events.
	harness.Sink.WaitForEvents(2 * concurrentStreams * (rounds + 1))

	b.ReportMetric(1000*mean(baseline.timeToFirstToken), "ttft-ms")
	reportOverhead(b, "ttft-agent", baseline.timeToFirstToken, agent.timeToFirstToken)
	reportOverhead(b, "ttft-control", baseline.timeToFirstToken, control.timeToFirstToken)

	b.ReportMetric(1000*mean(baseline.interToken), "itl-ms")
	reportOverhead(b, "itl-agent", baseline.interToken, agent.interToken)
	reportOverhead(b, "itl-control", baseline.interToken, control.interToken)
}

// measureRound reads concurrentStreams streams from baseURL and appends their mean latencies to the series.
func (s *latencySeries) measureRound(b *testing.B, baseURL string) {
	timeToFirstToken := make([]float64, concurrentStreams)
	interToken := make([]float64, concurrentStreams)

	var wg sync.WaitGroup
	for i := range concurrentStreams {
		wg.Go(func() {
			arrivals, err := readTokenArrivals(baseURL)
			if err != nil {
				b.Error(err)
				return
			}
			first, last := arrivals[0], arrivals[len(arrivals)-1]
			timeToFirstToken[i] = first.Seconds()
			interToken[i] = (last - first).Seconds() / (tokensPerStream - 1)
		})
	}
	wg.Wait()

	s.timeToFirstToken = append(s.timeToFirstToken, mean(timeToFirstToken))
	s.interToken = append(s.interToken, mean(interToken))
}

// readTokenArrivals streams one chat completion and returns how long after the request each content frame arrived. It
// returns an error if there is none.
func readTokenArrivals(baseURL string) ([]time.Duration, error) {
	body := fmt.Sprintf(`{"messages": [{"role": "user", "content": "Tell a story."}], `+
		`"max_tokens": %d, "ignore_eos": true, "temperature": 0, "stream": true}`, tokensPerStream)

	start := time.Now()
	resp, err := http.Post(baseURL+chatPath, "application/json", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	var arrivals []time.Duration
	scanner := bufio.NewScanner(resp.Body)
	for scanner.Scan() {
		if strings.Contains(scanner.Text(), `"delta":{"content":`) {
			arrivals = append(arrivals, time.Since(start))
		}
	}
	if len(arrivals) == 0 {
		return nil, fmt.Errorf("no tokens in response with status %s", resp.Status)
	}
	return arrivals, nil
}

// reportOverhead reports the mean of the paired differences between samples and baseline, and the half-width of its 95%
// confidence interval. Both are percentages of the baseline's mean.
func reportOverhead(b *testing.B, metricName string, baseline, samples []float64) {
	const zScore95 = 1.96

	differences := make([]float64, len(samples))
	for i := range samples {
		differences[i] = samples[i] - baseline[i]
	}
	meanDifference := mean(differences)

	var sumOfSquares float64
	for _, difference := range differences {
		sumOfSquares += (difference - meanDifference) * (difference - meanDifference)
	}
	n := float64(len(differences))
	variance := sumOfSquares / max(n-1, 1)
	standardError := math.Sqrt(variance / n)

	b.ReportMetric(100*meanDifference/mean(baseline), metricName+"-%")
	b.ReportMetric(100*zScore95*standardError/mean(baseline), metricName+"-±")
}

func mean(values []float64) float64 {
	var sum float64
	for _, value := range values {
		sum += value
	}
	return sum / float64(len(values))
}
