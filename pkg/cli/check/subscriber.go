/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"slices"
)

// checkSubscribers decides whether the subscriber of each Trigger that gets the model's events is up.
func checkSubscribers(s *Snapshot, m *Model) []Result {
	sink := s.sinkDestination(m)
	if sink.kind != kindBroker {
		return nil
	}
	if err := s.objectsIn(sink.namespace).Triggers.Err; err != nil {
		return []Result{unread(err)}
	}
	matches := s.matchTriggers(m)
	if !slices.ContainsFunc(matches, (*triggerMatch).getsExchanges) {
		return []Result{blockedBy(StepTrigger)}
	}

	var results []Result
	for _, match := range matches {
		if !match.getsEvents() {
			continue
		}
		subscriber := s.refine(match.subscriber())
		name := s.describe(subscriber)
		trigger := s.qualify(match.Namespace, match.Name)
		if subscriber.name != match.Name {
			name += " (Trigger " + trigger + ")"
		}

		result := checkReceiver(s, subscriber, name)
		if result.Status != Failure && match.Status.GetCondition("SubscriberResolved").IsFalse() {
			result = failuref("Knative cannot resolve %s", name).
				withRemedy("See why:\nkubectl -n %s describe trigger %s", match.Namespace, match.Name)
		}
		isTable := s.findTable(subscriber) != nil
		isExplained := result.Status == Failure || (isTable && hasFailure(checkTables(s, m)))
		switch logged := findSubscriberFailure(s, m, match.Trigger, name); {
		case logged != nil && !isExplained:
			results = append(results, logged.about(trigger))
		case result.Status == Failure || !isTable:
			results = append(results, result.about(trigger))
		}
	}
	// Report an unreadable mt-broker-filter log only for an asynchronous in-memory Broker. A synchronous Broker returns
	// subscriber failures to the sidecars, so those failures are visible without the log.
	if broker := s.findBroker(sink); s.FilterLog.Err != nil && broker.isInMemory() && !s.waitsForSubscribers(broker) {
		results = append(results, unread(s.FilterLog.Err))
	}

	// The Broker's errors may come from a subscriber, and no check has found which. Downgrade OK to Info, because a
	// subscriber that is ready can still respond with errors.
	if suspectsSubscriber(s, m) && !hasFailure(results) && !hasFailure(checkTables(s, m)) {
		for i := range results {
			if result := &results[i]; result.Status == OK {
				result.Status = Info
				result.Message += ", but may not accept the events"
			}
		}
	}
	return results
}
