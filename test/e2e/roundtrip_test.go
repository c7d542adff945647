//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"uuid"

	"github.com/sidenote-dev/sidenote/test/conformance"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	recorderName = "recorder"
	// warmUpPrefix starts the IDs of requests whose events match every Trigger.
	warmUpPrefix = "warm-up-"
)

// TestEventContractRoundTrip checks that random values and bodies pass through the in-memory Broker intact.
func TestEventContractRoundTrip(t *testing.T) {
	t.Parallel()
	// This Broker passes events to its channel in binary mode, and filters them afterwards.
	conformance.RoundTrip{Rounds: 4, Deploy: deployWithTriggers, TrimsSpaces: true}.Run(t)
}

// deployWithTriggers creates a namespace with a model, a Broker and Triggers.
func deployWithTriggers(t *testing.T, deployment conformance.Deployment) conformance.RoutedEnvironment {
	ns := newTestNamespace(t)
	ns.createBroker()

	var filters []string
	for _, attributes := range deployment.Filters {
		filter := ""
		if len(attributes) > 0 {
			const format = "{any: [{exact: {%s}}, {prefix: {requestid: %s}}]}"
			filter = fmt.Sprintf(format, yamlPairs(attributes), warmUpPrefix)
		}
		filters = append(filters, filter)
	}
	ns.createRecorder(filters)

	var sources []string
	for attribute, header := range deployment.Headers {
		sources = append(sources, fmt.Sprintf("{attribute: %s, header: %s}", attribute, header))
	}
	for attribute, field := range deployment.Fields {
		sources = append(sources, fmt.Sprintf("{attribute: %s, field: %s}", attribute, field))
	}
	const predictor = "minReplicas: 1, logger: {metadataAnnotations: ['example.com/*'], metadata: [%s]}"
	annotations := map[string]string{fullDuplexKey: "Enabled"}
	for name, value := range deployment.Annotations {
		annotations["example.com/"+name] = value
	}
	model := ns.deployInferenceService(inferenceServiceOptions{
		name:        "round-trip",
		annotations: yamlPairs(annotations),
		predictor:   fmt.Sprintf(predictor, strings.Join(sources, ", ")),
	})
	env := clusterEnvironment{model: model}
	env.waitForTriggers(len(filters))
	return env
}

// yamlPairs formats a map as comma-separated "key: value" pairs. YAML understands Go's escape sequences.
func yamlPairs(values map[string]string) string {
	var pairs []string
	for key, value := range values {
		pairs = append(pairs, fmt.Sprintf("%s: %+q", key, value))
	}
	return strings.Join(pairs, ", ")
}

func triggerPath(trigger int) string {
	return fmt.Sprintf("/trigger-%d", trigger)
}

// createRecorder creates the recorder, and one Trigger for each YAML filter. An empty filter matches every event.
// Each Trigger delivers to a path of its own.
func (ns *testNamespace) createRecorder(filters []string) {
	ns.t.Helper()
	ns.createSubscriberFromImage(recorderName, "recorder")
	var triggers []string
	for i, filter := range filters {
		triggers = append(triggers, fmt.Sprintf(`
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: trigger-%d}
spec:
  broker: default
  filters: [%s]
  subscriber: {ref: {apiVersion: v1, kind: Service, name: %s}, uri: %s}
`, i, filter, recorderName, triggerPath(i)))
	}
	ns.apply(strings.Join(triggers, "---"))
}

// waitForTriggers sends predictions until the given number of Triggers have each delivered an event. A Trigger drops
// events for a few seconds after it becomes Ready.
func (c clusterEnvironment) waitForTriggers(count int) {
	c.model.ns.waitFor("every Trigger to deliver", func() error {
		if err := c.model.sendPrediction(warmUpPrefix + uuid.New().String()); err != nil {
			return err
		}
		for i := range count {
			if len(c.ReceivedBy(i)) == 0 {
				return fmt.Errorf("trigger-%d has delivered no event", i)
			}
		}
		return nil
	})
}

// ReceivedBy returns the events that a Trigger has delivered, from the log of test/test_images/recorder.
func (c clusterEnvironment) ReceivedBy(trigger int) []agenttest.Event {
	ns := c.model.ns
	ns.t.Helper()

	var events []agenttest.Event
	for line := range bytes.Lines(ns.subscriberLog(recorderName)) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break // The last request is still being written.
		}
		path, event, err := decodeRecordedRequest(line)
		if err != nil {
			ns.t.Fatalf("decode log of the recorder: %v", err)
		}
		if path == triggerPath(trigger) {
			events = append(events, event)
		}
	}
	return events
}

func decodeRecordedRequest(line []byte) (path string, event agenttest.Event, err error) {
	req, err := http.ReadRequest(bufio.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(line))))
	if err != nil {
		return "", event, fmt.Errorf("read request: %w", err)
	}
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return "", event, fmt.Errorf("read request body: %w", err)
	}
	event, err = agenttest.DecodeEvent(req, body)
	return req.URL.Path, event, err
}
