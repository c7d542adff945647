/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llminferenceservice

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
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
	agentContainerName   = "sidenote-agent"
	routingContainerName = "llm-d-routing-sidecar"
	vllmContainerName    = "main"

	// agentReadiness is the key of the agent's readiness probe in probeURLs.
	agentReadiness = agentContainerName + " readiness"

	// servingPort is the pod's port that KServe's Service and gateway send requests to.
	servingPort = "8000"

	chatRequest = `{"model": "my-llm", "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 1}`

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
	// isDisaggregated adds prefill and the config that it requires.
	isDisaggregated bool
	// keepsServingPort is set if another container listens on servingPort. The pod then does not become ready.
	keepsServingPort bool
	// realVLLMWith is the KServe version for which the real vLLM runs. It takes minutes to start, so all other
	// combinations use fakevllm.
	realVLLMWith string
}

// TestPodSendsEvents runs the containers of KServe's pods as local processes, and verifies the events of chat
// completions.
func TestPodSendsEvents(t *testing.T) {
	binDir := t.TempDir()
	for _, packageDir := range []string{"../../../cmd/agent", "fakevllm"} {
		build := exec.CommandContext(t.Context(), "go", "build", "-C", packageDir, "-o", binDir, ".")
		if output, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build %s: %v: %s", packageDir, err, output)
		}
	}

	const additionalArgsEnv = "env: [{name: VLLM_ADDITIONAL_ARGS, value: --max-model-len=4096}]"
	const dataParallel = "parallelism: {data: 2, dataLocal: 1}, worker: {containers: []}"
	const routingArgs = "initContainers: [{name: llm-d-routing-sidecar, args: [--zap-log-level=debug]}]"
	tests := []podTestCase{
		{
			name: "single node",
		},
		{
			name:      "data parallel",
			extraSpec: dataParallel,
		},
		{
			name:      "user sets args",
			extraSpec: "template: {containers: [{name: main, args: [--max-model-len=4096]}]}",
		},
		{
			name:      "user sets VLLM_ADDITIONAL_ARGS",
			extraSpec: "template: {containers: [{name: main, " + additionalArgsEnv + "}]}",
		},
		{
			// This overrides both places in which sidenote.yaml moves vLLM to another port.
			name:             "user sets args and VLLM_ADDITIONAL_ARGS",
			extraSpec:        "template: {containers: [{name: main, args: [--seed=1], " + additionalArgsEnv + "}]}",
			keepsServingPort: true,
		},
		{
			name:      "TLS",
			enableTLS: true,
		},
		{
			name:            "disaggregated",
			isDisaggregated: true,
		},
		{
			name:            "disaggregated with TLS",
			isDisaggregated: true,
			enableTLS:       true,
		},
		{
			name:            "disaggregated and data parallel",
			isDisaggregated: true,
			extraSpec:       dataParallel,
		},
		{
			name:            "disaggregated and user sets args",
			isDisaggregated: true,
			extraSpec:       "template: {containers: [{name: main, args: [--seed=1]}]}",
		},
		{
			name:            "disaggregated and user sets VLLM_ADDITIONAL_ARGS",
			isDisaggregated: true,
			extraSpec:       "template: {containers: [{name: main, " + additionalArgsEnv + "}]}",
		},
		{
			name:             "disaggregated and user sets the routing sidecar's args",
			isDisaggregated:  true,
			extraSpec:        "template: {containers: [{name: main}], " + routingArgs + "}",
			keepsServingPort: true,
		},
		{
			name:         "CPU",
			extraSpec:    cpuTemplate,
			realVLLMWith: "v0.19.0",
		},
		{
			name:         "CPU with TLS",
			extraSpec:    cpuTemplate,
			enableTLS:    true,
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

	spec := "model: {uri: hf://my-org/my-llm, name: my-llm}"
	if tc.isDisaggregated {
		spec += ", baseRefs: [{name: sidenote}, {name: sidenote-disaggregated}], prefill: {}"
	} else {
		spec += ", baseRefs: [{name: sidenote}]"
	}
	if tc.extraSpec != "" {
		spec += ", " + tc.extraSpec
	}
	podSpec := renderPod(t, renderOptions{
		kserveVersion: kserveVersion,
		spec:          "{" + spec + "}",
		enableTLS:     tc.enableTLS,
		certDir:       dir,
	})
	assertProbes(t, podSpec, tc)
	podSpec, localPorts := adaptToLocalhost(t, podSpec, dir, broker.URL)
	// Native sidecars stop in reverse order. An agent that is stopped before its target waits for further requests,
	// which would use up the pod's grace period.
	if first := podSpec.InitContainers[0].Name; first != agentContainerName {
		t.Errorf("got %s as the first init container, want %s", first, agentContainerName)
	}
	stopPod := startContainers(t, podSpec, dir, binDir, localPorts["9082"])
	if tc.keepsServingPort {
		waitFor(t, "the agent to log that it is waiting for the model", func() bool {
			agentLog := readFile(t, containerLogPath(dir, agentContainerName))
			return strings.Contains(string(agentLog), "waiting for the model server")
		})
		readiness := request{method: http.MethodGet, url: probeURLs(podSpec)[agentReadiness]}
		sendRequest(t, readiness, http.StatusServiceUnavailable)
		return
	}
	waitForProbes(t, podSpec)

	scheme := "http"
	if tc.enableTLS {
		scheme = "https"
	}
	baseURL := scheme + "://127.0.0.1:" + localPorts[servingPort]
	sendRequest(t, request{method: http.MethodGet, url: baseURL + "/metrics"}, http.StatusOK)

	chat := request{method: http.MethodPost, url: baseURL + "/v1/chat/completions", body: chatRequest}
	const requestEvent = `request my-llm team-a risk\EU ` + chatRequest
	want := []string{requestEvent, `response my-llm team-a risk\EU 1`}
	if tc.isDisaggregated {
		chat.prefiller = startPrefiller(t, tc.enableTLS, http.StatusInternalServerError)
		sendRequest(t, chat, http.StatusInternalServerError)
		want = append([]string{`failure my-llm team-a risk\EU`, requestEvent}, want...)

		chat.prefiller = startPrefiller(t, tc.enableTLS, http.StatusOK)
	}
	sendRequest(t, chat, http.StatusOK)

	stopPod() // The agent delivers all its events before it exits.
	if got := sink.summaries(); !slices.Equal(got, want) {
		t.Errorf("got events %q, want %q", got, want)
	}
}

// startPrefiller starts a stand-in for a prefill pod that responds with status, and returns its address.
func startPrefiller(t *testing.T, enableTLS bool, status int) string {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
	}))
	if enableTLS {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// assertProbes checks that each container is probed on its own port, and that KServe's path and scheme are kept.
func assertProbes(t *testing.T, podSpec *corev1.PodSpec, tc podTestCase) {
	t.Helper()
	health := func(port string) string {
		if tc.enableTLS {
			return "HTTPS://127.0.0.1:" + port + "/health"
		}
		return "HTTP://127.0.0.1:" + port + "/health"
	}
	want := map[string]string{agentReadiness: "HTTP://127.0.0.1:9082/readyz"}
	vllmPort := "8002"
	if tc.isDisaggregated {
		vllmPort = "8001"
		want[routingContainerName+" liveness"] = health("8002")
		want[routingContainerName+" readiness"] = health("8002")
	}
	for _, kind := range []string{"startup", "liveness", "readiness"} {
		want[vllmContainerName+" "+kind] = health(vllmPort)
	}

	if got := probeURLs(podSpec); !maps.Equal(got, want) {
		t.Fatalf("got probes %v, want %v", got, want)
	}
}

// probeURLs returns the URL of each probe of a pod, by keys such as "main liveness".
func probeURLs(podSpec *corev1.PodSpec) map[string]string {
	urls := make(map[string]string)
	for _, c := range slices.Concat(podSpec.InitContainers, podSpec.Containers) {
		probes := map[string]*corev1.Probe{
			"startup":   c.StartupProbe,
			"liveness":  c.LivenessProbe,
			"readiness": c.ReadinessProbe,
		}
		for kind, probe := range probes {
			if probe != nil {
				get := probe.HTTPGet
				scheme := cmp.Or(get.Scheme, corev1.URISchemeHTTP)
				urls[c.Name+" "+kind] = fmt.Sprintf("%s://127.0.0.1:%d%s", scheme, get.Port.IntValue(), get.Path)
			}
		}
	}
	return urls
}

// waitForProbes waits until each probe of a pod has passed.
func waitForProbes(t *testing.T, podSpec *corev1.PodSpec) {
	t.Helper()
	urls := probeURLs(podSpec)
	delete(urls, agentReadiness)
	for _, url := range urls {
		sendRequest(t, request{method: http.MethodGet, url: url}, http.StatusOK)
	}
	// The agent responds with an error until it has noticed its target.
	waitFor(t, "the agent to become ready", func() bool {
		resp, err := http.Get(probeURLs(podSpec)[agentReadiness]) //nolint:noctx // The agent responds at once.
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
}

// adaptToLocalhost returns a copy of the pod spec that refers to the given Broker, to dir instead of its volumes, and
// to free ports. The map translates the original ports to the new ones.
func adaptToLocalhost(
	t *testing.T, podSpec *corev1.PodSpec, dir, brokerURL string,
) (*corev1.PodSpec, map[string]string) {
	t.Helper()
	replacements := []string{
		"http://broker-ingress.knative-eventing.svc", brokerURL,
		"/etc/sidenote", dir,
		"/var/run/kserve/tls", dir,
		"/mnt/models", *installDir + "/vllm/chat",
		`"/home"`, `"` + dir + `"`,
	}
	localPorts := make(map[string]string)
	for _, port := range []string{"8000", "8001", "8002", "9082"} {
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

// startContainers starts the pod's sidecars and vLLM as local processes, and ignores its other containers. dir must
// contain the vllm command. stopPod stops them one by one in reverse order, as the kubelet does.
func startContainers(t *testing.T, podSpec *corev1.PodSpec, dir, binDir, adminPort string) (stopPod func()) {
	t.Helper()
	var stops []func()
	for _, container := range slices.Concat(podSpec.InitContainers, podSpec.Containers) {
		var cmd *exec.Cmd
		switch container.Name {
		case agentContainerName:
			cmd = exec.Command(filepath.Join(binDir, "agent"), append(container.Args, "--admin-port="+adminPort)...)
		case routingContainerName:
			args := slices.Concat([]string{"--host=127.0.0.1"}, container.Command[1:], container.Args)
			cmd = exec.Command(filepath.Join(binDir, "fakevllm"), args...)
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
		stops = append(stops, startProcess(t, cmd, containerLogPath(dir, container.Name)))
	}
	return func() {
		for _, stop := range slices.Backward(stops) {
			stop()
		}
	}
}

func containerLogPath(dir, containerName string) string {
	return filepath.Join(dir, containerName+".log")
}

// startProcess starts cmd with its output in logPath, and stops it after the test unless stop was called.
func startProcess(t *testing.T, cmd *exec.Cmd, logPath string) (stop func()) {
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

	stop = sync.OnceFunc(func() {
		// SIGTERM lets vLLM shut down its workers.
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Logf("%s:\n%s", filepath.Base(logPath), readFile(t, logPath))
		}
	})
	return stop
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
	detail := r.Header.Get("Ce-Genaioutputtokens")
	if kind == "request" {
		body, _ := io.ReadAll(r.Body) // A truncated body fails the comparison.
		detail = string(body)
	}
	summary := fmt.Sprintf("%s %s %s %s %s", kind, r.Header.Get("Ce-Source"), r.Header.Get("Ce-Namespace"),
		r.Header.Get("Ce-Team"), detail)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, strings.TrimSpace(summary))
}

// summaries returns "<kind> <source> <namespace> <team> [<request body or output tokens>]" for each event, sorted.
func (s *recordingSink) summaries() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.events))
}

type request struct {
	method, url, body string
	// prefiller is the address of the prefill pod that llm-d's scheduler has chosen, if any.
	prefiller string
}

// sendRequest retries a request until the server responds.
func sendRequest(t *testing.T, r request, wantStatus int) {
	t.Helper()
	client := http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
	}
	waitFor(t, "a response to "+r.method+" "+r.url, func() bool {
		req, err := http.NewRequestWithContext(t.Context(), r.method, r.url, strings.NewReader(r.body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		if r.prefiller != "" {
			req.Header.Set("X-Prefiller-Host-Port", r.prefiller)
		}

		resp, err := client.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		if _, err := io.Copy(io.Discard, resp.Body); err != nil {
			t.Fatalf("%s %s: read the response: %v", r.method, r.url, err)
		}
		if resp.StatusCode != wantStatus {
			t.Fatalf("%s %s: got status %s, want %d", r.method, r.url, resp.Status, wantStatus)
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
