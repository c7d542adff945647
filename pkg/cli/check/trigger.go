/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"path"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
)

// maxDetailedModels limits the output about a Trigger that does not match. Up to this many models, the output explains
// the mismatch for each model. With more, it shows only the Trigger's filter, in one line for all models.
const maxDetailedModels = 3

// triggerGrace is how long a Trigger may take to become ready after a change. Eventing's controllers limit their rate,
// so many changes at once delay it.
const triggerGrace = 2 * time.Minute

// checkTriggers decides for each Trigger whether it receives the model's events.
func checkTriggers(s *Snapshot, m *Model) []Result {
	sink := s.sinkDestination(m)
	if sink.kind != kindBroker {
		if len(s.Triggers) == 0 {
			return nil
		}
		return []Result{failuref("no Trigger gets these events: the sink is not a Broker").
			withRemedy("Set the sink in %s to the Broker of Trigger %s.", m.Logger, s.Triggers[0])}
	}
	if err := s.objectsIn(sink.namespace).Triggers.Err; err != nil {
		return []Result{unread(err)}
	}

	matches := s.matchTriggers(m)
	var results []Result
	for _, match := range matches {
		results = append(results, checkTrigger(s, m, match, slices.Contains(s.Triggers, match.Name)))
	}
	results = append(results, checkOtherTriggers(s, sink, matches)...)

	if !hasFailure(results) && !slices.ContainsFunc(matches, (*triggerMatch).getsExchanges) {
		results = failUnmatched(s, m, matches, results)
	}
	// Sort problems first, so that they stand out among many Triggers.
	slices.SortStableFunc(results, compareSeverity)
	return results
}

// checkRequiredTriggers returns a failure for each of Options.Triggers that was not evaluated for every logged model,
// so that a script cannot mistake a skipped step for a match. logged holds the results of each logged model.
func checkRequiredTriggers(s *Snapshot, logged [][]Result) []Result {
	var results []Result
	for _, name := range s.Triggers {
		decides := func(r Result) bool {
			return r.Step == StepTrigger && r.Status != Skipped && path.Base(r.Subject) == name
		}
		isUndecided := func(found []Result) bool { return !slices.ContainsFunc(found, decides) }

		var result Result
		switch {
		case len(logged) == 0:
			result = failuref("Trigger %s is not known to match: no model was found", name).
				withRemedy("Choose the model's namespace with -n.")
		case slices.ContainsFunc(logged, isUndecided):
			result = failuref("Trigger %s is not known to match: a step was skipped", name).
				withRemedy("Resolve what the skipped steps say, and run the check again.")
		default:
			continue
		}
		result.Step = StepTrigger
		results = append(results, result.about(name))
	}
	return results
}

// checkTrigger reports whether one Trigger receives the model's events. If isRequired is true, a mismatch fails.
func checkTrigger(s *Snapshot, m *Model, match *triggerMatch, isRequired bool) Result {
	subject := s.qualify(match.Namespace, match.Name)
	if match.class == classRabbitMQ && len(match.Spec.Filters) > 0 && !match.filtersMatchAll() {
		return failIgnoredFilters(match.Trigger, subject).about(subject).editing(&match.ObjectMeta)
	}

	ready := match.Status.GetCondition(apis.ConditionReady)
	// Leave a missing subscriber to the step "subscriber", which explains it better.
	isUnready := !ready.IsTrue() && !match.Status.GetCondition("SubscriberResolved").IsFalse()

	var result Result
	switch {
	case match.err != nil:
		result = skippedf("the filter of Trigger %s was not evaluated: %v", subject, match.err)
		result.isBeyondLimits = true
	case !match.getsEvents():
		result = describeMismatch(s, m, match, isRequired)
	case isUnready:
		result = failuref("Trigger %s matches, but is not ready%s", subject, describeUnready(&match.Status.Status)).
			withRemedy("See why:\nkubectl -n %s describe trigger %s", match.Namespace, match.Name)
		if !ready.IsFalse() && s.Time.Sub(lastChange(&match.ObjectMeta)) < triggerGrace {
			result = warningf("Trigger %s matches, but is not ready yet", subject).withRemedy("Run the check again.")
		}
	case !match.getsExchanges():
		result = infof("Trigger %s matches only %s events", subject, english.WordSeries(match.otherKinds, "and"))
	case match.best == triggerfilter.Depends:
		result = infof("Trigger %s depends on the request: %s", subject, joinNames(match.varyingNames(), maxListedNames))
	case len(match.kinds) < len(match.sets):
		result = okf("Trigger %s matches %s events", subject, english.WordSeries(match.kinds, "and"))
	default:
		result = okf("Trigger %s matches", subject)
	}
	if match.class != classRabbitMQ && len(match.Spec.Filters) > 0 && len(match.Spec.Filter.Attributes) > 0 {
		result.Message += "; its spec.filters override its spec.filter"
	}
	return result.about(subject)
}

// checkOtherTriggers reports the Triggers that the user may expect to get the events, but that are missing or
// belong to another Broker.
func checkOtherTriggers(s *Snapshot, sink destination, matches []*triggerMatch) []Result {
	visible := s.visibleTriggers(sink)
	var results []Result
	for _, name := range s.Triggers {
		if !slices.ContainsFunc(visible, func(trigger *Trigger) bool { return trigger.Name == name }) {
			results = append(results, failuref("Trigger %s does not exist", name).about(name).
				withRemedy("List the Triggers:\nkubectl -n %s get triggers", sink.namespace))
		}
	}

	isUnmatched := !slices.ContainsFunc(matches, (*triggerMatch).getsExchanges)
	for _, trigger := range visible {
		if trigger.subscribesTo(sink) {
			continue
		}
		broker := trigger.broker()
		subject := s.qualify(trigger.Namespace, trigger.Name)
		result := infof("Trigger %s belongs to %s", subject, s.describe(broker)).about(subject)
		isOrphan := s.findBroker(broker) == nil && s.objectsIn(broker.namespace).Brokers.Err == nil
		if isOrphan {
			result.Message += ", which does not exist"
		}

		hasNamesake := slices.ContainsFunc(matches, func(match *triggerMatch) bool { return match.Name == trigger.Name })
		switch {
		case slices.Contains(s.Triggers, trigger.Name) && !hasNamesake:
			result.Status = Failure
			results = append(results, result.withRemedy("The events go to %s. Create the Trigger for that Broker, in the "+
				"namespace %s, or change the logger's sink.", s.describe(sink), sink.namespace))
		case isOrphan || isUnmatched:
			results = append(results, result)
		}
	}
	return results
}

// failUnmatched adds a failure to results, saying that no Trigger matches the model's events. If a single Trigger is
// the cause, the failure replaces that Trigger's own result.
func failUnmatched(s *Snapshot, m *Model, matches []*triggerMatch, results []Result) []Result {
	sink := s.sinkDestination(m)
	if len(matches) == 0 && len(results) == 1 {
		// The only Trigger belongs to another Broker.
		return []Result{failuref("%s has no Trigger: %s", s.describe(sink), results[0].Message).
			withRemedy("Create a Trigger in the namespace %s, with spec.broker: %s, or change the sink in %s.",
				sink.namespace, sink.name, m.Logger).about(results[0].Subject)}
	}

	mismatches := slices.DeleteFunc(slices.Clone(matches), (*triggerMatch).getsEvents)
	switch len(mismatches) {
	case 0:
		failure := failuref("%s has no Trigger", s.describe(sink))
		if len(matches) > 0 {
			failure.Message += " for requests or responses"
		}
		return append(results, failure.withRemedy("Create one in the namespace %s, with spec.broker: %s. "+
			"A Broker drops the events that no Trigger matches.", sink.namespace, sink.name))
	case 1:
		failure := failMismatch(s, m, mismatches[0])
		failure.Message = "no Trigger matches: " + failure.Message
		subject := s.qualify(mismatches[0].Namespace, mismatches[0].Name)
		results = slices.DeleteFunc(results, func(result Result) bool { return result.Subject == subject })
		return append(results, failure)
	default:
		return append(results, failuref("no Trigger matches").
			withRemedy("Change one of the filters below, or the attributes that the model gets from %s.", m.Logger))
	}
}
