//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/template"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

const (
	batchRequests = 2000
	// batchHoldTime is twice the time in which the probes of llmPodSpec fail and the kubelet kills the model.
	batchHoldTime = 20 * time.Second

	// llmServingPort is where the clients of an LLMInferenceService connect. llmMovedPort is where the config moves vLLM.
	llmServingPort = 8000
	llmMovedPort   = 8002
)

// llmPodSpec has the container, the port and the kinds of probes of KServe's config-llm-template.yaml. Its probes fail
// sooner.
const llmPodSpec = `
terminationGracePeriodSeconds: 1
containers:
- name: main
  image: ko://model
  command: [/ko-app/model, --port=8000]
  startupProbe: {httpGet: {path: /v2/health/ready, port: 8000}, periodSeconds: 1, failureThreshold: 60}
  livenessProbe: {httpGet: {path: /v2/health/live, port: 8000}, periodSeconds: 1, timeoutSeconds: 3}
  readinessProbe: {httpGet: {path: /v2/health/ready, port: 8000}, periodSeconds: 1, timeoutSeconds: 3}
volumes: [{name: tls-certs, emptyDir: {}}]`

// TestTwinBatch keeps 2,000 requests open in a pod with and without config/llminferenceservice. The test merges the
// config into the pod, so it needs no KServe. It must not run in parallel, because the probes would fail on a busy node.
func TestTwinBatch(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createSubscriber("all")
	ns.kubectl("create", "configmap", "sidenote", `--from-literal=settings=sink: {url: "http://all"}`)
	config := renderLLMConfig(t, ns.name)

	const smallSidecar = "initContainers: [{name: sidenote-agent, resources: {limits: {memory: 128Mi}}}]"
	tests := []struct {
		name string
		// patches are merged into llmPodSpec.
		patches   []string
		modelPort int
		// isTooSmall is set if the sidecar cannot forward the whole batch at once.
		isTooSmall bool
	}{
		{name: "plain", modelPort: llmServingPort},
		{name: "logged", patches: []string{config}, modelPort: llmMovedPort},
		{name: "small", patches: []string{config, smallSidecar}, modelPort: llmMovedPort, isTooSmall: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			pod := batchPod{testNamespace: *ns, pod: tc.name, modelPort: tc.modelPort}
			pod.t = t
			pod.create(tc.patches)
			wantHeld := batchRequests
			if tc.isTooSmall {
				wantHeld = pod.requestLimit()
				if wantHeld >= batchRequests {
					t.Fatalf("the sidecar forwards %d requests, so it is not too small", wantHeld)
				}
			}

			got := pod.observeBatch()

			want := fmt.Sprintf("held by the model: %d, restarts: 0, always ready: true, failed requests: 0", wantHeld)
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// renderLLMConfig returns the pod spec of the LLMInferenceServiceConfig sidenote. As KServe does, it evaluates the
// config's JSON as a Go template.
func renderLLMConfig(t *testing.T, namespace string) string {
	t.Helper()
	manifest, err := runCommand("", "ko", "resolve", "--sbom=none", "-f", "config/llminferenceservice/sidenote.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var config struct {
		Spec struct{ Template json.RawMessage }
	}
	if err := yaml.Unmarshal([]byte(manifest), &config); err != nil {
		t.Fatalf("decode the config: %v", err)
	}

	var rendered strings.Builder
	err = template.Must(template.New("config").Parse(string(config.Spec.Template))).Execute(&rendered, map[string]any{
		"ObjectMeta":   metav1.ObjectMeta{Name: "my-llm", Namespace: namespace},
		"GlobalConfig": map[string]bool{"EnableTLS": false},
	})
	if err != nil {
		t.Fatalf("evaluate the config: %v", err)
	}
	return rendered.String()
}

// batchPod is one of the twins of TestTwinBatch.
type batchPod struct {
	testNamespace
	pod string
	// modelPort reaches the model without the sidecar.
	modelPort int
}

// create merges YAML patches into llmPodSpec, and waits until such a pod is ready.
func (p *batchPod) create(patches []string) {
	p.t.Helper()
	spec := []byte("{}")
	for _, patch := range append([]string{llmPodSpec}, patches...) {
		patchJSON, err := yaml.YAMLToJSON([]byte(patch))
		if err == nil {
			spec, err = strategicpatch.StrategicMergePatch(spec, patchJSON, corev1.PodSpec{})
		}
		if err != nil {
			p.t.Fatalf("merge %s: %v", patch, err)
		}
	}

	p.apply(fmt.Sprintf(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": %q}, "spec": %s}`, p.pod, spec))
	p.t.Cleanup(func() {
		if !p.t.Failed() {
			p.kubectl("delete", "pod", p.pod, "--wait=false") // The next twin needs its CPU request.
		}
	})
	p.waitForReady("pod/" + p.pod)
}

// requestLimit returns how many requests the sidecar forwards at once.
func (p *batchPod) requestLimit() int {
	p.t.Helper()
	var status admin.Status
	if err := json.Unmarshal(p.get(9082, "/status"), &status); err != nil {
		p.t.Fatalf("decode the sidecar's status: %v", err)
	}
	return int(status.RequestLimit)
}

// observeBatch has the model hold the batch for batchHoldTime, and describes what happened. If the whole batch
// reaches the model, /metrics must be served meanwhile.
func (p *batchPod) observeBatch() string {
	p.t.Helper()
	before := p.status()
	client := p.pod + "-client"
	p.kubectl("run", client, "--image="+p.imageRef("batch"), "--restart=Never", "--",
		"--url=http://"+net.JoinHostPort(before.PodIP, strconv.Itoa(llmServingPort))+"/v1/chat/completions",
		"--requests="+strconv.Itoa(batchRequests))
	p.waitFor("the batch to begin", func() error {
		if held := p.get(p.modelPort, "/fault/held"); string(held) == "0" {
			return fmt.Errorf("the model holds %s requests", held)
		}
		return nil
	})

	time.Sleep(batchHoldTime)
	held := p.get(p.modelPort, "/fault/held")
	if string(held) == strconv.Itoa(batchRequests) {
		p.get(llmServingPort, "/metrics")
	}
	p.kubectl("create", "--raw", fmt.Sprintf("/api/v1/namespaces/%s/pods/%s:%d/proxy/fault/release",
		p.name, p.pod, p.modelPort), "--filename=-")
	p.kubectl("wait", "pod/"+client, "--for=jsonpath={.status.phase}=Succeeded", "--timeout=5m")

	after := p.status()
	var restarts int32
	for _, container := range slices.Concat(after.InitContainerStatuses, after.ContainerStatuses) {
		restarts += container.RestartCount
	}
	return fmt.Sprintf("held by the model: %s, restarts: %d, always ready: %t, failed requests: %s",
		held, restarts, readySince(after).Equal(readySince(before)), p.kubectl("logs", client))
}

// get requests a path from a port of the pod. It retries, because the kubelet may be restarting the model.
func (p *batchPod) get(port int, path string) (body []byte) {
	p.t.Helper()
	p.waitFor("a response to "+path, func() (err error) {
		body, err = p.getFromPod(p.pod, port, path)
		return err
	})
	return body
}

func (p *batchPod) status() corev1.PodStatus {
	p.t.Helper()
	object, err := p.kubeClient.CoreV1().Pods(p.name).Get(p.t.Context(), p.pod, metav1.GetOptions{})
	if err != nil {
		p.t.Fatalf("get pod %s: %v", p.pod, err)
	}
	return object.Status
}

// readySince returns when a pod last became ready, or the zero time if it is not ready.
func readySince(status corev1.PodStatus) time.Time {
	for _, condition := range status.Conditions {
		if condition.Type == corev1.PodReady && condition.Status == corev1.ConditionTrue {
			return condition.LastTransitionTime.Time
		}
	}
	return time.Time{}
}
