//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestCanaryGate runs the Jobs of docs/table/canary.md with a good and a bad canary of a Knative Service. The good
// canary is faster than the old Revision, so that a busy node cannot make it worse.
func TestCanaryGate(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.applyTable()
	ns.applyLoggerBinding("")
	ns.kubectl("patch", "loggerbinding/payloads", "--type=merge",
		`--patch={"spec": {"logger": {"metadataAnnotations": ["version"]}}}`)
	ns.waitForReady("loggerbinding/payloads")
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")

	deploy := func(version int, delay string) *testModel {
		model := ns.applyKnativeService(knativeServiceOptions{
			name:                "shop",
			annotations:         fmt.Sprintf("version: v%d", version),
			templateAnnotations: `autoscaling.knative.dev/max-scale: "1"`,
			container:           fmt.Sprintf("env: [{name: MODEL_RESPONSE_DELAY, value: %s}]", delay),
		})
		ns.waitForReady(fmt.Sprintf("revision/shop-%05d", version))
		return model
	}
	model := deploy(1, "400ms")
	model.waitUntilServing()
	model.predictUntilStored()
	deploy(2, "1ms")
	deploy(3, "1500ms")

	// The good canary has no traffic yet, so the gate cannot tell, and Kubernetes must retry it.
	gate := readManifest(t, "sample-gate.yaml")
	ns.apply(gate)
	ns.waitFor("a retry of the gate", func() error {
		logs := ns.kubectl("logs", "--selector=job-name=canary-gate", "--ignore-errors")
		return expectText(logs, `"shop-00002" has logged no request yet`)
	})

	ns.kubectl("patch", model.kubectlName(), "--type=merge", `--patch={"spec": {"traffic": [
		{"revisionName": "shop-00001", "percent": 40},
		{"revisionName": "shop-00002", "percent": 40},
		{"revisionName": "shop-00003", "percent": 20}
	]}}`)
	ns.waitForReady(model.kubectlName())
	ns.waitFor("the good canary to pass", func() error {
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() {
				for range 10 {
					model.tryPrediction()
				}
			})
		}
		clients.Wait()
		return expectText(ns.jobOutcome("canary-gate"), jobCompleted)
	})

	ns.kubectl("delete", "job", "canary-gate", "--cascade=foreground")
	ns.apply(strings.Replace(gate, "shop-00001,shop-00002", "shop-00001,shop-00003", 1))
	ns.apply(newAnalysisJob(t, "v2"))
	ns.apply(newAnalysisJob(t, "v3"))
	for job, want := range map[string]string{"canary-gate": jobFailedAtOnce, "v2": jobCompleted, "v3": jobFailedAtOnce} {
		ns.waitFor("the end of the Job "+job, func() error { return expectText(ns.jobOutcome(job), want) })
	}
	if err := expectText(ns.kubectl("logs", "job/canary-gate"), `is worse than "shop-00001"`); err != nil {
		t.Error(err)
	}
}

// The reasons in the conditions of a Job that has ended.
const (
	jobCompleted    = "CompletionsReached"
	jobFailedAtOnce = "PodFailurePolicy"
)

// jobOutcome returns the reasons in the conditions of a Job. A Job that still runs has none.
func (ns *testNamespace) jobOutcome(name string) string {
	ns.t.Helper()
	return ns.kubectl("get", "job", name, "--output=jsonpath={.status.conditions[*].reason}")
}

// newAnalysisJob returns the Job that Argo Rollouts would create from the released AnalysisTemplate: Argo fills in the
// arguments, and copies the spec. The Job has the name of the canary's version.
func newAnalysisJob(t *testing.T, canary string) string {
	t.Helper()
	manifest := readManifest(t, "sample-gate-argo-rollouts.yaml")
	manifest = manifest[strings.Index(manifest, "apiVersion: argoproj.io/"):]
	arguments := strings.NewReplacer("{{args.service}}", "shop", "{{args.stable}}", "v1", "{{args.canary}}", canary)
	var template struct {
		Spec struct {
			Metrics []struct {
				Provider struct {
					Job struct{ Spec json.RawMessage }
				}
			}
		}
	}
	if err := yaml.Unmarshal([]byte(arguments.Replace(manifest)), &template); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("apiVersion: batch/v1\nkind: Job\nmetadata: {name: %s}\nspec: %s\n",
		canary, template.Spec.Metrics[0].Provider.Job.Spec)
}

// readManifest returns a file of buildManifests.
func readManifest(t *testing.T, name string) string {
	t.Helper()
	dir, err := buildManifests()
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(manifest)
}
