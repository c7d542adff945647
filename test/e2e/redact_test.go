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
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// TestClusterRedactsAfterScaleFromZero demands redaction of a model that is scaled to zero, so that its Revision's
// arguments lack the rules. The new pod's first requests come while no controller answers. The test is not parallel,
// because it stops the controller.
func TestClusterRedactsAfterScaleFromZero(t *testing.T) {
	const (
		salary  = "81234.56"
		address = "ada@example.com"
		privacy = "clusterloggerbinding/a-privacy"
		// delay is how long the pod serves before the controller starts. A sidecar waits for five minutes.
		delay = 5 * time.Second
	)
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	ns.applyLoggerBinding("")
	ns.waitForReady(payloadsBinding)
	model := ns.applyKnativeService(knativeServiceOptions{
		name: "payroll", annotations: "team: people", templateAnnotations: "autoscaling.knative.dev/window: 20s",
	})
	model.waitUntilServing()
	model.predictUntilReceived("all")
	ns.waitForNoPods(ns.name, model.serviceSelector())

	t.Cleanup(func() { ns.kubectl("delete", privacy, "--ignore-not-found") })
	ns.apply(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: a-privacy}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}}
  logger: {redact: {fields: [salary], values: [email]}}
`, ns.name))
	ns.waitForReady(privacy)
	ns.waitFor("the team's binding to name the restriction", func() error {
		got := ns.kubectl("get", payloadsBinding, "--output=jsonpath={.status.subjects[0].restrictions[*]}")
		return expectText(got, "redact in ClusterLoggerBinding a-privacy")
	})

	startController := ns.stopUntilRepair(systemNamespace, "controller")
	var requestIDs []string
	request := strings.Replace(predictRequest, "{", `{"salary":`+salary+`,"note":"from `+address+`",`, 1)
	// Each call also keeps the pod from scaling to zero.
	sendAndExpect := func(source admin.SettingsSource) error {
		requestID := uuid.New().String()
		if err := model.sendBody(requestID, request); err != nil {
			t.Fatal(err)
		}
		requestIDs = append(requestIDs, requestID)
		status, err := model.agentStatus()
		if err == nil && status.Settings.Source != source {
			err = fmt.Errorf("got settings from %s, want %s", status.Settings.Source, source)
		}
		return err
	}
	ns.waitFor("a pod without settings", func() error { return sendAndExpect(admin.SourceArguments) })
	time.Sleep(delay)
	if err := sendAndExpect(admin.SourceArguments); err != nil {
		t.Fatal(err)
	}
	startController()
	ns.waitFor("the controller's settings", func() error { return sendAndExpect(admin.SourceDynamic) })

	for _, exchange := range ns.waitForExchanges("all", requestIDs) {
		assertAttributes(t, exchange["request"], map[string]string{"team": "people"})
		if body := string(exchange["request"].Data()); !containsAll(body, []string{"instances", "***"}) {
			t.Errorf("got the body %q, want the redacted request", body)
		}
	}
	if log := string(ns.subscriberLog("all")); strings.Contains(log, salary) || strings.Contains(log, address) {
		t.Errorf("the subscriber has seen a redacted value:\n%s", log)
	}
	model.assertRevisionCount(1)
}
