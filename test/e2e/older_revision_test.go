//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"testing"
)

// TestOlderRevisionKeepsItsAttributes verifies that a new pod of an older Revision has that Revision's last values.
func TestOlderRevisionKeepsItsAttributes(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	options := inferenceServiceOptions{
		name:        "older",
		annotations: "team: first",
		predictor:   "minReplicas: 1, logger: {metadataAnnotations: [team]}",
	}
	model := ns.deployInferenceService(options)
	waitForLastTeam := func(formerInstance string) (instance string) {
		ns.waitFor("events with the last team", func() error {
			event := model.predictUntilReceived("all")["response"]
			instance = event.Attribute("agentinstance")
			if event.Attribute("team") != "last" || instance == formerInstance {
				return fmt.Errorf("got event %v, want team=last and no agentinstance=%s", event, formerInstance)
			}
			return nil
		})
		return instance
	}
	ns.kubectl("annotate", model.kubectlName(), "team=last", "--overwrite")
	firstInstance := waitForLastTeam("")

	options.annotations = "team: canary"
	options.predictor += ", canaryTrafficPercent: 0"
	options.container = "env: [{name: VERSION, value: '2'}]"
	ns.deployInferenceService(options)
	ns.waitFor("the canary", func() error {
		if got := model.trafficSplit(); got != "0% 100%" {
			return fmt.Errorf("got traffic %q", got)
		}
		return nil
	})

	ns.kubectl("delete", "pods", "--selector="+model.serviceSelector(), "--wait=false")
	waitForLastTeam(firstInstance)
}
