//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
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

// versionedModel is a bound Knative Service whose Revisions a test reaches one by one.
type versionedModel struct {
	*testModel
}

// newVersionedModel deploys v1 with the team lab, and then changes the team to search.
func newVersionedModel(t *testing.T) versionedModel {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	ns.applyLoggerBinding("")
	ns.waitForReady("loggerbinding/payloads")

	m := versionedModel{&testModel{t: t, ns: ns, gvr: knativeServiceGVR, name: "m", serviceName: "m"}}
	m.deploy("v1", "lab")
	m.waitUntilServing()
	ns.kubectl("annotate", m.kubectlName(), "team=search", "--overwrite")
	return m
}

func (m versionedModel) deploy(version, team string) {
	m.t.Helper()
	m.ns.applyKnativeService(knativeServiceOptions{
		name: m.name, annotations: "team: " + team, container: "env: [{name: VERSION, value: " + version + "}]",
	})
}

// expectTeam routes all traffic to a Revision, and waits for the team in a running pod and in a new one.
func (m versionedModel) expectTeam(revision, team string) {
	m.t.Helper()
	m.ns.kubectl("patch", m.kubectlName(), "--type=merge", "--patch",
		"spec: {traffic: [{revisionName: "+revision+", percent: 100}]}")
	waitForTeam := func(formerInstance string) (instance string) {
		m.ns.waitFor("an event of "+revision+" with the team "+team, func() error {
			event := m.predictUntilReceived("all")["response"]
			instance = event.Attribute("agentinstance")
			if event.Attribute("revision") != revision || event.Attribute("team") != team || instance == formerInstance {
				return fmt.Errorf("got event %v", event)
			}
			return nil
		})
		return instance
	}
	formerInstance := waitForTeam("")
	m.ns.kubectl("delete", "pods", "--selector=serving.knative.dev/revision="+revision, "--wait=false")
	waitForTeam(formerInstance)
}

// TestStaleStatusMovesNoAttribute makes Knative fail to update a Configuration, as a conflict does. The status of the
// Knative Service then has the new generation, and names the old Revision as the latest one.
func TestStaleStatusMovesNoAttribute(t *testing.T) {
	t.Parallel()
	m := newVersionedModel(t)
	ns := m.ns
	deletePolicy := func() {
		ns.kubectl("delete", "--ignore-not-found", "validatingadmissionpolicybinding,validatingadmissionpolicy", ns.name)
	}
	t.Cleanup(deletePolicy)
	ns.apply(fmt.Sprintf(`
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: %[1]s}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
    resourceRules:
    - {apiGroups: [serving.knative.dev], apiVersions: [v1], operations: [UPDATE], resources: [configurations]}
  validations: [{expression: "false"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: %[1]s}
spec: {policyName: %[1]s, validationActions: [Deny]}
`, ns.name))
	tryUpdate := func() error {
		_, err := runCommand("", "kubectl", "--namespace="+ns.name, "label", "--dry-run=server", "configuration/m", "a=b")
		return err
	}
	ns.waitFor("the policy", func() error {
		if err := tryUpdate(); !strings.Contains(fmt.Sprint(err), "ValidatingAdmissionPolicy") {
			return errors.Join(errors.New("the update was not denied"), err)
		}
		return nil
	})

	m.deploy("v2", "ads")
	ns.kubectl("wait", m.kubectlName(), "--timeout=4m",
		`--for=jsonpath={.status.conditions[?(@.type=="Ready")].reason}=NewObservedGenFailure`)
	m.expectTeam("m-00001", "search")

	// Knative's backoff has grown meanwhile, so the attempt that the next patch causes has to succeed.
	deletePolicy()
	ns.waitFor("the end of the policy", tryUpdate)
	m.expectTeam("m-00002", "ads")
	m.expectTeam("m-00001", "search")
	m.assertRevisionCount(2)
}

// TestRollbackToAnEqualTemplate applies the first manifest again. The two Revisions must not share their values.
func TestRollbackToAnEqualTemplate(t *testing.T) {
	t.Parallel()
	m := newVersionedModel(t)
	m.deploy("v2", "ads")
	m.waitUntilServing()
	m.deploy("v1", "lab")
	m.waitUntilServing()
	m.ns.kubectl("annotate", m.kubectlName(), "team=risk", "--overwrite")

	m.expectTeam("m-00003", "risk")
	m.expectTeam("m-00001", "search")
	m.assertRevisionCount(3)
}

// TestReplaceAnOlderRevision runs the commands of the runbook that the remedies describe.
func TestReplaceAnOlderRevision(t *testing.T) {
	t.Parallel()
	m := newVersionedModel(t)
	m.deploy("v2", "ads")
	m.waitUntilServing()

	page, err := os.ReadFile("../../docs/guides/bind-services.md")
	if err != nil {
		t.Fatal(err)
	}
	var script strings.Builder
	for _, step := range regexp.MustCompile("(?s)   ```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		script.Write(step[1])
	}
	if _, err := runCommand("", "bash", "-e", "-c", strings.ReplaceAll(script.String(), "team-a", m.ns.name)); err != nil {
		t.Fatal(err)
	}

	m.ns.waitFor("an event of the copy", func() error {
		event := m.predictUntilReceived("all")["response"]
		if event.Attribute("revision") != "m-copy" || event.Attribute("team") != "risk" {
			return fmt.Errorf("got event %v", event)
		}
		return nil
	})
}
