/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llminferenceservice

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	agentContainerName = "sidenote-agent"
	vllmContainerName  = "main"

	// hangTimeout only stops a test that hangs. It must allow for vLLM starting on a CPU.
	hangTimeout = 15 * time.Minute
)

var kserveVersions = []string{"v0.19.0", "v0.20.0"}

// cpuTemplate configures vLLM to run on a CPU.
const cpuTemplate = `template: {containers: [{name: main,
  args: [--host=127.0.0.1, --dtype=float32, --enforce-eager, --max-model-len=448, --kv-cache-memory-bytes=500M],
  env: [{name: VLLM_NO_USAGE_STATS, value: "1"}, {name: VLLM_HOST_IP, value: 127.0.0.1}]}]}`

type podTestCase struct {
	name string
	// extraSpec has additional fields of the LLMInferenceService's spec, in YAML flow style.
	extraSpec string
	enableTLS bool
	// servingPort is the pod's port that the gateway, or llm-d's routing sidecar, sends requests to.
	servingPort string
	// bypassesAgent is set if vLLM itself listens on servingPort. The model then serves, but there are no events.
	bypassesAgent bool
	// realVLLMWith is the KServe version for which the real vLLM runs. It takes minutes to start, so all other
	// combinations use fakevllm.
	realVLLMWith string
}

// TestPodSendsEvents runs the agent and vLLM containers of KServe's pods as local processes, and verifies the events of
// a chat completion.
func TestPodSendsEvents(t *testing.T) {
	binDir := t.TempDir()
	for _, packageDir := range []string{"../../../cmd/agent", "fakevllm"} {
		build := exec.CommandContext(t.Context(), "go", "build", "-C", packageDir, "-o", binDir, ".")
		if output, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build %s: %v: %s", packageDir, err, output)
		}
	}

	const additionalArgsEnv = "env: [{name: VLLM_ADDITIONAL_ARGS, value: --max-model-len=4096}]"
	tests := []podTestCase{
		{
			name:        "single node",
			servingPort: "8000",
		},
		{
			name:        "prefill and decode",
			extraSpec:   "prefill: {}",
			servingPort: "8001",
		},
		{
			name:        "data parallel",
			extraSpec:   "parallelism: {data: 2, dataLocal: 1}, worker: {containers: []}",
			servingPort: "8000",
		},
		{
			name:        "user sets args",
			extraSpec:   "template: {containers: [{name: main, args: [--max-model-len=4096]}]}",
			servingPort: "8000",
		},
		{
			name:        "user sets VLLM_ADDITIONAL_ARGS",
			extraSpec:   "template: {containers: [{name: main, " + additionalArgsEnv + "}]}",
			servingPort: "8000",
		},
		{
			// This overrides both places in which sidenote.yaml moves vLLM to another port.
			name:          "user sets args and VLLM_ADDITIONAL_ARGS",
			extraSpec:     "template: {containers: [{name: main, args: [--seed=1], " + additionalArgsEnv + "}]}",
			servingPort:   "8000",
			bypassesAgent: true,
		},
		{
			name:        "prefill and decode with TLS",
			extraSpec:   "prefill: {}",
			enableTLS:   true,
			servingPort: "8001",
		},
		{
			name:        "TLS",
			enableTLS:   true,
			servingPort: "8000",
		},
		{
			name:         "CPU",
			extraSpec:    cpuTemplate,
			servingPort:  "8000",
			realVLLMWith: "v0.19.0",
		},
		{
			name:         "CPU with TLS",
			extraSpec:    cpuTemplate,
			enableTLS:    true,
			servingPort:  "8000",
			realVLLMWith: "v0.20.0",
		},
	}
	for _, tc := range tests {
		for _, kserveVersion := range kserveVersions {
			t.Run(tc.name+"/"+kserveVersion, func(t *testing.T) {
				runPodTest(t, tc, kserveVersion, binDir)
			})
		}
	}
}

func runPodTest(t *testing.T, tc podTestCase, kserveVersion, binDir string) {
	sink := new(recordingSink)
	broker := httptest.NewServer(sink)
	t.Cleanup(broker.Close)

	dir := t.TempDir()
	installVLLMCommand(t, dir, binDir, tc.realVLLMWith == kserveVersion)

	spec := "baseRefs: [{name: sidenote}], model: {uri: hf://my-org/my-llm, name: my-llm}"
	if tc.extraSpec != "" {
		spec += ", " + tc.extraSpec
	}
	podSpec := renderPod(t, renderOptions{
		kserveVersion: kserveVersion,
		spec:          "{" + spec + "}",
		enableTLS:     tc.enableTLS,
		certDir:       dir,
	})
	podSpec, localPorts := adaptToLocalhost(t, podSpec, dir, broker.URL)
	startContainers(t, podSpec, dir, filepath.Join(binDir, "agent"))

	scheme := "http"
	if tc.enableTLS {
		scheme = "https"
	}
	baseURL := scheme + "://127.0.0.1:" + localPorts[tc.servingPort]
	sendRequest(t, http.MethodGet, baseURL+"/health", "")
	sendRequest(t, http.MethodGet, baseURL+"/metrics", "")
	sendRequest(t, http.MethodPost, baseURL+"/v1/chat/completions",
		`{"model": "my-llm", "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 1}`)

	want := []string{`request my-llm team-a risk\EU`, `response my-llm team-a risk\EU 1`}
	if tc.bypassesAgent {
		want = nil
		waitFor(t, "the agent to log that it is waiting for the model", func() bool {
			agentLog := readFile(t, containerLogPath(dir, agentContainerName))
			return strings.Contains(string(agentLog), "waiting for the model server")
		})
	}
	waitFor(t, "events", func() bool { return len(sink.summaries()) >= len(want) })
	if got := sink.summaries(); !slices.Equal(got, want) {
		t.Errorf("got events %q, want %q", got, want)
	}
}

// adaptToLocalhost returns a copy of the pod spec that refers to the given Broker, to dir instead of its volumes, and
// to free ports. The map translates the original ports to the new ones.
func adaptToLocalhost(
	t *testing.T, podSpec *corev1.PodSpec, dir, brokerURL string,
) (*corev1.PodSpec, map[string]string) {
	t.Helper()
	replacements := []string{
		"http://broker-ingress.knative-eventing.svc.cluster.local", brokerURL,
		"/etc/sidenote", dir,
		"/var/run/kserve/tls", dir,
		"/mnt/models", *installDir + "/vllm/chat",
		`"/home"`, `"` + dir + `"`,
	}
	localPorts := make(map[string]string)
	for _, port := range []string{"8000", "8001", "8002"} {
		localPorts[port] = freePort(t)
		replacements = append(replacements, port, localPorts[port])
	}

	podJSON, err := json.Marshal(podSpec)
	if err != nil {
		t.Fatal(err)
	}
	localJSON := strings.NewReplacer(replacements...).Replace(string(podJSON))
	return decodeYAML[corev1.PodSpec](t, []byte(localJSON)), localPorts
}

func freePort(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return port
}

// startContainers starts the pod's agent and vLLM containers as local processes, and ignores its other containers. dir
// must contain the vllm command.
func startContainers(t *testing.T, podSpec *corev1.PodSpec, dir, agentBinary string) {
	t.Helper()
	for _, container := range slices.Concat(podSpec.InitContainers, podSpec.Containers) {
		var cmd *exec.Cmd
		switch container.Name {
		case agentContainerName:
			cmd = exec.Command(agentBinary, append(container.Args, "--admin-port=0")...)
		case vllmContainerName:
			argv := slices.Concat(container.Command, container.Args)
			cmd = exec.Command(argv[0], argv[1:]...)
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "LWS_LEADER_ADDRESS=127.0.0.1")
			for _, envVar := range container.Env {
				cmd.Env = append(cmd.Env, envVar.Name+"="+envVar.Value)
			}
		default:
			continue
		}
		startProcess(t, cmd, containerLogPath(dir, container.Name))
	}
}

func containerLogPath(dir, containerName string) string {
	return filepath.Join(dir, containerName+".log")
}

// startProcess starts cmd with its output in logPath, and stops it after the test.
func startProcess(t *testing.T, cmd *exec.Cmd, logPath string) {
	t.Helper()
	logFile, err := os.Create(logPath)
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", cmd.Path, err)
	}

	t.Cleanup(func() {
		// SIGTERM lets vLLM shut down its workers.
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", filepath.Base(logPath), readFile(t, logPath))
		}
	})
}

// recordingSink is an event sink that records a summary of every event except reports.
type recordingSink struct {
	mu     sync.Mutex
	events []string
}

func (s *recordingSink) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	kind := strings.TrimPrefix(r.Header.Get("Ce-Type"), "io.kubeflow.serving.inference.")
	if kind == "report" {
		return
	}
	summary := fmt.Sprintf("%s %s %s %s %s", kind, r.Header.Get("Ce-Source"), r.Header.Get("Ce-Namespace"),
		r.Header.Get("Ce-Team"), r.Header.Get("Ce-Genaioutputtokens"))

	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, strings.TrimSpace(summary))
}

// summaries returns "<kind> <source> <namespace> <team> [<output tokens>]" for each event, sorted.
func (s *recordingSink) summaries() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.events))
}

// sendRequest retries a request until the server responds. The status must be 200.
func sendRequest(t *testing.T, method, url, body string) {
	t.Helper()
	client := http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
	}
	waitFor(t, "a response to "+method+" "+url, func() bool {
		req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")

		resp, err := client.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: got status %s, want 200", method, url, resp.Status)
		}
		return true
	})
}

// waitFor polls condition until it returns true, and fails the test after hangTimeout.
func waitFor(t *testing.T, description string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(hangTimeout)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", description)
		}
		time.Sleep(10 * time.Millisecond)
	}
}
