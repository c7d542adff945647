//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"testing"
)

// TestGateAfterSwitchAndRollback gives all traffic to a slow Revision, and then back to the old one. The gate must call
// the slow one worse both times. Requests flow during each switch, so the two Revisions can overlap.
func TestGateAfterSwitchAndRollback(t *testing.T) {
	t.Parallel()
	const oldRevision, slowRevision = "shop-00001", "shop-00002"
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.applyTable()
	ns.applyLoggerBinding("")
	ns.waitForReady("loggerbinding/payloads")

	deploy := func(delay string) *testModel {
		return ns.applyKnativeService(knativeServiceOptions{
			name:                "shop",
			templateAnnotations: `autoscaling.knative.dev/min-scale: "1", autoscaling.knative.dev/max-scale: "1"`,
			container:           fmt.Sprintf("env: [{name: MODEL_RESPONSE_DELAY, value: %s}]", delay),
		})
	}
	model := deploy("1ms")
	ns.kubectl("rollout", "status", tableDeployment, "--timeout=4m")
	model.waitUntilServing()
	model.predictUntilStored()

	// serve sends requests until the table has some answers of a Revision, and returns their number.
	serve := func(revision string, want int) (requests int) {
		ns.waitFor("the requests of "+revision, func() error {
			var clients sync.WaitGroup
			for range 15 {
				clients.Go(func() { model.tryPrediction() })
			}
			clients.Wait()
			rowsByRequestID, err := ns.fetchTableRows()
			if err != nil {
				return err
			}
			requests = 0
			for _, rows := range rowsByRequestID {
				if rows[0].Revision == revision && rows[0].DurationMS != nil {
					requests++
				}
			}
			if requests < want {
				return fmt.Errorf("got %d requests, want %d", requests, want)
			}
			return nil
		})
		return requests
	}
	// expectWorse returns who served in each phase.
	expectWorse := func(when string) (phases []string) {
		output, err := ns.runCLI("", "usage", "--by", "revision", "--since", "15m", "-o", "json",
			"--compare="+oldRevision+","+slowRevision, "--fail-if-worse")
		if exit, hasExited := errors.AsType[*exec.ExitError](err); !hasExited || exit.ExitCode() != 1 {
			t.Fatalf("%s: got %s and the error %v, want the exit status 1", when, output, err)
		}
		var result struct {
			Pairs []struct {
				Verdict string
				Phases  []struct{ Served string }
			}
		}
		if err := json.Unmarshal([]byte(output), &result); err != nil || len(result.Pairs) != 1 {
			t.Fatalf("%s: got %s and the error %v, want one pair", when, output, err)
		}
		pair := result.Pairs[0]
		if pair.Verdict != "worse" {
			t.Fatalf("%s: got %s, want the verdict worse", when, output)
		}
		for _, phase := range pair.Phases {
			phases = append(phases, phase.Served)
		}
		return phases
	}

	// The slow Revision needs some dozen requests in a row to show that it served alone, if a pod drained beside it.
	serve(oldRevision, 60)
	deploy("1s")
	serve(slowRevision, 120)
	expectWorse("after the switch")
	beforeRollback := serve(oldRevision, 0)

	ns.kubectl("patch", model.kubectlName(), "--type=merge",
		`--patch={"spec": {"traffic": [{"revisionName": "`+oldRevision+`", "percent": 100}]}}`)
	serve(oldRevision, beforeRollback+60)
	// The gate ignores the requests that are younger than the old Revision's slowest answers.
	ns.waitFor("the phase after the rollback", func() error {
		phases := expectWorse("after the rollback")
		if !slices.Contains(phases, "candidate") || phases[len(phases)-1] == "candidate" {
			return fmt.Errorf("got the phases %q, want one of the slow Revision alone, and a later one", phases)
		}
		return nil
	})
}
