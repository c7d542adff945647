//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// TestBrokenSubscriber verifies that a subscriber that is down costs the two others no event, and that "sidenote check"
// names it.
func TestBrokenSubscriber(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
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
	ns.createAsyncBroker()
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
	ns.createBroker()
	model := ns.deployStoredModel()
	ns.createSubscriberFromImage(recorderName, "recorder")
	ns.subscribeURL("broken", fmt.Sprintf("http://%s.%s.svc/forbidden", recorderName, ns.name))

	want := cause{step: "subscriber", message: []string{"Trigger broken", "answered 403"}}
	ns.waitForReport(func(r *checkReport) error {
		model.predict()
		return errors.Join(want.verify(r), r.expectResult("broker", "warning", "durable Broker"))
	})
}

// TestUndoAsyncBroker removes async-handler from a Broker, which does nothing, and then runs the remedy that
// "sidenote check" names. The test is not parallel, because it restarts the dispatcher.
func TestUndoAsyncBroker(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
	ns.subscribeURL("broken", "http://127.0.0.1:1")
	model := ns.deployInferenceService(inferenceServiceOptions{
		name: "my-model", predictor: "minReplicas: 1, maxReplicas: 1, logger: {}",
	})

	ns.kubectl("annotate", "broker/default", "messaging.knative.dev/async-handler-")
	report := ns.waitForReport(func(r *checkReport) error {
		return r.expectResult("broker", "warning", "its channel still has")
	})
	model.predictTimes(5)
	model.waitForAgent("events that count as sent", func(s admin.Status) bool { return s.Events.Sent >= 10 })

	for _, result := range report.withStatus("warning") {
		for line := range strings.Lines(result.Remedy) {
			if args, isCommand := strings.CutPrefix(line, "kubectl "); isCommand && result.Step == "broker" {
				t.Log(line)
				if _, err := runCommand("", "kubectl", strings.Fields(args)...); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	ns.kubectlIn("knative-eventing", "rollout", "status", "deployment/imc-dispatcher", "--timeout=4m")

	// Only a Broker that waits for its subscriber keeps an attempt open for this long.
	ns.waitFor("events to wait in the sidecar", func() error {
		model.predict()
		status, err := model.agentStatus()
		if err == nil && status.Sink.WaitingSeconds < 15 {
			err = fmt.Errorf("got %+v and %+v, want an attempt that hangs", status.Events, status.Sink)
		}
		return err
	})
	ns.waitForReport(func(r *checkReport) error { return r.expectResult("broker", "ok", "only for evaluation") })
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

// TestMoveToAnotherBroker follows the guide's steps under traffic, in a default-deny namespace. The table sends exchange
// events meanwhile, which the policies of the production page must let out.
func TestMoveToAnotherBroker(t *testing.T) {
	t.Parallel()
	model := deployBehindBroker(t)
	ns := model.ns
	ns.patchTable(fmt.Sprintf(`[
		{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--exchange-events"},
		{"op": "add", "path": "/spec/template/spec/containers/0/args/-",
			"value": "--sink=http://broker-ingress.knative-eventing.svc/%s/durable"}]`, ns.name))

	stopLoad := model.startLoad(2, 200*time.Millisecond)
	defer stopLoad()
	ns.apply(`
apiVersion: eventing.knative.dev/v1
kind: Broker
metadata: {name: durable, annotations: {messaging.knative.dev/async-handler: "true"}}`)
	shell := newCheckoutShell(t)
	for _, step := range parsePage(strings.ReplaceAll(readPage(t, "docs/guides/brokers.md"), "team-a", ns.name)) {
		if err := shell.run(step); err != nil {
			t.Fatal(err)
		}
	}
	got := ns.kubectl("get", "brokers,triggers", "--output=jsonpath={.items[*].metadata.name}")
	if got != "durable sidenote-table-durable" {
		t.Errorf("got the Brokers and Triggers %q, want only the new ones", got)
	}

	requestIDs := append(stopLoad(), model.predictTimes(5)...)
	ns.waitForPredictions(requestIDs)
	t.Logf("all %d requests are stored", len(requestIDs))
	model.assertRevisionCount(1)
	ns.waitFor("an exchange event at the Broker", func() error {
		pod := ns.kubectl("get", "pods", "--selector=app=sidenote-table", "--output=jsonpath={.items[0].metadata.name}")
		metrics := ns.kubectl("get", "--raw", fmt.Sprintf("/api/v1/namespaces/%s/pods/%s:8080/proxy/metrics", ns.name, pod))
		if !regexp.MustCompile(`\nsidenote_table_exchange_events_sent_total [1-9]`).MatchString(metrics) {
			return errors.New("the table has sent none")
		}
		return nil
	})
}

// TestCheckOneBlockedSidecar drops the events of one of a model's two sidecars behind the Broker.
func TestCheckOneBlockedSidecar(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createAsyncBroker()
	ns.applyTable()
	ns.kubectl("delete", "networkpolicy/sidenote-table")
	ns.kubectl("patch", "service/sidenote-table", "--type=json", "--patch",
		`[{"op": "replace", "path": "/spec/ports/0/targetPort", "value": 8081}]`)
	ns.patchTable(fmt.Sprintf(`[{"op": "add", "path": "/spec/template/spec/containers/-",
		"value": {"name": "one-sender", "image": %q}}]`, ns.imageRef("one-sender")))
	ns.applyLoggerBinding("")
	ns.waitForReady(payloadsBinding)
	model := ns.applyKnativeService(knativeServiceOptions{
		name:                "my-model",
		annotations:         "team: risk",
		templateAnnotations: "autoscaling.knative.dev/min-scale: '2', autoscaling.knative.dev/max-scale: '2'",
	})
	model.waitUntilServing()
	model.predictUntilStored()

	rows, err := ns.fetchTableRows()
	if err != nil {
		t.Fatal(err)
	}
	storedInstance := slices.Collect(maps.Values(rows))[0][0].AgentInstance
	pods := strings.Fields(ns.kubectl("get", "pods", "--selector="+model.serviceSelector(),
		"--output=jsonpath={.items[*].metadata.name}"))
	working, blocked := pods[0], pods[1]
	if !strings.Contains(ns.kubectl("logs", working, "--container=sidenote-agent"), storedInstance) {
		working, blocked = blocked, working
	}

	stopLoad := model.startLoad(2, 200*time.Millisecond)
	defer stopLoad()
	want := cause{step: "table", message: []string{blocked, "have not arrived"}, remedy: []string{"Other events arrive"}}
	t.Log(ns.waitForReport(func(report *checkReport) error {
		if strings.Contains(report.String(), working) {
			return fmt.Errorf("the report names the working pod %s", working)
		}
		return want.verify(report)
	}))
}
