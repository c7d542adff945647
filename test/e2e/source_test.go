//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestSource follows "Discover event types" in docs/guides/brokers.md, and compares those types with real events.
func TestSource(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.subscribe("all", "")

	brokerURL := in.kubectl("get", "broker/default", "--output=jsonpath={.status.address.url}")
	sources := in.kubectl("get", "sources", "--output=jsonpath={.items[*].kind} {.items[*].status.sinkUri}")
	if want := "LoggerBinding " + brokerURL; sources != want {
		t.Errorf("got the sources %q, want %q", sources, want)
	}
	in.kubectl("auth", "can-i", "watch", "loggerbindings",
		"--as=system:serviceaccount:knative-eventing:eventing-controller")

	const samplePath = "samples/eventtypes/eventtypes.yaml"
	in.kubectl("apply", "-f", samplePath)
	in.kubectl("wait", "eventtypes", "--all", "--for=condition=Ready", "--timeout=4m")
	// kn finds the kinds of source by this label.
	announced := in.kubectl("get", "crds", "--selector=duck.knative.dev/source=true",
		`--output=jsonpath={.items[*].metadata.annotations.registry\.knative\.dev/eventTypes}`)

	in.kubectl("patch", "loggerbinding/payloads", "--type=merge", `--patch={"spec": {"logger": {"usageEvents": true}}}`)
	in.model.predictUntilReceived("all", "request", "response", "usage")
	refusal, err := ingressClient.Post(in.model.url()+"/v1/models/m:predict", "application/json", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	refusal.Body.Close()

	documents := strings.Split(readPage(t, samplePath), "\n---\n")
	if len(documents) != 5 {
		t.Fatalf("got %d EventTypes, want 5", len(documents))
	}
	for _, document := range documents {
		var eventType struct {
			Spec struct {
				Attributes []struct {
					Name, Value string
					Required    bool
				}
			}
		}
		if err := yaml.Unmarshal([]byte(document), &eventType); err != nil {
			t.Fatal(err)
		}

		event := in.waitForEventType("all", eventType.Spec.Attributes[0].Value)
		if !strings.Contains(announced, event.Type()) {
			t.Errorf("no CRD of a source announces the type %s", event.Type())
		}
		eventJSON, err := event.MarshalJSON()
		if err != nil {
			t.Fatal(err)
		}
		attributes := decodeObject(t, string(eventJSON))
		for _, attribute := range eventType.Spec.Attributes {
			if attribute.Required && attributes[attribute.Name] == nil {
				t.Errorf("the %s event lacks the required attribute %s", event.Kind(), attribute.Name)
			}
		}
	}
}

// waitForEventType returns the first event of a type that a subscriber receives.
func (ns *testNamespace) waitForEventType(subscriber, eventType string) (event agenttest.Event) {
	ns.t.Helper()
	ns.waitFor("an event of the type "+eventType, func() error {
		events := ns.receivedEvents(subscriber)
		i := slices.IndexFunc(events, func(e agenttest.Event) bool { return e.Type() == eventType })
		if i < 0 {
			return fmt.Errorf("got %d other events", len(events))
		}
		event = events[i]
		return nil
	})
	return event
}
