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
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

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
			model.predictUntilSubscribed("risk")

			ns.stopSubscriber("risk")
			stopLoad := model.startLoad(1, 2*time.Second)
			defer stopLoad()
			time.Sleep(*outage)
			requestIDs := stopLoad()
			ns.startSubscriber("risk")

			ns.waitFor("every event", func() error { return ns.expectEvents("risk", test.kinds, requestIDs) })
			model.waitForAgent("no pending or lost event", func(s admin.Status) bool {
				return s.Events.Pending == 0 && len(s.Events.Lost) == 0
			})
			t.Logf("after an outage of %v, the events of all %d requests have arrived", *outage, len(requestIDs))
		})
	}
}

// TestHealthySubscriberDoesNotWait verifies that one of two subscribers gets each event within a minute while the other
// is down. The model may scale to zero, so a later delivery could be too late.
func TestHealthySubscriberDoesNotWait(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("healthy", "")
	ns.subscribe("broken", "")
	model := ns.deployInferenceService(inferenceServiceOptions{
		name: "my-model", predictor: "minReplicas: 0, maxReplicas: 1, logger: {mode: all}",
	})
	model.predictUntilSubscribed("healthy")
	model.predictUntilSubscribed("broken")
	ns.stopSubscriber("broken")

	const requests = 99
	var load sync.WaitGroup
	var sentAt sync.Map
	defer load.Wait()
	load.Go(func() {
		for range requests {
			requestID := uuid.New().String()
			sentAt.Store(requestID, time.Now())
			if err := model.sendPrediction(requestID); err != nil {
				t.Error(err)
			}
			time.Sleep(500 * time.Millisecond)
		}
	})

	var longestDelay time.Duration
	seen := make(map[[2]string]bool)
	ns.waitFor("every event", func() error {
		for _, event := range ns.receivedEvents("healthy") {
			key := [2]string{event.Attribute("requestid"), event.Kind()}
			if at, isOurs := sentAt.Load(key[0]); isOurs && !seen[key] {
				seen[key], longestDelay = true, max(longestDelay, time.Since(at.(time.Time)))
			}
		}
		if len(seen) < 2*requests {
			return fmt.Errorf("%d of %d have arrived", len(seen), 2*requests)
		}
		return nil
	})
	t.Logf("all %d events have arrived, each within %v", len(seen), longestDelay.Round(time.Second))
	if longestDelay > time.Minute {
		t.Error("an event took more than a minute")
	}
	model.waitForAgent("events that wait for the broken subscriber", func(s admin.Status) bool {
		return s.Events.Pending >= requests && len(s.Events.Lost) == 0
	})
}

// TestOutageIsNoSizeLimit verifies that large responses wait for a Trigger that selects only whole ones. The Broker
// would accept them without their bodies, since they would match no Trigger.
func TestOutageIsNoSizeLimit(t *testing.T) {
	t.Parallel()
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("whole", fmt.Sprintf(`cesql: "type = '%s' AND NOT (EXISTS omitted)"`, cloudevent.TypeResponse))
	model := ns.deployInferenceService(inferenceServiceOptions{
		name: "my-model", predictor: "minReplicas: 1, maxReplicas: 1, logger: {mode: all}",
	})
	model.predictUntilSubscribed("whole")
	ns.stopSubscriber("whole")

	const responses, duration = 7, 4 * time.Minute
	body := `{"instances":"` + strings.Repeat("1 ", 500_000) + `"}`
	missing := make(map[string]bool)
	for range responses {
		missing[model.echo(body)] = true
		time.Sleep(duration / responses)
	}
	ns.startSubscriber("whole")

	ns.waitFor("every response", func() error {
		for _, event := range ns.receivedEvents("whole") {
			if string(event.Data()) == body {
				delete(missing, event.Attribute("requestid"))
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("%d of %d are missing", len(missing), responses)
		}
		return nil
	})
	model.waitForAgent("no pending or lost event, and no omitted body", func(s admin.Status) bool {
		return s.Events.Pending == 0 && len(s.Events.Lost) == 0 && len(s.Omitted) == 0
	})
}

// predictUntilSubscribed sends predictions until a subscriber has an event, because a new Trigger drops them at first.
func (m *testModel) predictUntilSubscribed(subscriber string) {
	m.t.Helper()
	m.ns.waitFor("a first event", func() error {
		m.predict()
		if len(m.ns.receivedEvents(subscriber)) == 0 {
			return errors.New("none has arrived")
		}
		return nil
	})
}

// echo makes the model respond with body, and returns the request ID.
func (m *testModel) echo(body string) string {
	m.t.Helper()
	url, requestID := m.url()+"/v1/models/m:predict", uuid.New().String()
	request, err := http.NewRequestWithContext(m.t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		m.t.Fatal(err)
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "X-Request-Id": {requestID}, "X-Model-Echo": {"true"}}
	response, err := ingressClient.Do(request)
	if err != nil {
		m.t.Fatal(err)
	}
	defer response.Body.Close()
	if size, err := io.Copy(io.Discard, response.Body); err != nil || int(size) != len(body) {
		m.t.Fatalf("got %s with %d bytes and the error %v, want %d bytes", response.Status, size, err, len(body))
	}
	return requestID
}

func (ns *testNamespace) stopSubscriber(name string) {
	ns.t.Helper()
	ns.kubectl("scale", "deployment/"+name, "--replicas=0")
	ns.kubectl("wait", "pods", "--selector=app="+name, "--for=delete", "--timeout=4m")
}

func (ns *testNamespace) startSubscriber(name string) {
	ns.t.Helper()
	ns.kubectl("scale", "deployment/"+name, "--replicas=1")
	ns.kubectl("rollout", "status", "deployment/"+name, "--timeout=4m")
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
