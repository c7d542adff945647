//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

var outage = flag.Duration("outage", 45*time.Second, "how long the subscriber of TestSubscriberOutage is down")

// TestSubscriberOutage verifies that a subscriber behind the quickstart's Broker gets every event after an outage. The
// Broker meanwhile accepts the events that the Trigger does not match, such as reports.
func TestSubscriberOutage(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		filter string
		kinds  []string
	}{
		"by team": {"exact: {team: risk}", []string{cloudevent.KindRequest, cloudevent.KindResponse}},
		"by type": {"exact: {type: " + cloudevent.TypeResponse + "}", []string{cloudevent.KindResponse}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newTestNamespace(t)
			ns.createBroker()
			ns.subscribe("risk", test.filter)
			model := ns.deployInferenceService(inferenceServiceOptions{
				name:        "my-model",
				annotations: "team: risk",
				predictor:   "minReplicas: 1, maxReplicas: 1, logger: {metadataAnnotations: [team]}",
			})
			// A new Trigger drops events at first.
			ns.waitFor("a first event", func() error {
				model.predict()
				if len(ns.receivedEvents("risk")) == 0 {
					return errors.New("none has arrived")
				}
				return nil
			})

			ns.kubectl("scale", "deployment/risk", "--replicas=0")
			ns.kubectl("wait", "pods", "--selector=app=risk", "--for=delete", "--timeout=4m")
			stopLoad := model.startLoad(1, 2*time.Second)
			defer stopLoad()
			time.Sleep(*outage)
			requestIDs := stopLoad()
			ns.kubectl("scale", "deployment/risk", "--replicas=1")
			ns.kubectl("rollout", "status", "deployment/risk", "--timeout=4m")

			ns.waitFor("every event", func() error { return ns.expectEvents("risk", test.kinds, requestIDs) })
			model.waitForAgent("no pending or lost event", func(s admin.Status) bool {
				return s.Events.Pending == 0 && len(s.Events.Lost) == 0
			})
			t.Logf("after an outage of %v, the events of all %d requests have arrived", *outage, len(requestIDs))
		})
	}
}

// expectEvents returns an error unless a subscriber has received an event of each kind for each request.
func (ns *testNamespace) expectEvents(subscriber string, kinds, requestIDs []string) error {
	received := make(map[[2]string]bool)
	for _, event := range ns.receivedEvents(subscriber) {
		received[[2]string{event.Attribute("requestid"), event.Kind()}] = true
	}
	for _, requestID := range requestIDs {
		for _, kind := range kinds {
			if !received[[2]string{requestID, kind}] {
				return fmt.Errorf("request %s has no %s event", requestID, kind)
			}
		}
	}
	return nil
}
