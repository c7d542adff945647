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

// TestEveryModelHasEvents runs the containers of KServe's pods on the loopback: vLLM's with its own script, and the
// agent's.
func TestEveryModelHasEvents(t *testing.T) {
	agent := filepath.Join(t.TempDir(), "agent")
	if output, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../..", "-o", agent, "./cmd/agent").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	const model = "baseRefs: [{name: sidenote}], model: {uri: hf://my-org/my-llm, name: my-llm}"
	const onCPU = `, template: {containers: [{name: main,
  args: [--host=127.0.0.1, --dtype=float32, --enforce-eager, --max-model-len=448, --kv-cache-memory-bytes=500M],
  env: [{name: VLLM_NO_USAGE_STATS, value: "1"}, {name: VLLM_HOST_IP, value: 127.0.0.1}]}]}`
	for _, test := range []struct {
		name, spec string
		secure     bool
		// port is the one of the pod that the gateway, or llm-d's sidecar, asks.
		port string
		// silent says that the model serves without events.
		silent bool
		// real is the version of KServe with which vLLM itself runs. It takes minutes to start, so the others have a stand-in.
		real string
	}{
		{name: "single node", spec: model, port: "8000"},
		{name: "prefill and decode", spec: model + ", prefill: {}", port: "8001"},
		{name: "data parallel", spec: model + ", parallelism: {data: 2, dataLocal: 1}, worker: {containers: []}", port: "8000"},
		{name: "arguments of the user", spec: model + ", template: {containers: [{name: main, args: [--max-model-len=4096]}]}", port: "8000"},
		{name: "the variable of the user", spec: model + ", template: {containers: [{name: main, env: [{name: VLLM_ADDITIONAL_ARGS, value: --max-model-len=4096}]}]}", port: "8000"},
		{
			name: "both of the user", port: "8000", silent: true,
			spec: model + ", template: {containers: [{name: main, args: [--seed=1], env: [{name: VLLM_ADDITIONAL_ARGS, value: --max-model-len=4096}]}]}",
		},
		{name: "prefill and decode with TLS", spec: model + ", prefill: {}", secure: true, port: "8001"},
		{name: "TLS", spec: model, secure: true, port: "8000"},
		{name: "on a CPU", spec: model + onCPU, port: "8000", real: "v0.19.0"},
		{name: "on a CPU with TLS", spec: model + onCPU, secure: true, port: "8000", real: "v0.20.0"},
	} {
		for _, version := range []string{"v0.19.0", "v0.20.0"} {
			t.Run(test.name+"/"+version, func(t *testing.T) {
				events := new(sink)
				broker := httptest.NewServer(events)
				t.Cleanup(broker.Close)
				folder := t.TempDir()
				install(t, folder, test.real == version)
				places := []string{
					"http://broker-ingress.knative-eventing.svc.cluster.local", broker.URL,
					"/etc/sidenote", folder, "/var/run/kserve/tls", folder,
					"/mnt/models", *installed + "/vllm/chat", `"/home"`, `"` + folder + `"`,
				}
				ports := make(map[string]string)
				for _, port := range []string{"8000", "8001", "8002"} {
					ports[port] = free(t)
					places = append(places, port, ports[port])
				}
				made := pod(t, version, "{"+test.spec+"}", test.secure, folder)
				text, err := json.Marshal(made)
				if err != nil {
					t.Fatal(err)
				}
				made = read[corev1.PodSpec](t, []byte(strings.NewReplacer(places...).Replace(string(text))))
				run(t, folder, agent, made)

				address := "http://127.0.0.1:" + ports[test.port]
				if test.secure {
					address = strings.Replace(address, "http", "https", 1)
				}
				ask(t, http.MethodGet, address+"/health", "")
				ask(t, http.MethodGet, address+"/metrics", "")
				ask(t, http.MethodPost, address+"/v1/chat/completions", `{"model": "my-llm", "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 1}`)
				want := []string{`request my-llm team-a risk\EU`, `response my-llm team-a risk\EU 1`}
				if test.silent {
					want = nil
					eventually(t, "the agent says that it waits", func() bool {
						return strings.Contains(string(file(t, folder+"/sidenote-agent.log")), "the agent waits for the model")
					})
				}
				eventually(t, "the events have arrived", func() bool { return len(events.all()) >= len(want) })
				if got := events.all(); !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		}
	}
}

// sink keeps what the events of predictions say.
type sink struct {
	mu   sync.Mutex
	seen []string
}

func (s *sink) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	kind := strings.TrimPrefix(r.Header.Get("Ce-Type"), "io.kubeflow.serving.inference.")
	if kind == "report" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen = append(s.seen, strings.TrimSpace(fmt.Sprintln(kind, r.Header.Get("Ce-Source"), r.Header.Get("Ce-Namespace"), r.Header.Get("Ce-Team"), r.Header.Get("Ce-Genaioutputtokens"))))
}

func (s *sink) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.seen))
}

func free(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return port
}

// run runs the agent and vLLM as a pod's containers say, until the test ends.
func run(t *testing.T, folder, agent string, pod *corev1.PodSpec) {
	t.Helper()
	for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
		var command *exec.Cmd
		switch container.Name {
		case "sidenote-agent":
			command = exec.Command(agent, append(container.Args, "--admin-port=0")...)
		case "main":
			line := append(container.Command, container.Args...)
			command = exec.Command(line[0], line[1:]...)
			command.Env = append(os.Environ(), "PATH="+folder+":"+os.Getenv("PATH"), "LWS_LEADER_ADDRESS=127.0.0.1")
			for _, variable := range container.Env {
				command.Env = append(command.Env, variable.Name+"="+variable.Value)
			}
		default:
			continue
		}
		log, err := os.Create(filepath.Join(folder, container.Name+".log"))
		if err != nil {
			t.Fatal(err)
		}
		command.Stdout, command.Stderr = log, log
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = command.Process.Signal(syscall.SIGTERM) // vLLM ends its workers.
			_ = command.Wait()
			if t.Failed() {
				t.Logf("%s:\n%s", container.Name, file(t, log.Name()))
			}
		})
	}
}

// ask asks until there is an answer.
func ask(t *testing.T, method, address, body string) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	eventually(t, method+" "+address, func() bool {
		request, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Content-Type", "application/json")
		response, err := client.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %s", method, address, response.Status)
		}
		return true
	})
}

// eventually waits until a condition holds. Its limit ends a test that hangs.
func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(15 * time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not seen:", what)
		}
	}
}
