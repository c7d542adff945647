//go:build e2e && kserve

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// largeRequest is above the size to which a refused body is shortened.
var largeRequest = `{"instances":[[1,1],[-1,-1]],"picture":"` + strings.Repeat("1 ", 500_000) + `"}`

// deployWithAgent deploys a model whose logger sends to the subscriber "all". predictor is in YAML flow style.
func (ns *testNamespace) deployWithAgent(name, fragment, predictor string) *testModel {
	ns.t.Helper()
	model := ns.applyKServeInferenceService(name, "team: risk", fmt.Sprintf(
		`predictor: {%s %s, logger: {mode: all, url: "http://all.%s%s", metadataAnnotations: [team]}}`,
		withTrailingComma(predictor), customContainers, ns.name, fragment))
	ns.waitForReady(model.kubectlName())
	ns.waitFor("a response from "+name, func() error { return postAsUser(model.url(), predictRequest) })
	return model
}

// postAsUser sends a prediction. KServe's batcher answers 200 even without predictions.
func postAsUser(modelURL, body string) error {
	request, err := http.NewRequest(http.MethodPost, modelURL+"/v1/models/m:predict", strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-User", "user-1")
	response, err := ingressClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && !strings.Contains(string(answer), `"predictions":[0.8,0.2]`) {
		err = fmt.Errorf("got %s %.200q", response.Status, answer)
	}
	return err
}

// logLargeRequest sends largeRequest, and returns its event and a response event.
func (m *testModel) logLargeRequest() (request, response agenttest.Event) {
	m.t.Helper()
	if err := postAsUser(m.url(), largeRequest); err != nil {
		m.t.Fatal(err)
	}
	m.ns.waitFor("the events of "+m.name, func() error {
		for _, event := range m.ns.receivedEvents("all") {
			switch {
			case event.Attribute("inferenceservicename") != m.name:
			case string(event.Data()) == largeRequest:
				request = event
			case strings.HasSuffix(event.Type(), ".response"):
				response = event
			}
		}
		if request.Data() == nil || response.Data() == nil {
			return fmt.Errorf("got %d and %d bytes", len(request.Data()), len(response.Data()))
		}
		return nil
	})
	return request, response
}

func TestKServeUnchangedModel(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createSubscriber("all")
	theirs, ours := kserveImages(t)

	eventsUnder := func(name, image string) []map[string]any {
		ns.overrideKServeAgentImage(image)
		request, response := ns.deployWithAgent(name, "", "").logLargeRequest()
		var events []map[string]any
		encoded, _ := json.Marshal([]any{request.Event, response.Event})
		if err := json.Unmarshal(encoded, &events); err != nil {
			t.Fatal(err)
		}
		for _, event := range events {
			for _, varying := range []string{"id", "time", "recordedtime", "inferenceservicename"} {
				event[varying] = event[varying] != nil
			}
		}
		return events
	}
	if diff := cmp.Diff(eventsUnder("before", theirs), eventsUnder("after", ours)); diff != "" {
		t.Errorf("the events differ (-KServe's image, +Sidenote's):\n%.4000s", diff)
	}
	ns.waitForReport(func(r *checkReport) error { return r.expectResult("agent", "info", "KServe's own agent") }, "after")
}

func TestKServeBatchedModel(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createSubscriber("all")
	_, image := kserveImages(t)
	ns.overrideKServeAgentImage(image)
	const batcher = "batcher: {maxBatchSize: 8, maxLatency: 50}"
	_, settings, _ := strings.Cut(readSection(t, kservePage+"#settings"), "/default#sidenote=")
	settings, _, _ = strings.Cut(settings, `"`)

	logged := ns.deployWithAgent("logged", "#sidenote="+settings, batcher)
	request, response := logged.logLargeRequest()
	assertAttributes(t, request, map[string]string{"userid": "user-1", "team": "risk"})
	if !strings.Contains(string(response.Data()), "batchId") {
		t.Errorf("got the response %s, want one from the batcher", response.Data())
	}
	ns.waitForReport((*checkReport).expectNoProblem, logged.name)

	ours := logged.countFailuresDuringDeletion()
	theirs := ns.deployWithAgent("twin", "", batcher).countFailuresDuringDeletion()
	if ours > theirs {
		t.Errorf("deleting the pod failed %d requests, and %d with KServe's agent alone", ours, theirs)
	}
}

// countFailuresDuringDeletion sends requests until the model's only pod has been deleted.
func (m *testModel) countFailuresDuringDeletion() (failures int) {
	m.t.Helper()
	modelURL, pod := m.url(), m.podName()
	deleted := make(chan error, 1)
	go func() {
		_, err := runCommand("", "kubectl", "--namespace="+m.ns.name, "delete", "pod", pod, "--timeout=4m")
		deleted <- err
	}()
	requests := 0
	for ; len(deleted) == 0; requests++ {
		if err := postAsUser(modelURL, predictRequest); err != nil {
			m.t.Log(err)
			failures++
		}
	}
	if err := <-deleted; err != nil {
		m.t.Error(err)
	}
	m.t.Logf("%s: %d of %d requests failed", m.name, failures, requests)
	return failures
}

// TestKServeGraph reads the sidecar's arguments, because the cluster has no image of KServe's router.
func TestKServeGraph(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.applyLoggerBinding("")
	ns.apply(`
apiVersion: serving.kserve.io/v1alpha1
kind: InferenceGraph
metadata: {name: chain, annotations: {team: risk}}
spec: {nodes: {root: {routerType: Sequence, steps: [{serviceUrl: "http://model"}]}}}
`)
	ns.waitFor("a sidecar with the graph's team", func() error {
		args := ns.kubectl("get", "ksvc", "--output=jsonpath={.items[*].spec.template.spec.containers[*].args}")
		if !strings.Contains(args, "--metadata=team=risk") {
			return fmt.Errorf("got the arguments %s", args)
		}
		return nil
	})
}
