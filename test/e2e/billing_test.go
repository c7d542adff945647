//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestUsageEventsAreRoutedByTrigger turns on usage events and the sampling of bodies for a running model. The Trigger
// of docs/guides/billing.md must then get one event for each request, and no body.
func TestUsageEventsAreRoutedByTrigger(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.createSubscriber("billing")
	in.apply(readBillingTrigger(t))
	in.waitForReady("trigger/billing")
	in.model.predictUntilReceived("risk")

	// At this percentage, a run of the test has no sampled exchange.
	in.kubectl("patch", "loggerbinding/payloads", "--type=merge",
		`--patch={"spec": {"logger": {"usageEvents": true, "sampling": {"percent": "0.0001", "of": "Bodies"}}}}`)
	in.model.predictUntilReceived("billing", "usage")

	// The Trigger "risk" does not filter by type.
	exchange := in.model.predictUntilReceived("risk", "request", "response", "usage")
	for _, kind := range []string{"request", "response"} {
		assertAttributes(t, exchange[kind], map[string]string{"omitted": "sampling", "sampledrate": ""})
		if data := exchange[kind].Data(); len(data) > 0 {
			t.Errorf("the %s event has the data %s, want none", kind, data)
		}
	}

	var requestIDs []string
	for range 20 {
		requestIDs = append(requestIDs, in.model.predict())
	}
	var events []agenttest.Event
	in.waitFor("a usage event for each request", func() error {
		events = in.receivedEvents("billing")
		for _, id := range requestIDs {
			if !slices.ContainsFunc(events, func(e agenttest.Event) bool { return e.Attribute("requestid") == id }) {
				return fmt.Errorf("the request %s has none", id)
			}
		}
		return nil
	})

	eventIDs := make(map[string]string) // by request ID
	for _, event := range events {
		assertAttributes(t, event, map[string]string{
			"team": "risk", "statuscode": "200", "omitted": "", "sampledrate": "", "agentsequence": "",
		})
		data := string(event.Data())
		hasBody := strings.Contains(data, "instances") || strings.Contains(data, "predictions")
		if event.Kind() != "usage" || event.Attribute("sidenotesequence") == "" || hasBody {
			t.Errorf("got %v, want a usage event with sidenotesequence and without a body", event)
		}
		// A redelivery has the same ID.
		requestID := event.Attribute("requestid")
		if id, isRepeated := eventIDs[requestID]; isRepeated && id != event.ID() {
			t.Errorf("the request %s has two usage events", requestID)
		}
		eventIDs[requestID] = event.ID()
	}
	in.model.assertRevisionCount(1)
}

// readBillingTrigger returns the guide's Trigger, with a Kubernetes Service as its subscriber.
func readBillingTrigger(t *testing.T) string {
	t.Helper()
	for block := range strings.SplitSeq(readPage(t, "docs/guides/billing.md"), "```") {
		if manifest, isYAML := strings.CutPrefix(block, "yaml\n"); isYAML && strings.Contains(manifest, "kind: Trigger") {
			return strings.Replace(manifest, "serving.knative.dev/v1", "v1", 1)
		}
	}
	t.Fatal("the guide has no Trigger")
	return ""
}
