//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// waitForUnreadyBinding waits until the binding's Ready condition is false, with all of the words in its message.
func (in *installation) waitForUnreadyBinding(words ...string) {
	in.t.Helper()
	in.waitFor("the binding not to be ready", func() error {
		got := in.kubectl("get", payloadsBinding, `--output=jsonpath={.status.conditions[?(@.type=="Ready")]}`)
		if !strings.Contains(got, `"status":"False"`) || !containsAll(got, words) {
			return fmt.Errorf("got the condition %s, want False with the words %q", got, words)
		}
		return nil
	})
}

// routeTo patches the model's traffic, and waits until a Revision gets all of it.
func (in *installation) routeTo(revision string) {
	in.t.Helper()
	in.kubectl("patch", "ksvc/fraud", "--type=merge", "--patch",
		`{"spec":{"traffic":[{"revisionName":"`+revision+`","percent":100}]}}`)
	in.kubectl("wait", "ksvc/fraud", "--for=jsonpath={.status.traffic[0].revisionName}="+revision, "--timeout=4m")
}

// deployVersion applies the model's manifest with an environment variable, which creates a Revision.
func (in *installation) deployVersion(version string) {
	in.t.Helper()
	in.applyKnativeService(knativeServiceOptions{
		name:                "fraud",
		labels:              `logged: "yes"`,
		annotations:         "team: risk",
		templateAnnotations: minScaleOne,
		container:           "env: [{name: VERSION, value: " + version + "}]",
	})
}

// TestNewRootKey leaves a sidecar as a new installation finds it: with an old root key, and without its binding. The
// key is cluster-wide, so the test must not run in parallel.
func TestNewRootKey(t *testing.T) {
	in := newInstallation(t)
	in.model.predictUntilReceived("risk")

	// The control plane fills an empty Secret with a new key.
	in.kubectlIn(systemNamespace, "patch", "secret/settings-root", "--type=merge", "--patch", "data: null")
	in.waitForUnreadyBinding("do not trust the key")
	in.kubectl("delete", payloadsBinding)
	in.waitForReport(cause{step: "logger", message: []string{"still logs requests and responses"}}.verify)

	in.applyLoggerBinding("")
	in.kubectl("patch", payloadsBinding, "--type=merge", "--patch", "spec: {logger: {payload: None}}")
	in.waitForUnreadyBinding("do not trust the key", "rollout: Now")
	in.waitForReport(cause{step: "agent", remedy: []string{"rollout: Now"}}.verify)
	in.model.assertRevisionCount(1)

	in.rollOut("fraud")
	in.waitForReady(payloadsBinding)
	in.waitFor("events without bodies", func() error {
		event := in.model.sendUntilReceived("risk", []string{"request", "response"}, in.model.tryPrediction)["request"]
		if event.Attribute("omitted") != "policy" {
			return fmt.Errorf("got event %v, want omitted=policy", event)
		}
		return nil
	})
	in.model.assertRevisionCount(2)

	// A rollback brings the old sidecar back. The condition's remedy must work.
	in.routeTo("fraud-00001")
	in.waitForUnreadyBinding("Revision fraud-00001", "deploy that version of the model again")
	in.deployVersion("copy")
	in.routeTo("fraud-00003")
	in.waitForReady(payloadsBinding)
}

// TestRollbackWhileWebhookIsDown follows "When the webhook is down" in docs/guides/security.md. It stops the webhook,
// so it must not run in parallel.
func TestRollbackWhileWebhookIsDown(t *testing.T) {
	in := newInstallation(t)
	in.deployVersion("canary")
	in.routeTo("fraud-00002")
	manifest := in.kubectl("apply", "view-last-applied", "ksvc/fraud")

	t.Cleanup(func() { in.waitFor("the webhook", in.callWebhook) })
	in.stopUntilRepair(systemNamespace, "webhook")

	in.routeTo("fraud-00001")
	in.waitForState("fraud", "Bound")
	_, err := runCommand(manifest, "kubectl", "--namespace", in.name, "apply", "-f", "-")
	if err == nil || !strings.Contains(err.Error(), `failed calling webhook "webhook.sidenote.dev"`) {
		t.Errorf("apply the manifest without the sidecar: got error %v, want a refusal", err)
	}
	in.model.assertRevisionCount(2)
}
