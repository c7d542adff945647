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

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// vllm serves a model that install.sh has fetched, and returns its address.
func vllm(t testing.TB, model string) string {
	t.Helper()
	t.Setenv("VLLM_NO_USAGE_STATS", "1")
	t.Setenv("VLLM_HOST_IP", "127.0.0.1")
	t.Setenv("VLLM_ENABLE_RESPONSES_API_STORE", "1")
	port := freePort(t)
	start(t, need(t, "vllm/bin/vllm"), "serve", need(t, "vllm/"+model), "--served-model-name=my-llm", "--host=127.0.0.1", "--port="+port,
		"--dtype=float32", "--enforce-eager", "--max-model-len=448", "--kv-cache-memory-bytes=500M", "--enable-prompt-tokens-details")
	get(t, "http://127.0.0.1:"+port+"/health")
	return "http://127.0.0.1:" + port
}

func freePort(t testing.TB) string {
	server := agenttest.Serve(t, http.NotFoundHandler())
	defer server.Close()
	return server.Port()
}

// tokens are those of the input, from the cache, and of the output.
type tokens [3]int64

func tokensOf(row table.Exchange) tokens {
	return tokens{value(row.InputTokens), value(row.CachedTokens), value(row.OutputTokens)}
}

// counted returns the tokens that vLLM's metrics have counted since it had those before.
func counted(t *testing.T, server string, before tokens) (since tokens) {
	t.Helper()
	metrics := get(t, server+"/metrics")
	for i, name := range []string{"prompt_tokens", "prompt_tokens_cached", "generation_tokens"} {
		total, _ := strconv.ParseFloat(regexp.MustCompile(`vllm:` + name + `_total{.*} (.*)`).FindStringSubmatch(metrics)[1], 64)
		since[i] = int64(total) - before[i]
	}
	return since
}

// TestVLLM asks with and without the agent, and compares the tokens of events with those that vLLM counts itself.
func TestVLLM(t *testing.T) {
	// vLLM's cache has blocks of 128 tokens.
	question := `"` + strings.Repeat("Paris is a city. ", 30) + `What is the capital of France?", `
	chat := `{"model": "my-llm", "max_tokens": 8, "temperature": 0, "messages": [{"content": ` + question + `"role": "user"}]`
	response := `{"input": ` + question + `"max_output_tokens": 8, "temperature": 0`
	const stream, usage = `, "stream": true}`, `, "stream": true, "stream_options": {"include_usage": true}}`
	server := vllm(t, "chat")
	sidenote := build(t, "sidenote")
	page, agent := dev(t, sidenote, server)
	ask(t, server, "", prediction{path: "/v1/chat/completions", body: chat + "}"}) // It fills the cache.

	want := make(map[string]tokens)
	for name, asked := range map[string]prediction{
		"chat":            {path: "/v1/chat/completions", body: chat + "}"},
		"stream":          {path: "/v1/chat/completions", body: chat + usage},
		"message":         {path: "/v1/messages", body: chat + "}"},
		"message-stream":  {path: "/v1/messages", body: chat + stream},
		"response":        {path: "/v1/responses", body: response + "}"},
		"response-stream": {path: "/v1/responses", body: response + stream},
		"prompts":         {path: "/v1/completions", body: `{"prompt": ["Paris is the capital", "The capital"], "max_tokens": 8, "temperature": 0` + usage},
		"refused":         {path: "/v1/chat/completions", body: chat + `, "top_p": 2}`},
	} {
		without, before := ask(t, server, name, asked), counted(t, server, tokens{})
		same(t, name, without, ask(t, agent, name, asked))
		want[name] = counted(t, server, before)
	}

	before := counted(t, server, tokens{})
	queued := ask(t, agent, "queued", prediction{path: "/v1/responses", body: response + `, "background": true}`})
	fetch := prediction{path: "/v1/responses/" + regexp.MustCompile(`resp_[^"]+`).FindString(queued)}
	agenttest.Eventually(t, "the answer is made", func() bool { return strings.Contains(get(t, server+fetch.path), "output_tokens") })
	for _, name := range []string{"fetched", "fetched-again"} {
		same(t, name, ask(t, server, name, fetch), ask(t, agent, name, fetch))
	}
	want["queued"], want["fetched"], want["fetched-again"] = tokens{}, counted(t, server, before), tokens{}

	for name, row := range find(t, sidenote, page, len(want)) {
		got := tokensOf(row)
		if got != want[name] || *row.Failed != (name == "refused") || got[2] > 0 && !strings.Contains(row.Output, "France") {
			t.Errorf("%s: %v tokens, want %v: %+v", name, got, want[name], row)
		}
	}
}

// TestTranscriptions of vLLM have tokens only in a stream. Its usage has 100 for the sound, which its metrics lack.
func TestTranscriptions(t *testing.T) {
	server, sidenote := vllm(t, "speech"), build(t, "sidenote")
	page, agent := dev(t, sidenote, server)
	// A second of silence, with 16 bits at 16 kHz.
	wave := "RIFF\x24\x7d\x00\x00WAVEfmt \x10\x00\x00\x00\x01\x00\x01\x00\x80\x3e\x00\x00\x00\x7d\x00\x00\x02\x00\x10\x00data\x00\x7d\x00\x00" + string(make([]byte, 32000))
	const field = "--X\r\nContent-Disposition: form-data; name=%s\r\n\r\n%s\r\n"
	want := map[string]tokens{"false": {}, "true": {104, 0, 2}}
	for stream := range want {
		form := fmt.Sprintf(strings.Repeat(field, 5)+"--X--\r\n", "model", "my-llm", "language", "en", "stream", stream, "stream_include_usage", stream, "file; filename=a.wav", wave)
		asked := prediction{path: "/v1/audio/transcriptions", body: form, form: "multipart/form-data; boundary=X"}
		same(t, stream, ask(t, server, stream, asked), ask(t, agent, stream, asked))
	}
	for stream, row := range find(t, sidenote, page, len(want)) {
		if *row.Failed || row.Output != " you" || row.RequestModel != "my-llm" || tokensOf(row) != want[stream] {
			t.Errorf("stream %s: %v tokens of %q: %s", stream, tokensOf(row), row.RequestModel, row.Response)
		}
	}
}

// BenchmarkVLLM times rounds of 8 streams: without the agent, with it, and without it again, which shows the noise. Their order
// rotates. It reports the times without the agent, and how many percent the others add, with a confidence of 95 %.
func BenchmarkVLLM(b *testing.B) {
	server, path := vllm(b, "chat"), build(b, "agent")
	rig := agenttest.NewHarness(b, agenttest.Process(func(line []string) *exec.Cmd { return exec.Command(path, line...) }),
		agenttest.WithArgs("--target="+server, "--log-level=info"))
	ways := [...]string{server, rig.URL, server}
	round(b, server)
	round(b, rig.URL)
	var rounds [][len(ways)][2]float64
	for b.Loop() {
		var times [len(ways)][2]float64
		for i := range ways {
			way := (i + len(rounds)) % len(ways)
			times[way] = round(b, ways[way])
		}
		rounds = append(rounds, times)
	}
	rig.Sink.WaitForEvents(2 * streams * (len(rounds) + 1))

	n := float64(len(rounds))
	for i, what := range []string{"first", "between"} {
		for way, name := range map[int]string{1: "agent", 2: "control"} {
			var without, added, squares float64
			for _, times := range rounds {
				more := times[way][i] - times[0][i]
				without, added, squares = without+times[0][i]/n, added+more/n, squares+more*more/n
			}
			b.ReportMetric(1000*without, what+"-ms")
			b.ReportMetric(100*added/without, what+"-"+name+"-%")
			b.ReportMetric(100*1.96*math.Sqrt((squares-added*added)/max(n-1, 1))/without, what+"-"+name+"-±")
		}
	}
}

const streams = 8

// round reads streams at the same time, and returns their mean seconds to the first token, and between tokens.
func round(b *testing.B, address string) (mean [2]float64) {
	const length = 16
	request := fmt.Sprintf(`{"messages": [{"role": "user", "content": "Tell a story."}], "max_tokens": %d, "ignore_eos": true, "temperature": 0, "stream": true}`, length)
	var clients sync.WaitGroup
	var mu sync.Mutex
	for range streams {
		clients.Go(func() {
			begun := time.Now()
			response, err := http.Post(address+"/v1/chat/completions", "application/json", strings.NewReader(request))
			if err != nil {
				b.Error(err)
				return
			}
			defer response.Body.Close()
			var arrived []float64
			for lines := bufio.NewScanner(response.Body); lines.Scan(); {
				if strings.Contains(lines.Text(), `"delta":{"content":`) {
					arrived = append(arrived, time.Since(begun).Seconds())
				}
			}
			if len(arrived) == 0 {
				b.Error("no tokens:", response.Status)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			mean[0] += arrived[0] / streams
			mean[1] += (arrived[len(arrived)-1] - arrived[0]) / (length - 1) / streams
		})
	}
	clients.Wait()
	return mean
}
