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
	"io"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// The names in samples/deployment.
const (
	sampleDeployment = "deployment/my-model"
	sampleSink       = "sidenote-table"
)

// TestDeploymentSample runs samples/deployment under the restricted Pod Security Standard, and verifies that a rolling
// update loses no request and no event. It is not parallel: the model serves for a fixed time after its pod is deleted,
// in which kube-proxy must get the CPU.
func TestDeploymentSample(t *testing.T) {
	ns := newTestNamespace(t)
	ns.kubectl("label", "namespace", ns.name, "bindings.sidenote.dev/include-")
	// A subscriber stands in for the table, because it shows the reports too.
	ns.createSubscriber(sampleSink)
	ns.createKeepAliveClient("my-model")

	ns.kubectl("label", "namespace", ns.name, "pod-security.kubernetes.io/enforce=restricted")
	ns.applyManifest("sample-deployment.yaml")
	ns.kubectl("rollout", "status", sampleDeployment, "--timeout=4m")
	oldPod := ns.kubectl("get", "pods", "--selector=app=my-model", "--output=jsonpath={.items[0].metadata.name}")

	predict := func(requestID string) error {
		return ns.predictThroughProxy("services", "client:80", requestID, strings.NewReader(predictRequest))
	}
	ns.waitFor("a response through the Service", func() error { return predict(uuid.New().String()) })

	const slowRequestID = "slow"
	finishSlowRequest := ns.startSlowPrediction(oldPod, slowRequestID)
	stopLoad := startSequentialLoad(t, predict)
	ns.kubectl("patch", sampleDeployment, "--patch", "spec: {template: {metadata: {annotations: {team: fraud}}}}")
	ns.waitFor("the old model server to close its port", func() error {
		_, err := ns.getFromPod(oldPod, 8000, "/v2/health/live")
		if err == nil || !strings.Contains(err.Error(), "connection refused") {
			return errors.Join(errors.New("the connection was not refused"), err)
		}
		return nil
	})
	finishSlowRequest()
	ns.kubectl("wait", "--for=delete", "pod/"+oldPod, "--timeout=4m")
	requestIDs := append(stopLoad(), slowRequestID, "last")
	if err := predict("last"); err != nil {
		t.Fatal(err)
	}

	exchanges := ns.waitForExchanges(sampleSink, requestIDs)
	for requestID, team := range map[string]string{slowRequestID: "risk", "last": "fraud"} {
		response := exchanges[requestID]["response"]
		assertAttributes(t, response, map[string]string{"team": team, "namespace": ns.name})
		if response.Source() != "my-model" {
			t.Errorf("got source %q, want my-model", response.Source())
		}
	}
	ns.waitForCompleteSequence(sampleSink, exchanges[slowRequestID]["response"].Attribute("agentinstance"))

	ns.waitForReport(func(r *checkReport) error { return r.expectDirectDelivery("attribute team") })
	ns.kubectl("patch", "service/my-model", "--patch", "spec: {ports: [{port: 80, targetPort: model}]}")
	ns.waitForReport(cause{step: "agent", message: []string{"Service my-model bypasses the sidecar"}}.verify)
}

// expectDirectDelivery returns an error unless the report shows an agent that sends to a Service, with the attributes.
func (r *checkReport) expectDirectDelivery(attributes string) error {
	return errors.Join(
		r.expectNoProblem(),
		r.expectResult("agent", "ok"),
		r.expectResult("settings", "ok", attributes),
		r.expectResult("sink", "ok"),
		r.expectResult("delivery", "ok"),
	)
}

// createKeepAliveClient creates the Service "client", a proxy that keeps its connections to another Service open.
func (ns *testNamespace) createKeepAliveClient(service string) {
	ns.t.Helper()
	ns.apply(fmt.Sprintf(`
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  containers:
  - name: client
    image: "ko://transformer"
    args: [--predictor_host=%s]
    readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: client}
spec: {selector: {app: client}, ports: [{port: 80, targetPort: 8080}]}
`, service))
	ns.waitForReady("pod/client")
}

// predictThroughProxy sends a prediction to NAME:PORT of "pods" or "services" through the API server, without retries.
func (ns *testNamespace) predictThroughProxy(resource, target, requestID string, body io.Reader) error {
	response, err := ns.kubeClient.CoreV1().RESTClient().Post().
		Namespace(ns.name).Resource(resource).Name(target).SubResource("proxy").Suffix("v1/models/m:predict").
		SetHeader("Content-Type", "application/json").SetHeader("X-Request-Id", requestID).
		Body(body).MaxRetries(0).DoRaw(ns.t.Context())
	if err != nil {
		return fmt.Errorf("request %s: %w", requestID, err)
	}
	if strings.TrimSpace(string(response)) != predictResponse {
		return fmt.Errorf("request %s: got %.200q, want %q", requestID, response, predictResponse)
	}
	return nil
}

// getFromPod sends a GET request to a pod through the API server. Its error includes the response.
func (ns *testNamespace) getFromPod(pod string, port int, path string) ([]byte, error) {
	body, err := ns.kubeClient.CoreV1().Pods(ns.name).ProxyGet("", pod, fmt.Sprint(port), path, nil).
		DoRaw(ns.t.Context())
	if err != nil {
		return nil, fmt.Errorf("get %s: %w: %s", path, err, body)
	}
	return body, nil
}

// startSlowPrediction sends a prediction to the agent of a pod, and holds back the end of its body. finish sends the
// rest and waits for the response, which must be correct.
func (ns *testNamespace) startSlowPrediction(pod, requestID string) (finish func()) {
	ns.t.Helper()
	rest, restWriter := io.Pipe()
	ns.t.Cleanup(func() { restWriter.Close() })
	result := make(chan error, 1)
	go func() {
		defer rest.Close()
		body := io.MultiReader(strings.NewReader(predictRequest[:1]), rest)
		result <- ns.predictThroughProxy("pods", pod+":9081", requestID, body)
	}()

	ns.waitFor("the slow request to reach the sidecar", func() error {
		body, err := ns.getFromPod(pod, 9082, "/status")
		if err != nil {
			return err
		}
		var status admin.Status
		if err := json.Unmarshal(body, &status); err != nil {
			return err
		}
		if status.OpenRequests == 0 {
			return errors.New("no request is open")
		}
		return nil
	})

	return func() {
		ns.t.Helper()
		_, writeErr := io.WriteString(restWriter, predictRequest[1:])
		if err := errors.Join(writeErr, restWriter.Close(), <-result); err != nil {
			ns.t.Fatal(err)
		}
	}
}

// startSequentialLoad calls send ten times a second, and fails the test if it fails. stop returns the request IDs of
// the calls that succeeded.
func startSequentialLoad(t *testing.T, send func(requestID string) error) (stop func() []string) {
	stopCh := make(chan struct{})
	var requestIDs []string
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stopCh:
				return
			case <-time.After(100 * time.Millisecond):
			}
			requestID := uuid.New().String()
			if err := send(requestID); err != nil {
				t.Error(err)
				continue
			}
			requestIDs = append(requestIDs, requestID)
		}
	})

	stop = sync.OnceValue(func() []string {
		close(stopCh)
		wg.Wait()
		return requestIDs
	})
	t.Cleanup(func() { stop() })
	return stop
}

// waitForExchanges waits until a subscriber has the request and the response event of every request ID.
func (ns *testNamespace) waitForExchanges(subscriber string, requestIDs []string) map[string]eventsByKind {
	ns.t.Helper()
	exchanges := make(map[string]eventsByKind)
	for _, requestID := range requestIDs {
		exchanges[requestID] = make(eventsByKind)
	}
	ns.waitFor("both events of every request", func() error {
		for _, event := range ns.receivedEvents(subscriber) {
			if exchange, isKnown := exchanges[event.Attribute("requestid")]; isKnown {
				exchange[event.Kind()] = event
			}
		}
		for requestID, exchange := range exchanges {
			_, hasRequest := exchange["request"]
			_, hasResponse := exchange["response"]
			if !hasRequest || !hasResponse {
				return fmt.Errorf("request %s: got events %v", requestID, exchange)
			}
		}
		return nil
	})
	return exchanges
}

// waitForCompleteSequence waits until a subscriber has an agent's final report, and every event that it counts.
func (ns *testNamespace) waitForCompleteSequence(subscriber, agentInstance string) {
	ns.t.Helper()
	ns.waitFor("the final report and all events before it", func() error {
		var report struct {
			admin.EventStats
			Final bool
		}
		eventIDs := make(map[string]bool)
		for _, event := range ns.receivedEvents(subscriber) {
			if event.Attribute("agentinstance") != agentInstance {
				continue
			}
			eventIDs[event.ID()] = true
			if event.Kind() == "report" && !report.Final {
				if err := json.Unmarshal(event.Data(), &report); err != nil {
					return fmt.Errorf("decode report: %w", err)
				}
			}
		}
		// A report does not count itself.
		if !report.Final || uint64(len(eventIDs)) != report.Numbered+1 {
			return fmt.Errorf("got %d events and the report %+v", len(eventIDs), report)
		}
		return nil
	})
}
