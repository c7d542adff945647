//go:build e2e && llm

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

func TestLLMServicePage(t *testing.T) {
	address, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	runPage(t, kservePage+"#llminferenceservice", append(withoutCheckSteps(t, kservePage, "broker", "trigger"),
		"iris/predictor", "my-llm",
		`{"instances":[[1,1],[-1,-1]]}`, "Hello", `{"predictions":[0.8,0.2]}`, "Hi", "8080", port)...)
}

// TestLLMServiceFaults deploys models that KServe accepts, but whose requests are not logged. sidenote check must name
// each cause first, and its remedy must bring the events.
func TestLLMServiceFaults(t *testing.T) {
	ns := newTestNamespace(t)
	cli := filepath.Join(t.TempDir(), "sidenote")
	if _, err := runCommand("", "go", "build", "-o", cli, "./cmd/sidenote"); err != nil {
		t.Fatal(err)
	}
	config, err := runCommand("", "ko", "resolve", "--sbom=none", "-f", "config/llminferenceservice")
	if err != nil {
		t.Fatal(err)
	}
	// With the config's CPU request, the pods of these models would not fit on a node with two cores.
	config = strings.Replace(config, "cpu: 500m", "cpu: 50m", 1)
	if _, err := runCommand(config, "kubectl", "--namespace="+kserveNamespace, "apply", "-f", "-"); err != nil {
		t.Fatal(err)
	}
	ns.apply(`
apiVersion: v1
kind: ConfigMap
metadata: {name: sidenote}
data: {settings: "sink: {url: stdout}"}
---
apiVersion: serving.kserve.io/v1alpha2
kind: LLMInferenceServiceConfig
metadata: {name: disaggregated}
spec: {prefill: {replicas: 1}}
`)

	const ownArgs = `template: {containers: [{name: main, ` +
		`env: [{name: VLLM_ADDITIONAL_ARGS, value: --seed=1}], args: [%s]}]}`
	tests := []struct {
		model string
		// brokenSpec and remedy are fields of the model's spec, in YAML flow style.
		brokenSpec, remedy string
		wantFailure        string
	}{
		{
			model:       "unreferenced",
			brokenSpec:  "baseRefs: []",
			remedy:      "baseRefs: [{name: sidenote}]",
			wantFailure: "baseRefs does not name the config sidenote",
		},
		{
			model:       "keeps-port",
			brokenSpec:  "baseRefs: [{name: sidenote}], " + fmt.Sprintf(ownArgs, "--enforce-eager"),
			remedy:      fmt.Sprintf(ownArgs, "--enforce-eager, --port=8002"),
			wantFailure: "vLLM has not moved to port 8002",
		},
		{
			model:       "inherits-prefill",
			brokenSpec:  "baseRefs: [{name: sidenote}, {name: disaggregated}]",
			remedy:      "baseRefs: [{name: sidenote}, {name: sidenote-disaggregated}, {name: disaggregated}]",
			wantFailure: "not in front of llm-d's routing sidecar",
		},
		{
			model:       "swapped-configs",
			brokenSpec:  "baseRefs: [{name: sidenote-disaggregated}, {name: sidenote}], prefill: {replicas: 1}",
			remedy:      "baseRefs: [{name: sidenote}, {name: sidenote-disaggregated}]",
			wantFailure: "both need port 8002",
		},
	}
	for _, tc := range tests {
		t.Run(tc.model, func(t *testing.T) {
			t.Parallel()
			model := llmService{testNamespace: &testNamespace{t: t, name: ns.name}, model: tc.model, cli: cli}
			model.create(tc.brokenSpec)
			model.waitForResult(check.Failure, tc.wantFailure)

			model.kubectl("patch", "llmisvc", tc.model, "--type=merge", "--patch=spec: {"+tc.remedy+"}")
			model.waitForResult(check.OK, "logs requests and responses")
			model.waitForEvent()
		})
	}
}

// llmService is one LLMInferenceService of a test.
type llmService struct {
	*testNamespace
	model string
	// cli is the path of the sidenote binary.
	cli string
}

func (s llmService) create(spec string) {
	s.t.Helper()
	manifest := fmt.Sprintf(`
apiVersion: serving.kserve.io/v1alpha2
kind: LLMInferenceService
metadata: {name: %s}
spec: {model: {uri: "hf://my-org/my-llm"}, %s}
`, s.model, spec)
	if _, err := runCommand(manifest, "kubectl", "--namespace="+s.name, "create", "-f", "-"); err != nil {
		s.t.Fatal(err)
	}
}

// waitForResult waits until sidenote check reports a result, and no failure before it.
func (s llmService) waitForResult(status check.Status, message string) {
	s.t.Helper()
	s.waitFor(fmt.Sprintf("the result %s: %s", status, message), func() error {
		output, runErr := runCommand("", s.cli, "check", s.model, "--namespace="+s.name, "-o", "json")
		var report check.Report
		if err := json.Unmarshal([]byte(output), &report); err != nil {
			return fmt.Errorf("decode the report: %w: %w", err, runErr)
		}
		isWanted := func(r check.Result) bool { return r.Status == status && strings.Contains(r.Message, message) }
		i := slices.IndexFunc(report.Results, func(r check.Result) bool {
			return isWanted(r) || r.Status == check.Failure
		})
		if i < 0 || !isWanted(report.Results[i]) {
			return fmt.Errorf("got %s", output)
		}
		return nil
	})
}

// waitForEvent sends chat completions to the model's Service until an agent prints a response event.
func (s llmService) waitForEvent() {
	s.t.Helper()
	path := fmt.Sprintf("/api/v1/namespaces/%s/services/%s-kserve-workload-svc:8000/proxy/v1/chat/completions",
		s.name, s.model)
	s.waitFor("a response event", func() error {
		const request = `{"messages": [{"role": "user", "content": "Hello"}]}`
		if _, err := runCommand(request, "kubectl", "create", "--raw", path, "-f", "-"); err != nil {
			return err
		}
		log, err := runCommand("", "kubectl", "--namespace="+s.name, "logs", "deployment/"+s.model+"-kserve",
			"--container=sidenote-agent")
		if err == nil && !strings.Contains(log, "io.kubeflow.serving.inference.response") {
			return fmt.Errorf("the sidecar has printed only:\n%s", log)
		}
		return err
	})
}
