//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var measureCheck = flag.Bool("measure-check", false, "run TestCheckSpeed, which needs an idle machine")

// TestCheckSpeed compares "sidenote check" for a namespace of 100 models with the five kubectl calls that it replaces.
// Three models run, and the others have never had a pod.
func TestCheckSpeed(t *testing.T) {
	if !*measureCheck {
		t.Skip("run make bench SUITE=check")
	}
	const models, running, rounds = 100, 3, 21
	cli := filepath.Join(t.TempDir(), "sidenote")
	_, err := runCommand("", "go", "build", "-o", cli, "./cmd/sidenote")
	if err != nil {
		t.Fatal(err)
	}

	ns := newTestNamespace(t)
	ns.overrideServingConfig("config-autoscaler", "allow-zero-initial-scale", "true")
	ns.createAsyncBroker()
	ns.subscribe("risk", "exact: {team: risk}")
	ns.applyLoggerBinding("")
	ns.waitForReady("loggerbinding/payloads")
	probe := fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: probe}
spec: {template: {metadata: {annotations: {%s}}, spec: {containers: [{image: probe}]}}}
`, initialScaleZero)
	ns.waitFor("Knative to allow an initial scale of zero", func() error {
		_, err := runCommand(probe, "kubectl", "--namespace", ns.name, "create", "--dry-run=server", "--filename=-")
		return err
	})
	for i := range models {
		scale := initialScaleZero
		if i < running {
			scale = `autoscaling.knative.dev/min-scale: "1"`
		}
		name := fmt.Sprintf("model-%d", i)
		ns.applyKnativeService(knativeServiceOptions{name: name, annotations: "team: risk", templateAnnotations: scale})
	}
	ns.kubectl("wait", "ksvc", "--all", "--for=condition=Ready", "--timeout=15m")

	var report string
	runCheck := func() {
		if report, err = runCommand("", cli, "check", "--namespace", ns.name); err != nil {
			t.Fatal(err)
		}
	}
	runKubectl := func() {
		for _, resource := range []string{"loggerbindings", "ksvc", "pods", "brokers", "triggers"} {
			ns.kubectl("get", resource)
		}
	}

	// The rounds alternate, so that both see the same load.
	var checkTimes, kubectlTimes []time.Duration
	for range rounds {
		checkTimes = append(checkTimes, timeCall(runCheck))
		kubectlTimes = append(kubectlTimes, timeCall(runKubectl))
	}
	median := func(name string, times []time.Duration) time.Duration {
		slices.Sort(times)
		t.Logf("%s: median %v, from %v to %v", name, times[rounds/2], times[0], times[rounds-1])
		return times[rounds/2]
	}

	t.Logf("the last report:\n%s", report)
	hasAllModels := strings.Contains(report, fmt.Sprintf("%d models", models))
	if !hasAllModels || !strings.Contains(report, "No failure and no warning") {
		t.Error("sidenote check did not check every step of every model")
	}
	if median("sidenote check", checkTimes) > median("five kubectl get calls", kubectlTimes) {
		t.Error("sidenote check is slower than five kubectl get calls")
	}
}

const initialScaleZero = `autoscaling.knative.dev/initial-scale: "0"`

func timeCall(call func()) time.Duration {
	start := time.Now()
	call()
	return time.Since(start).Round(time.Millisecond)
}
