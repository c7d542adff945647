//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"testing"
)

// TestCanaryGate verifies that "sidenote usage --fail-if-worse" exits with 1 for a slow Revision that gets a tenth of
// the traffic of a Knative Service, and that it never passes before it has the evidence.
func TestCanaryGate(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.applyManifest("table.yaml")
	ns.applyLoggerBinding("")
	ns.waitForReady("loggerbinding/payloads")
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")

	model := ns.applyKnativeService(knativeServiceOptions{name: "shop", annotations: "team: retail"})
	model.waitUntilServing()
	model.predictUntilStored()

	ns.kubectl("patch", model.kubectlName(), "--type=json", "--patch", `[
		{"op": "add", "path": "/spec/template/spec/containers/0/env",
			"value": [{"name": "MODEL_RESPONSE_DELAY", "value": "300ms"}]},
		{"op": "replace", "path": "/spec/traffic",
			"value": [{"revisionName": "shop-00001", "percent": 90}, {"latestRevision": true, "percent": 10}]}
	]`)
	ns.waitForReady("revision/shop-00002")
	model.waitUntilServing()

	ns.waitFor("a verdict", func() error {
		for range 100 {
			model.tryPrediction()
		}
		output, err := ns.runCLI("", "usage", "--by", "revision", "--compare", "--fail-if-worse")
		if err == nil {
			t.Fatalf("the gate let the slow Revision pass:\n%s", output)
		}
		if exit, hasExited := errors.AsType[*exec.ExitError](err); !hasExited || exit.ExitCode() != 1 {
			return fmt.Errorf("want exit status 1: %w", err)
		}
		return expectText(output+err.Error(), `is worse than "shop-00001"`)
	})
}
