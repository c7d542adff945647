//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"
)

// knativeServiceOptions fills in the manifest of a Knative Service. Every field except name is a comma-separated list
// of "key: value" pairs in YAML flow style.
type knativeServiceOptions struct {
	name                string
	labels              string
	annotations         string
	templateAnnotations string
	// container has additional fields of the model's container.
	container string
	// secondContainer, if set, has all fields of another container.
	secondContainer string
}

// applyKnativeService applies a Knative Service. It does not wait for the service to become ready.
func (ns *testNamespace) applyKnativeService(opts knativeServiceOptions) *testModel {
	ns.t.Helper()
	containers := fmt.Sprintf(`{image: "ko://model", %s}`, opts.container)
	if opts.secondContainer != "" {
		containers += ", {" + opts.secondContainer + "}"
	}

	ns.apply(fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: %s, labels: {%s}, annotations: {%s}}
spec:
  template:
    metadata: {annotations: {%s}}
    spec: {containers: [%s]}
`, opts.name, opts.labels, opts.annotations, opts.templateAnnotations, containers))
	return &testModel{t: ns.t, ns: ns, gvr: knativeServiceGVR, name: opts.name, serviceName: opts.name}
}

// applyLoggerBinding applies the LoggerBinding "payloads", which selects every Knative Service in the namespace.
// extraSpec is an additional line of YAML for its spec, or empty.
func (ns *testNamespace) applyLoggerBinding(extraSpec string) {
	ns.t.Helper()
	ns.apply(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {metadataAnnotations: [team]}
  %s
`, extraSpec))
}

// overrideAgentImage sets the agent image in config-agent and restarts the control plane. The original image is
// restored after the test.
func (ns *testNamespace) overrideAgentImage(image string) {
	ns.t.Helper()
	setImage := func(image string) {
		ns.kubectlIn(systemNamespace, "patch", "configmap", "config-agent", `--patch={"data": {"image": "`+image+`"}}`)
		ns.kubectlIn(systemNamespace, "rollout", "restart", "deployment")
		ns.kubectlIn(systemNamespace, "rollout", "status", "deployment", "--timeout=4m")
	}

	originalImage := ns.agentConfigMapValue("image")
	ns.t.Cleanup(func() { setImage(originalImage) })
	setImage(image)
}

// TestBoundServices verifies that the agent is injected into the first Revision of Knative Services with various
// ports, probes and containers.
func TestBoundServices(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("team-events", "exact: {team: ai-platform}")
	ns.applyLoggerBinding("")
	// Once the binding is Ready, the webhook has seen it too.
	ns.waitForReady("loggerbinding/payloads")

	services := []knativeServiceOptions{
		{name: "plain", container: "ports: [{containerPort: 8080}]"},
		{name: "named", container: "name: model"},
		{name: "h2c", container: "ports: [{name: h2c, containerPort: 8080}]"},
		{name: "grpc", container: "ports: [{name: h2c, containerPort: 8080}], readinessProbe: {grpc: {port: 8080}}"},
		{name: "tcp", container: "readinessProbe: {tcpSocket: {port: 0}}"},
		{name: "scaled", templateAnnotations: "autoscaling.knative.dev/target: '10'"},
		{
			name:            "sidecar",
			container:       "ports: [{containerPort: 8080}]",
			secondContainer: "name: user-sidecar, image: 'ko://model', env: [{name: PORT, value: '8090'}]",
		},
	}
	var models []*testModel
	for _, service := range services {
		service.annotations = "team: ai-platform"
		models = append(models, ns.applyKnativeService(service))
	}

	for _, model := range models {
		model.waitUntilServing()
		assertAttributes(t, model.predictUntilReceived("team-events")["response"], map[string]string{
			"team":                 "ai-platform",
			"inferenceservicename": model.name,
			"component":            "predictor",
		})
		model.assertRevisionCount(1)
	}
}

// TestBindAndUnbind verifies that a binding with "rollout: Now" injects the agent into a running Knative Service. After
// the binding is deleted, the agent stops sending events, and is removed when the owner next changes the template. No
// request may fail in the meantime.
func TestBindAndUnbind(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")

	service := knativeServiceOptions{
		name:                "running",
		annotations:         "team: ai-platform",
		templateAnnotations: "autoscaling.knative.dev/min-scale: '1'",
		container:           "readinessProbe: {httpGet: {path: /v2/health/ready}, periodSeconds: 2}",
	}
	model := ns.applyKnativeService(service)
	model.waitUntilServing()
	stopLoad := model.startLoad(2, 200*time.Millisecond)
	defer stopLoad()

	// Binding creates a Revision with the agent.
	ns.applyLoggerBinding("rollout: Now")
	model.predictUntilReceived("all")
	model.assertRevisionCount(2)

	// Unbinding turns the agent off without creating a Revision.
	ns.kubectl("delete", "loggerbinding", "payloads")
	ns.waitFor("the agent to stop sending events", func() error {
		countBefore := len(ns.receivedEvents("all"))
		time.Sleep(5 * time.Second)
		if newEvents := len(ns.receivedEvents("all")) - countBefore; newEvents > 0 {
			return fmt.Errorf("got %d new events, want 0", newEvents)
		}
		return nil
	})
	model.assertRevisionCount(2)

	// The owner's next change removes the agent.
	service.container += ", env: [{name: CHANGED, value: 'yes'}]"
	ns.applyKnativeService(service)
	containersJSON := ns.kubectl("get", "ksvc", "running", "--output=jsonpath={.spec.template.spec.containers}")
	var containers []any
	if err := json.Unmarshal([]byte(containersJSON), &containers); err != nil {
		t.Errorf("decode containers: %v", err)
	}
	if len(containers) != 1 {
		t.Errorf("got containers %v, want only the model", containers)
	}
	ns.waitForReady("ksvc/running")
	model.assertRevisionCount(3)
}

// TestUpgradeCreatesNoRevision verifies that restarting the control plane with a new agent image does not roll out
// existing services. It changes cluster-wide configuration, so it must not run in parallel.
func TestUpgradeCreatesNoRevision(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")
	ns.applyLoggerBinding("rollout: Now")

	models := []*testModel{
		ns.deployInferenceService(inferenceServiceOptions{
			name:        "isvc",
			annotations: "team: before",
			predictor:   "logger: {metadataAnnotations: [team]}",
		}),
		ns.applyKnativeService(knativeServiceOptions{name: "bound", annotations: "team: before"}),
	}
	for _, model := range models {
		model.waitUntilServing()
		model.predictUntilReceived("all")
	}

	ns.overrideAgentImage("registry.example.com/another-agent:v2")
	// The controller has seen the new image, so it could have rolled it out.
	ns.kubectl("wait", payloadsBinding, "--for=condition=AgentCurrent=false", "--timeout=4m")

	for _, model := range models {
		// Once this change shows up in events, the restarted controllers have reconciled the model.
		ns.kubectl("annotate", model.kubectlName(), "team=after", "--overwrite")
		ns.waitFor("events with the new annotation", func() error {
			event := model.predictUntilReceived("all")["response"]
			if event.Attribute("team") != "after" {
				return fmt.Errorf("got event %v, want team=after", event)
			}
			return nil
		})
		model.assertRevisionCount(1)
	}
}
