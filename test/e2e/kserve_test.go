//go:build e2e && kserve

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

var kserveInferenceServiceGVR = schema.GroupVersionResource{
	Group:    "serving.kserve.io",
	Version:  "v1beta1",
	Resource: "inferenceservices",
}

// Parts of the spec of a KServe InferenceService, in YAML flow style.
const (
	customContainers = `containers: [{name: kserve-container, image: "ko://model", ` +
		`ports: [{containerPort: 8080, protocol: TCP}]}]`
	customPredictor      = `predictor: {` + customContainers + `}`
	modelFormatPredictor = `predictor: {model: {modelFormat: {name: sidenote-sample}, ` +
		`storageUri: "sample://models/a-model"}}`
	customTransformer = `transformer: {containers: [{name: kserve-container, image: "ko://transformer"}]}`
)

// applyKServeInferenceService applies an InferenceService of KServe's API group, which has no Sidenote fields.
// annotations and spec are in YAML flow style. It does not wait for the service to become ready.
func (ns *testNamespace) applyKServeInferenceService(name, annotations, spec string) *testModel {
	ns.t.Helper()
	ns.apply(fmt.Sprintf(`
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: %s, annotations: {%s}}
spec: {%s}
`, name, annotations, spec))
	return &testModel{t: ns.t, ns: ns, gvr: kserveInferenceServiceGVR, name: name, serviceName: name + "-predictor"}
}

// TestKServeComponents binds a custom predictor, a predictor with a model format, and a transformer. It also verifies
// that KServe's controller and Sidenote do not keep overwriting each other's changes to the template: ten reconciles
// must not create a Revision.
func TestKServeComponents(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	ns.applyLoggerBinding("")

	tests := []struct {
		name           string
		spec           string
		hasTransformer bool
	}{
		{name: "custom", spec: customPredictor},
		{name: "model-format", spec: modelFormatPredictor},
		{name: "pipeline", spec: customTransformer + ", " + modelFormatPredictor, hasTransformer: true},
	}
	for _, tc := range tests {
		model := ns.applyKServeInferenceService(tc.name, "team: ai-platform", tc.spec)
		model.waitUntilServing()

		components := []string{"predictor"}
		if tc.hasTransformer {
			components = append(components, "transformer")
		}
		for _, component := range components {
			model.serviceName = tc.name + "-" + component
			assertAttributes(t, model.predictUntilReceived("all")["response"], map[string]string{
				"component":            component,
				"inferenceservicename": tc.name,
				"team":                 "ai-platform",
			})
		}

		model.forceKServeReconciles(10)
		model.assertRevisionCount(1)
		ns.waitForReport((*checkReport).expectNoProblem, tc.name)
	}
}

// TestKServeServiceWaitsForItsOwner binds running components with rollout: Now. Each gets the sidecar only from the
// change that the binding's status names, which leaves the InferenceService's observedGeneration true.
func TestKServeServiceWaitsForItsOwner(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	model := ns.applyKServeInferenceService("iris", "team: ai-platform", customPredictor)
	model.waitUntilServing()

	ns.applyLoggerBinding("rollout: Now")
	ns.waitForReport(cause{step: "agent", remedy: []string{"spec.predictor.annotations"}}.verify, model.name)
	ns.waitForReady(payloadsBinding)
	model.assertRevisionCount(1)

	model.annotateKServeComponent("predictor")
	assertAttributes(t, model.predictUntilReceived("all")["response"], map[string]string{"team": "ai-platform"})
	model.assertRevisionCount(2)
	const generations = "--output=jsonpath={.metadata.generation} {.status.observedGeneration}"
	ns.waitFor("the InferenceService to observe its generation", func() error {
		got := ns.kubectl("get", model.kubectlName(), generations)
		if got != "2 2" {
			return fmt.Errorf("got the generation and observedGeneration %q, want 2 for both", got)
		}
		return nil
	})
}

// annotateKServeComponent makes the change that Sidenote's remedies name.
func (m *testModel) annotateKServeComponent(component string) {
	m.t.Helper()
	m.ns.kubectl("patch", m.kubectlName(), "--type=merge", "--patch=spec: {"+component+": {annotations: {restart: '1'}}}")
}

// forceKServeReconciles makes KServe update the model's Knative Service count times. It changes an annotation that
// KServe copies to the Knative Service but not to its template.
func (m *testModel) forceKServeReconciles(count int) {
	m.t.Helper()
	const annotationKey = "serving.knative.dev/rollout-duration"
	for i := range count {
		duration := fmt.Sprintf("%ds", i+1)
		m.ns.kubectl("annotate", "--overwrite", m.kubectlName(), annotationKey+"="+duration)

		m.ns.waitFor("KServe to propagate the annotation", func() error {
			service, err := m.ns.getObject(knativeServiceGVR, m.serviceName)
			if err != nil {
				return err
			}
			if got := service.GetAnnotations()[annotationKey]; got != duration {
				return fmt.Errorf("got %s=%q, want %q", annotationKey, got, duration)
			}
			return nil
		})
	}
}

// TestKServeAgentImage configures KServe to run Sidenote's agent image instead of its own, and verifies the events in
// the Knative and Standard deployment modes. It changes cluster-wide configuration, so it must not run in parallel.
func TestKServeAgentImage(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createSubscriber("all")
	ns.kubectl("label", "namespace", ns.name, "bindings.sidenote.dev/include-")

	deploy := func(name, deploymentMode string) *testModel {
		annotations := `team: ai-platform, note: '"a", b=c', serving.kserve.io/deploymentMode: ` + deploymentMode
		logger := `logger: {mode: all, url: "http://all.` + ns.name + `#sidenote", metadataAnnotations: [team, note]}`
		return ns.applyKServeInferenceService(name, annotations, "predictor: {"+customContainers+", "+logger+"}")
	}

	// A pod keeps the image that it was created with, until the remedy that sidenote check names.
	kserveImage, sidenoteImage := kserveImages(t)
	ns.overrideKServeAgentImage(kserveImage)
	standardModel := deploy("standard-mode", "Standard")
	ns.waitFor("a pod with KServe's agent", func() error {
		images := ns.kubectl("get", "pods", "--output=jsonpath={.items[*].spec.containers[*].image}")
		if !strings.Contains(images, kserveImage) {
			return fmt.Errorf("got the images %s", images)
		}
		return nil
	})
	ns.waitForReport(cause{step: "agent", message: []string{"injects its own agent"}}.verify)
	ns.overrideKServeAgentImage(sidenoteImage)
	ns.waitForReport(cause{
		step: "agent", message: []string{"still runs"}, remedy: []string{"spec.predictor.annotations"},
	}.verify)
	standardModel.annotateKServeComponent("predictor")

	knativeModel := deploy("knative-mode", "Knative")
	knativeModel.waitUntilServing()
	knativeEvents := knativeModel.predictUntilReceived("all")

	ns.waitForReady(standardModel.kubectlName())

	// The cluster has no ingress for Standard mode, so the request goes through the API server's service proxy.
	proxyPath := fmt.Sprintf("/api/v1/namespaces/%s/services/%s:80/proxy/v1/models/m:predict",
		ns.name, standardModel.serviceName)
	standardEvents := make(eventsByKind)
	ns.waitFor("events from the model in Standard mode", func() error {
		if _, err := runCommand(predictRequest, "kubectl", "create", "--raw", proxyPath, "-f", "-"); err != nil {
			return err
		}
		for _, event := range ns.receivedEvents("all") {
			if event.Attribute("inferenceservicename") == standardModel.name {
				standardEvents[event.Kind()] = event
			}
		}
		if len(standardEvents) < 2 {
			return fmt.Errorf("got %d kinds of events, want 2", len(standardEvents))
		}
		return nil
	})

	for _, events := range []eventsByKind{knativeEvents, standardEvents} {
		for _, event := range events {
			assertAttributes(t, event, map[string]string{"team": "ai-platform", "note": `"a", b=c`})
		}
	}

	for _, model := range []*testModel{knativeModel, standardModel} {
		ns.waitForReport(func(r *checkReport) error {
			knativeModel.predict() // Keeps it from scaling to zero.
			return r.expectDirectDelivery("note, team")
		}, model.name)
	}
	ns.overrideKServeAgentImage(kserveImage)
	ns.waitForReport(func(r *checkReport) error { return r.expectResult("agent", "warning", "own agent again") },
		standardModel.name)
}

// overrideKServeAgentImage sets the agent image in KServe's ConfigMap, and restores it after the test.
func (ns *testNamespace) overrideKServeAgentImage(image string) {
	ns.t.Helper()
	const configMap = "inferenceservice-config"
	setAgentConfig := func(configJSON string) {
		patch, _ := json.Marshal(map[string]any{"data": map[string]string{"agent": configJSON}})
		ns.kubectlIn(kserveNamespace, "patch", "configmap", configMap, "--patch="+string(patch))
	}

	originalJSON := ns.kubectlIn(kserveNamespace, "get", "configmap", configMap, "--output=jsonpath={.data.agent}")
	ns.t.Cleanup(func() { setAgentConfig(originalJSON) })

	agentConfig := make(map[string]any)
	if err := json.Unmarshal([]byte(originalJSON), &agentConfig); err != nil {
		ns.t.Fatalf("decode KServe's agent configuration: %v", err)
	}
	agentConfig["image"] = image
	updatedJSON, _ := json.Marshal(agentConfig)
	setAgentConfig(string(updatedJSON))
}
