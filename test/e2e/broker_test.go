//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"fmt"
	"testing"
)

// TestBrokenSubscriber verifies that a subscriber that is down costs the two others no event, and that "sidenote check"
// names it.
func TestBrokenSubscriber(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("healthy", "")
	model := ns.deployStoredModel()
	model.predictUntilReceived("healthy")

	// Nothing listens on this port, and no object says so.
	ns.subscribeURL("broken", "http://127.0.0.1:1")
	ns.waitForReport(func(r *checkReport) error {
		model.predict()
		return r.expectResult("subscriber", "warning", "Trigger broken", "did not answer")
	})

	requestIDs := model.predictTimes(240)
	ns.waitForPredictions(requestIDs)
	ns.waitForExchanges("healthy", requestIDs)
}

// TestTableDeadLetterSink verifies that the events which the table's Trigger gives up on reach its dead letter sink.
func TestTableDeadLetterSink(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.createSubscriber("dead-letters")
	model := ns.deployStoredModel()

	// The pauses take 35 s instead of 7 minutes, which still outlasts the 30 s for which the agent waits. The attempts
	// are few, because each can take another 30 s to time out.
	ns.kubectl("patch", "trigger/sidenote-table", "--type=merge", "--patch", `spec: {delivery: {retry: 2,
  backoffDelay: PT35S, deadLetterSink: {ref: {apiVersion: v1, kind: Service, name: dead-letters}}}}`)
	ns.kubectl("wait", "inmemorychannels", "--all", "--timeout=4m",
		"--for=jsonpath={.spec.subscribers[*].delivery.retry}=2")
	ns.waitForReady("trigger/sidenote-table")
	ns.kubectl("scale", tableDeployment, "--replicas=0")
	ns.kubectl("wait", "pods", "--selector=app=sidenote-table", "--for=delete", "--timeout=4m")

	ns.waitForExchanges("dead-letters", model.predictTimes(10))
}

// TestCheckWaitingBroker verifies that "sidenote check" warns of a Broker that waits for several subscribers, and names
// the subscriber that stops the others.
func TestCheckWaitingBroker(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createWaitingBroker()
	model := ns.deployStoredModel()
	ns.createSubscriberFromImage(recorderName, "recorder")
	ns.subscribeURL("broken", fmt.Sprintf("http://%s.%s.svc/forbidden", recorderName, ns.name))

	want := cause{step: "subscriber", message: []string{"Trigger broken", "answered 403"}}
	ns.waitForReport(func(r *checkReport) error {
		model.predict()
		return errors.Join(want.verify(r), r.expectResult("broker", "warning", "async-handler=true"))
	})
}

// subscribeURL creates a Trigger that delivers every event to a URL.
func (ns *testNamespace) subscribeURL(name, url string) {
	ns.t.Helper()
	ns.apply(fmt.Sprintf(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: %s}
spec: {broker: default, subscriber: {uri: %q}}
`, name, url))
	ns.waitForReady("trigger/" + name)
}

// predictTimes sends predictions one after the other, and returns their request IDs.
func (m *testModel) predictTimes(count int) []string {
	m.t.Helper()
	requestIDs := make([]string, count)
	for i := range requestIDs {
		requestIDs[i] = m.predict()
	}
	return requestIDs
}
