//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// The tests in this file need only "install.sh DIRECTORY local-servers".

const (
	localModelFile = "gguf/chat-Q8_0"
	localModelName = "my-llm"

	// shortTokens is the length of a generation that completes. longTokens is the length of one that is interrupted.
	shortTokens = 4
	longTokens  = 900

	modelField    = `"model": "` + localModelName + `"`
	promptField   = `"prompt": "The capital of France is"`
	inputField    = `"input": "The capital of France is"`
	messagesField = `"messages": [{"role": "user", "content": "The capital of France is"}]`
)

// generationAPI is an endpoint that generates text.
type generationAPI struct {
	path string
	// fields are the JSON fields of a request, with %d for the token limit.
	fields string
	// streamFields are added to a streaming request.
	streamFields string
	// inputFields are the response fields that add up to the input tokens. outputField has the output tokens.
	inputFields []string
	outputField string
}

func (a generationAPI) request(maxTokens int, stream bool) modelRequest {
	fields := []string{modelField, fmt.Sprintf(a.fields, maxTokens), fmt.Sprintf(`"stream": %t`, stream)}
	if stream && a.streamFields != "" {
		fields = append(fields, a.streamFields)
	}
	return jsonRequest(a.path, fields...)
}

// reportedUsage reads the token counts from a response, independently of the decoders under test.
func (a generationAPI) reportedUsage(t *testing.T, response string) (input, output int) {
	t.Helper()
	lastValue := func(field string) int {
		matches := regexp.MustCompile(`"`+field+`": ?(\d+)`).FindAllStringSubmatch(response, -1)
		if matches == nil {
			t.Fatalf("the response has no field %s:\n%s", field, response)
		}
		value, _ := strconv.Atoi(matches[len(matches)-1][1])
		return value
	}
	for _, field := range a.inputFields {
		input += lastValue(field)
	}
	return input, lastValue(a.outputField)
}

func openAIAPI(path, inputField string) generationAPI {
	return generationAPI{
		path:         path,
		fields:       inputField + `, "max_tokens": %d`,
		streamFields: `"stream_options": {"include_usage": true}`,
		inputFields:  []string{"prompt_tokens"},
		outputField:  "completion_tokens",
	}
}

func ollamaAPI(path, inputField string) generationAPI {
	return generationAPI{
		path:        path,
		fields:      inputField + `, "options": {"num_predict": %d}`,
		inputFields: []string{"prompt_eval_count"},
		outputField: "eval_count",
	}
}

func messagesAPI(inputFields ...string) generationAPI {
	return generationAPI{
		path:        "/v1/messages",
		fields:      messagesField + `, "max_tokens": %d`,
		inputFields: inputFields,
		outputField: "output_tokens",
	}
}

var responsesAPI = generationAPI{
	path:        "/v1/responses",
	fields:      inputField + `, "max_output_tokens": %d`,
	inputFields: []string{"input_tokens"},
	outputField: "output_tokens",
}

// managementCall is a request that is not inference, and the status with which the server responds.
type managementCall struct {
	method, path, body string
	wantStatus         int
}

// localServer is a running Ollama or llama.cpp.
type localServer struct {
	url string
	// modelPID returns the ID of the process that runs the model.
	modelPID func(t *testing.T) int
}

var localServers = []struct {
	name  string
	start func(t *testing.T) localServer
	// restartsModel is true if the server outlives the process that runs the model, and starts a new one.
	restartsModel   bool
	apis            map[string]generationAPI
	managementCalls []managementCall
}{
	{
		name:          "Ollama",
		start:         startOllama,
		restartsModel: true,
		apis: map[string]generationAPI{
			"native chat":     ollamaAPI("/api/chat", messagesField),
			"native generate": ollamaAPI("/api/generate", promptField),
			"chat":            openAIAPI(chatPath, messagesField),
			"completions":     openAIAPI("/v1/completions", promptField),
			"messages":        messagesAPI("input_tokens"),
			"responses":       responsesAPI,
		},
		managementCalls: []managementCall{
			{"GET", "/api/version", "", http.StatusOK},
			{"GET", "/api/status", "", http.StatusOK},
			{"GET", "/api/tags", "", http.StatusOK},
			{"GET", "/api/ps", "", http.StatusOK},
			{"GET", "/api/experimental/model-recommendations", "", http.StatusOK},
			{"GET", "/v1/models", "", http.StatusOK},
			{"GET", "/v1/models/" + localModelName, "", http.StatusOK},
			{"HEAD", "/api/blobs/" + blobDigest("blob"), "", http.StatusNotFound},
			{"POST", "/api/blobs/" + blobDigest("blob"), "blob", http.StatusCreated},
			{"POST", "/api/show", "{" + modelField + "}", http.StatusOK},
			{"POST", "/api/create", `{"model": "derived", "from": "` + localModelName + `"}`, http.StatusOK},
			{"POST", "/api/copy", `{"source": "derived", "destination": "copy"}`, http.StatusOK},
			{"DELETE", "/api/delete", `{"model": "copy"}`, http.StatusOK},
			// Without a body, these two do not contact a registry.
			{"POST", "/api/pull", "", http.StatusBadRequest},
			{"POST", "/api/push", "", http.StatusBadRequest},
		},
	},
	{
		name:  "llama.cpp",
		start: startLlamaCpp,
		apis: map[string]generationAPI{
			"native completion": {
				path:        "/completion",
				fields:      promptField + `, "n_predict": %d`,
				inputFields: []string{"tokens_evaluated"},
				outputField: "tokens_predicted",
			},
			"chat": openAIAPI(chatPath, messagesField),
			"chat without stream_options": {
				path:        chatPath,
				fields:      messagesField + `, "max_tokens": %d`,
				inputFields: []string{"cache_n", "prompt_n"},
				outputField: "predicted_n",
			},
			"completions without stream_options": {
				path:        "/v1/completions",
				fields:      promptField + `, "max_tokens": %d`,
				inputFields: []string{"cache_n", "prompt_n"},
				outputField: "predicted_n",
			},
			"completions": openAIAPI("/v1/completions", promptField),
			"messages":    messagesAPI("input_tokens", "cache_read_input_tokens"),
			"responses":   responsesAPI,
		},
		managementCalls: []managementCall{
			{"GET", "/", "", http.StatusOK},
			{"GET", "/bundle.js", "", http.StatusOK},
			{"GET", "/bundle.css", "", http.StatusOK},
			{"GET", "/health", "", http.StatusOK},
			{"GET", "/v1/health", "", http.StatusOK},
			{"GET", "/metrics", "", http.StatusOK},
			{"GET", "/models", "", http.StatusOK},
			{"GET", "/v1/models", "", http.StatusOK},
			{"GET", "/props", "", http.StatusOK},
			{"GET", "/slots", "", http.StatusOK},
			{"GET", "/lora-adapters", "", http.StatusOK},
			{"POST", "/props", "{}", http.StatusOK},
			{"POST", "/slots/0?action=erase", "{}", http.StatusOK},
			{"POST", "/lora-adapters", "[]", http.StatusOK},
			// The web UI probes for these optional features.
			{"GET", "/tools", "", http.StatusNotFound},
			{"HEAD", "/cors-proxy", "", http.StatusNotFound},
		},
	},
}

func blobDigest(content string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content)))
}

// mustPost sends a request directly to a server, and fails the test unless it succeeds.
func mustPost(t *testing.T, baseURL string, request modelRequest) {
	t.Helper()
	if response := sendRequest(t, baseURL, "", request); !strings.HasPrefix(response, "2") {
		t.Fatalf("POST %s: %s", request.path, response)
	}
}

// startOllama starts Ollama with an empty home directory, and imports the model.
func startOllama(t *testing.T) localServer {
	t.Helper()
	weights, err := os.ReadFile(requireInstalled(t, localModelFile))
	if err != nil {
		t.Fatal(err)
	}
	address := "127.0.0.1:" + freePort(t)
	url := "http://" + address
	ollama := startProcess(t, "env", "HOME="+t.TempDir(), "OLLAMA_MODELS="+t.TempDir(), "OLLAMA_HOST="+address,
		"OLLAMA_NO_CLOUD=1", requireInstalled(t, "ollama/bin/ollama"), "serve")
	getWithRetry(t, url)

	digest := blobDigest(string(weights))
	mustPost(t, url, modelRequest{path: "/api/blobs/" + digest, body: string(weights)})
	// The repeat penalty keeps the model from repeating one token, at which Ollama abandons a response.
	mustPost(t, url, jsonRequest("/api/create", modelField, `"stream": false`,
		`"files": {"model.gguf": "`+digest+`"}`,
		`"template": "{{ .Prompt }}"`,
		`"parameters": {"num_thread": 1, "num_ctx": 1024, "seed": 1, "top_k": 1, "repeat_penalty": 1.1}`))

	return localServer{url: url, modelPID: func(t *testing.T) int {
		t.Helper()
		// A request without a prompt loads the model.
		mustPost(t, url, jsonRequest("/api/generate", modelField))
		output, err := exec.Command("pgrep", "-P", strconv.Itoa(ollama.pid), "-f", "runner .*--model").Output()
		if err != nil {
			t.Fatalf("find Ollama's runner: %v", err)
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(output)))
		if err != nil {
			t.Fatalf("got runners %q, want one", output)
		}
		return pid
	}}
}

func startLlamaCpp(t *testing.T) localServer {
	t.Helper()
	port := freePort(t)
	url := "http://127.0.0.1:" + port
	server := startProcess(t, requireInstalled(t, "llama.cpp/bin/llama-server"),
		"--model", requireInstalled(t, localModelFile),
		"--alias", localModelName,
		"--host", "127.0.0.1",
		"--port", port,
		"--offline",
		"--threads", "1",
		"--parallel", "1",
		"--ctx-size", "1024",
		"--chat-template", "chatml",
		"--temp", "0",
		"--ignore-eos",
		"--metrics",
		"--props",
		"--slot-save-path", t.TempDir(),
	)
	agenttest.Eventually(t, "llama.cpp has loaded the model", func() bool {
		return strings.Contains(getWithRetry(t, url+"/health"), `"ok"`)
	})
	return localServer{url: url, modelPID: func(*testing.T) int { return server.pid }}
}

// startAgent runs an agent in front of a model server, with a sink of its own.
func startAgent(t *testing.T, agentBinary, modelURL string) *agenttest.Harness {
	t.Helper()
	launch := agenttest.Process(func(args []string) *exec.Cmd { return exec.Command(agentBinary, args...) })
	harness := agenttest.NewHarness(t, launch, agenttest.WithArgs("--target="+modelURL))
	agenttest.Eventually(t, "the agent is ready", func() bool { return harness.Status().Ready })
	return harness
}

// exchangeEvents waits until the agent is idle, and returns the events other than reports, in sequence.
func exchangeEvents(harness *agenttest.Harness) []agenttest.Event {
	harness.WaitIdle()
	var events []agenttest.Event
	for _, event := range harness.Sink.WaitForEvents(0) {
		if event.Kind() != "report" {
			events = append(events, event)
		}
	}
	return events
}

// requireOutcome returns the second event of the agent's only exchange, which must be of the given kind.
func requireOutcome(t *testing.T, harness *agenttest.Harness, wantKind string) agenttest.Event {
	t.Helper()
	events := exchangeEvents(harness)
	if len(events) != 2 || events[0].Kind() != "request" || events[1].Kind() != wantKind {
		t.Fatalf("got events %v, want a request and a %s", events, wantKind)
	}
	return events[1]
}

// TestLocalServers runs the agent in front of Ollama and llama.cpp.
func TestLocalServers(t *testing.T) {
	requireInstalled(t, localModelFile)
	agentBinary := buildBinary(t, "agent")

	for _, tc := range localServers {
		t.Run(tc.name, func(t *testing.T) {
			server := tc.start(t)
			t.Run("management calls", func(t *testing.T) {
				testManagementCalls(t, startAgent(t, agentBinary, server.url), tc.managementCalls)
			})
			for name, api := range tc.apis {
				for mode, stream := range map[string]bool{"unary": false, "stream": true} {
					t.Run(name+"/"+mode, func(t *testing.T) {
						testGeneration(t, startAgent(t, agentBinary, server.url), api, stream)
					})
				}
			}
			for name, api := range tc.apis {
				t.Run(name+"/killed", func(t *testing.T) {
					victim := server
					if !tc.restartsModel {
						victim = tc.start(t)
					}
					testKilledModel(t, startAgent(t, agentBinary, victim.url), api, victim.modelPID(t))
				})
			}
		})
	}
}

// testManagementCalls verifies that each call reaches the server, produces no event, and is counted as filtered.
func testManagementCalls(t *testing.T, harness *agenttest.Harness, calls []managementCall) {
	// Both the request event and the response event are counted.
	const eventsPerCall = 2
	var filteredBefore uint64
	for _, call := range calls {
		resp, body := harness.Do(call.method, call.path, nil, strings.NewReader(call.body))
		if resp.StatusCode != call.wantStatus {
			t.Errorf("%s %s: got status %d, want %d: %.200s",
				call.method, call.path, resp.StatusCode, call.wantStatus, body)
		}
		filtered := harness.WaitIdle().Events.Filtered["path"]
		if got := filtered - filteredBefore; got != eventsPerCall {
			t.Errorf("%s %s: got %d filtered events, want %d", call.method, call.path, got, eventsPerCall)
		}
		filteredBefore = filtered
	}
	for _, event := range exchangeEvents(harness) {
		t.Errorf("got a %s event for %s, want none", event.Kind(), event.Subject())
	}
}

// testGeneration verifies that the response event has the body and the token counts that the client received.
// A stream must be merged.
func testGeneration(t *testing.T, harness *agenttest.Harness, api generationAPI, stream bool) {
	request := api.request(shortTokens, stream)
	status, body := harness.Post(request.path, request.body)
	if status != http.StatusOK {
		t.Fatalf("got status %d, want 200: %s", status, body)
	}
	input, output := api.reportedUsage(t, body)
	if input == 0 || output != shortTokens {
		t.Fatalf("got %d input and %d output tokens, want some and %d:\n%s", input, output, shortTokens, body)
	}

	event := requireOutcome(t, harness, "response")
	wantData := []byte(body)
	if stream {
		var err error
		if wantData, err = contents.Merge(payload.ForPath(request.path), payload.Body{Data: wantData}); err != nil {
			t.Fatalf("merge the stream: %v\n%s", err, body)
		}
	}
	if string(event.Data()) != string(wantData) {
		t.Errorf("got data:\n%s\nwant:\n%s", event.Data(), wantData)
	}
	for name, want := range map[string]string{
		"genaiinputtokens":   strconv.Itoa(input),
		"genaioutputtokens":  strconv.Itoa(output),
		"genairesponsemodel": localModelName,
	} {
		if got := event.Attribute(name); got != want {
			t.Errorf("got %s %q, want %q:\n%s", name, got, want, body)
		}
	}
	for _, name := range []string{"genaifirstchunkms", "genaifirsttokenms"} {
		if isSet := event.Attribute(name) != ""; isSet != stream {
			t.Errorf("got %s: %t, want %t", name, isSet, stream)
		}
	}
}

// testKilledModel kills the model after the first line of a long stream, and expects a failure event.
func testKilledModel(t *testing.T, harness *agenttest.Harness, api generationAPI, modelPID int) {
	request := api.request(longTokens, true)
	resp, err := http.Post(harness.URL+request.path, "application/json", strings.NewReader(request.body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	reader := bufio.NewReader(resp.Body)
	firstLine, err := reader.ReadString('\n')
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("got %s, first line %q and error %v, want a stream", resp.Status, firstLine, err)
	}

	if err := syscall.Kill(modelPID, syscall.SIGKILL); err != nil {
		t.Fatalf("kill the model: %v", err)
	}
	// Ollama ends the body cleanly, whereas llama.cpp's connection breaks.
	_, err = io.Copy(io.Discard, reader)
	t.Logf("the client's read ended with error: %v", err)

	event := requireOutcome(t, harness, "failure")
	if got := event.Attribute("statuscode"); got != "200" {
		t.Errorf("got statuscode %q, want 200", got)
	}
}
