//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"flag"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/conformance"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// fullDuplexKey is the annotation that a model needs for long responses. Without it, the activator and the queue-proxy
// of Knative 1.23 abort about one in 500 on a busy machine, whether or not the model is logged. See
// https://github.com/knative/serving/issues/12387.
const fullDuplexKey = "features.knative.dev/http-full-duplex"

// TestEventContract runs the conformance suite through a Broker and a Trigger. It skips the steps that need their own
// agent settings. test/conformance runs those.
//
// make conformance runs this test on a user's cluster. So it must change nothing outside its namespace, and it uses a
// LoggerBinding, because the InferenceService CRD is optional.
func TestEventContract(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createChosenBroker()
	// The steps compare bodies byte for byte, and event-display reformats JSON.
	ns.createRecorder([]string{""})

	var annotationKeys, annotations []string
	for name, value := range conformance.Metadata {
		key := "example.com/" + name
		annotationKeys = append(annotationKeys, key)
		annotations = append(annotations, fmt.Sprintf("%s: '%s'", key, value))
	}
	ns.apply(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1beta1
kind: LoggerBinding
metadata: {name: conformance}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {metadataAnnotations: [%s]}
`, strings.Join(annotationKeys, ", ")))
	// Once the binding is Ready, the webhook has seen it too.
	ns.waitForReady("loggerbinding/conformance")
	const templateAnnotations = minScaleOne + ", " + fullDuplexKey + ": Enabled"
	model := ns.applyKnativeService(knativeServiceOptions{
		name:                "conformance",
		annotations:         strings.Join(annotations, ", "),
		templateAnnotations: templateAnnotations,
	})
	plainModel := ns.applyKnativeService(knativeServiceOptions{name: "plain", templateAnnotations: templateAnnotations})
	model.waitUntilServing()
	plainModel.waitUntilServing()
	env := clusterEnvironment{model: model}
	env.waitForTriggers(1)

	for _, step := range conformance.Steps {
		if step.Settings != nil {
			continue
		}
		t.Run(step.Row, func(t *testing.T) {
			fixture := &conformance.Fixture{T: t, Environment: env}
			if step.BinaryMode {
				fixture.Environment = clusterEnvironment{model: plainModel}
			}
			step.Check(fixture)
		})
	}
}

// clusterEnvironment implements conformance.Environment for a model on the cluster whose events reach the recorder.
type clusterEnvironment struct {
	model *testModel
}

func (c clusterEnvironment) URL() string {
	return c.model.url()
}

func (c clusterEnvironment) Client() *http.Client {
	return &http.Client{Transport: chunkingTransport{}}
}

// chunkingTransport sends requests to the ingress without a Content-Length.
//
// After a body of declared length, Go's transport reads once more, to check for excess bytes. If the response has begun
// by then, a server without full duplex has closed that body, and the transport aborts the response. fullDuplexKey does
// not reach an ingress that is written in Go, such as Traefik 3.6. The last chunk of a chunked body is sent only after
// the last read, so no response can overtake it.
type chunkingTransport struct{}

func (chunkingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.ContentLength = -1
	return ingressClient.Transport.RoundTrip(r)
}

func (c clusterEnvironment) Received() []agenttest.Event {
	return c.ReceivedBy(0)
}

func (c clusterEnvironment) Await(_ conformance.T, description string, check func() error) {
	c.model.ns.waitFor(description, check)
}

func (c clusterEnvironment) Identity() map[string]string {
	return map[string]string{
		"source":               c.model.serviceName,
		"inferenceservicename": c.model.name,
		"component":            "predictor",
		"namespace":            c.model.ns.name,
		"revision":             c.model.serviceName + "-00001",
	}
}

var brokerFile = flag.String("broker", "", "A YAML file with the Broker for TestEventContract.")

// createChosenBroker creates the Broker of the flag -broker under the name "default", or else the in-memory one.
func (ns *testNamespace) createChosenBroker() {
	ns.t.Helper()
	if *brokerFile == "" {
		ns.createBroker()
		return
	}
	const patch = `--patch={"metadata": {"name": "default", "namespace": null}}`
	ns.apply(ns.runKubectl("", "patch", "--local", "--filename="+*brokerFile, "--type=merge", patch, "--output=yaml"))
	ns.waitForReady("broker/default")
}
