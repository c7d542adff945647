/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// filterSelector selects the pods of mt-broker-filter, which call the subscribers of all in-memory Brokers.
const filterSelector = "eventing.knative.dev/brokerRole=filter"

// dispatchError captures the subscriber's URL, and its HTTP status if it answered. The wording is from
// pkg/kncloudevents/event_dispatcher.go of Eventing 1.23.
var dispatchError = regexp.MustCompile(`^unable to complete request to (\S+?)/?: (?:unexpected HTTP .* got (\d+)$)?`)

// FilterLog is what mt-broker-filter has logged in the last minute. No status of an object says that a subscriber
// fails, and a Broker's response does not say which one.
type FilterLog struct {
	// failures maps a subscriber's URL, without a final slash, to a description such as "answered 400". The URLs may
	// contain secrets.
	failures map[string]string
	// Err is why the log could not be read. [unread] turns it into a result.
	Err error
}

// readFilterLog reads the last minute's logs of an in-memory Broker's mt-broker-filter pods. It blocks until done.
func (c *collector) readFilterLog(broker *Broker) FilterLog {
	namespace := broker.systemNamespace()
	podResource := resource{"", "v1", "pods"}
	var pods corev1.PodList
	if err := c.read(c.ctx, podResource.path(namespace, ""), withLabels(filterSelector), &pods); err != nil {
		return FilterLog{Err: &readError{action: podResource.action("list", namespace), err: err}}
	}

	log := FilterLog{failures: make(map[string]string)}
	query := url.Values{"container": {"filter"}, "sinceSeconds": {"60"}, "tailLines": {"2000"}}
	for _, pod := range pods.Items {
		if pod.Status.Phase != corev1.PodRunning {
			continue
		}
		var lines []byte
		if err := c.read(c.ctx, podResource.path(namespace, pod.Name)+"/log", query, &lines); err != nil {
			log.Err = &readError{action: "get pods/log in " + namespace, err: err}
			break
		}
		log.addFailures(lines)
	}
	return log
}

func (l FilterLog) addFailures(lines []byte) {
	for line := range bytes.Lines(lines) {
		var entry struct {
			Error string `json:"error"`
		}
		if json.Unmarshal(line, &entry) != nil {
			continue
		}
		switch match := dispatchError.FindStringSubmatch(entry.Error); {
		case match == nil:
		case match[2] == "":
			l.failures[match[1]] = "did not answer"
		default:
			l.failures[match[1]] = "answered " + match[2]
		}
	}
}

// findSubscriberFailure reports a failed delivery to a Trigger's subscriber, from the log of the Broker's filter
// component. It returns nil if the log has none. name is what the result's message calls the subscriber.
func findSubscriberFailure(s *Snapshot, m *Model, trigger *Trigger, name string) *Result {
	failure, hasFailed := s.FilterLog.failures[strings.TrimSuffix(trigger.Status.SubscriberURI, "/")]
	if !hasFailed {
		return nil
	}
	// Fail only if a sidecar's deliveries still fail. The log omits successes, so the subscriber may have recovered.
	status := Warning
	if suspectsSubscriber(s, m) {
		status = Failure
	}
	return new(newResult(status, "%s %s when the Broker sent it an event in the last minute", name, failure).
		withRemedy("Check its address and its log, and that no NetworkPolicy or AuthorizationPolicy blocks the way:\n%s",
			subscriberCommand(s, trigger)))
}

// subscriberCommand returns a command that prints the log of a Trigger's subscriber, or else its address.
func subscriberCommand(s *Snapshot, trigger *Trigger) string {
	switch subscriber := s.refine(trigger.subscriber()); subscriber.kind {
	case kindService:
		return fmt.Sprintf("kubectl -n %s logs service/%s", subscriber.namespace, subscriber.name)
	case kindKnativeService:
		return fmt.Sprintf("kubectl -n %s logs -l %s=%s", subscriber.namespace, serviceLabelKey, subscriber.name)
	default:
		return fmt.Sprintf("kubectl -n %s get trigger %s", trigger.Namespace, trigger.Name)
	}
}
