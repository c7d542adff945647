/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/exchangeevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// maxDetailedModels limits the output about a Trigger that does not match. Up to this many models, the output explains
// the mismatch for each model. With more, it shows only the Trigger's filter, in one line for all models.
const maxDetailedModels = 3

// triggerGrace is how long a Trigger may take to become ready after a change. Eventing's controllers limit their rate,
// so many changes at once delay it.
const triggerGrace = 2 * time.Minute

// Trigger is a Trigger of Knative Eventing.
type Trigger struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Broker    string                      `json:"broker"`
		BrokerRef *loggerspec.ObjectReference `json:"brokerRef"`
		Filter    struct {
			Attributes map[string]string `json:"attributes"`
		} `json:"filter"`
		Filters    []json.RawMessage      `json:"filters"`
		Subscriber loggerspec.Destination `json:"subscriber"`
	} `json:"spec"`
	Status struct {
		ObjectStatus
		SubscriberURI string `json:"subscriberUri"`
	} `json:"status"`

	// compiled and compileErr cache the result of filter.
	compiled   *triggerfilter.Filter
	compileErr error
}

// filter compiles the Trigger's filter as a Broker of the given class would apply it.
func (t *Trigger) filter(class string) (*triggerfilter.Filter, error) {
	if t.compiled == nil && t.compileErr == nil {
		t.compiled, t.compileErr = triggerfilter.CompileAll(t.effectiveFilters(class))
	}
	return t.compiled, t.compileErr
}

// effectiveFilters returns the filters that a Broker of a class actually applies, in the format of spec.filters. An
// unknown class is taken to behave as Eventing's own Broker (filterEvent in its pkg/broker/filter).
func (t *Trigger) effectiveFilters(class string) []json.RawMessage {
	attributes := maps.Clone(t.Spec.Filter.Attributes)
	switch {
	case class == classRabbitMQ:
		// The RabbitMQ Broker applies only spec.filter, by matching message headers (reconcileBinding in
		// eventing-rabbitmq). An empty value is no wildcard there, and datacontenttype has another name, so a filter with
		// either never matches.
		for name, value := range attributes {
			if value == "" || name == "datacontenttype" {
				return []json.RawMessage{json.RawMessage(`{"cesql": "FALSE"}`)}
			}
		}
	case t.filtersMatchAll():
		return nil
	case len(t.Spec.Filters) > 0:
		return t.Spec.Filters
	case class == classKafka, class == classKafkaNamespaced:
		// Kafka ignores a filter attribute with an empty value (AttributesFilter.java in eventing-kafka-broker).
		maps.DeleteFunc(attributes, func(_, value string) bool { return value == "" })
	}
	return triggerfilter.FromAttributes(attributes)
}

// filtersMatchAll reports whether spec.filters is the one with which a single table server gets every event.
func (t *Trigger) filtersMatchAll() bool {
	encoded, _ := json.Marshal(t.Spec.Filters) // They were decoded from JSON.
	return string(encoded) == `[{"cesql":"EXISTS type"}]`
}

func (t *Trigger) broker() destination {
	if ref := t.Spec.BrokerRef; ref != nil {
		return destination{kind: kindBroker, namespace: cmp.Or(ref.Namespace, t.Namespace), name: ref.Name}
	}
	return destination{kind: kindBroker, namespace: t.Namespace, name: t.Spec.Broker}
}

func (t *Trigger) subscribesTo(broker destination) bool {
	own := t.broker()
	return broker.kind == kindBroker && own.namespace == broker.namespace && own.name == broker.name
}

func (t *Trigger) subscriber() destination {
	subscriber := t.Spec.Subscriber
	if subscriber.Ref == nil {
		// The Broker's pods resolve an unqualified host in their own namespace, not in the Trigger's.
		d := parseDestination(subscriber.URI, "")
		if d.namespace == "" {
			return destination{origin: d.origin}
		}
		d.isAmbiguous = d.isAmbiguous && d.namespace != t.Namespace
		return d
	}
	return newDestination(subscriber.Ref, t.Status.SubscriberURI, t.Namespace)
}

// visibleTriggers returns all Triggers in the Broker's namespace and the models' namespace, whichever Broker they use.
func (s *Snapshot) visibleTriggers(broker destination) []*Trigger {
	var triggers []*Trigger
	for _, namespace := range slices.Compact([]string{broker.namespace, s.Namespace}) {
		items := s.objectsIn(namespace).Triggers.Items
		for i := range items {
			triggers = append(triggers, &items[i])
		}
	}
	return triggers
}

// triggersFor returns the Triggers of a sink. There are none unless it is a Broker.
func (s *Snapshot) triggersFor(sink destination) []*Trigger {
	return slices.DeleteFunc(s.visibleTriggers(sink), func(t *Trigger) bool { return !t.subscribesTo(sink) })
}

// eventSet describes the attributes of a model's events of one type.
type eventSet struct {
	// kind is the last part of the type, such as "request".
	kind string
	triggerfilter.Events
}

// eventSets predicts a model's events with a profile: the sidecar's events for exchanges, and others such as reports
// and drift.
func (s *Snapshot) eventSets(m *Model, profile agentconfig.Profile) (exchanges, others []eventSet) {
	settings := m.Settings
	settings.Profile = profile
	// A sidecar can report attributes that appear in no readable object, for example from a settings file.
	var unknown []string
	for _, reported := range m.reportedSettings() {
		unknown = slices.Concat(unknown, reported.Metadata, reported.RequestAttributes)
	}
	unknown = slices.DeleteFunc(unknown, func(name string) bool { return settings.Metadata[name] != "" })
	settings.Metadata = maps.Clone(settings.Metadata)
	maps.DeleteFunc(settings.Metadata, func(name, _ string) bool { return m.omits(name) })
	isInMemory := s.findBroker(s.sinkDestination(m)).isInMemory()

	builder := event.NewBuilder(settings, event.Pod{})
	for _, template := range builder.ExchangeTemplates() {
		if isInMemory {
			// The in-memory Broker filters on attributes from HTTP headers, which have lost their surrounding spaces.
			for name, value := range template.Fixed {
				template.Fixed[name] = strings.Trim(value, " ")
			}
		}
		events := triggerfilter.Events{Fixed: template.Fixed, Varying: slices.Concat(template.Varying, unknown)}
		exchanges = append(exchanges, eventSet{template.Kind, events})
	}

	report, hasReports := builder.ReportTemplate()
	if hasReports {
		others = append(others, eventSet{report.Kind, triggerfilter.Events{Fixed: report.Fixed, Varying: report.Varying}})
	}
	// Predict drift events: they carry the fixed attributes of a report event, plus the model's metadata.
	drift := triggerfilter.Events{Fixed: maps.Clone(report.Fixed), Varying: []string{"id", "time", "revision"}}
	maps.Copy(drift.Fixed, settings.Metadata)
	drift.Fixed["type"] = monitor.EventType
	others = append(others, eventSet{"drift", drift})

	// Predict the table's exchange events, and the score events that subscribers send in reply. Both types carry most
	// attributes of a response event.
	for _, other := range []struct{ kind, eventType string }{
		{"exchange", exchangeevent.Type},
		{"score", table.ScoreEventType},
	} {
		events := triggerfilter.Events{Fixed: maps.Clone(drift.Fixed), Varying: slices.Concat(drift.Varying, unknown)}
		for _, set := range exchanges {
			events.Varying = append(events.Varying, set.Varying...)
		}
		events.Fixed["type"] = other.eventType
		others = append(others, eventSet{other.kind, events})
	}
	return exchanges, others
}

// omits reports whether at least one sidecar has returned its status, and none of those sends the attribute. An
// attribute in the logger spec can be missing because the cluster denies it, or because a change has not arrived yet.
func (m *Model) omits(attribute string) bool {
	reported := m.reportedSettings()
	sends := func(settings admin.SettingsStatus) bool { return slices.Contains(settings.Metadata, attribute) }
	return len(reported) > 0 && !slices.ContainsFunc(reported, sends)
}

// filteredSet is an eventSet with the result of one filter.
type filteredSet struct {
	eventSet
	explanation triggerfilter.Explanation
}

// triggerMatch is what one Trigger receives from one model.
type triggerMatch struct {
	*Trigger
	class string
	// err is why the filter cannot be evaluated.
	err error
	// best is the filter's highest result (Never < Depends < Always) among request, response and failure events. kinds
	// lists the kinds of events that have this result.
	best  triggerfilter.Match
	kinds []string
	// sets holds the filter's result for each type of event in an exchange, such as request and response.
	sets []filteredSet
	// otherKinds lists the other kinds of events that the Trigger receives, such as "report" or "drift". It is set only
	// if the filter rejects request, response and failure events because of their type.
	otherKinds []string
	// needsKServeFormat is true if the Trigger receives nothing, but would receive the model's events in KServe's format.
	needsKServeFormat bool
}

func matchTrigger(trigger *Trigger, class string, exchanges, others []eventSet) *triggerMatch {
	filter, err := trigger.filter(class)
	if err != nil {
		return &triggerMatch{Trigger: trigger, class: class, err: err, best: triggerfilter.Depends}
	}

	match := &triggerMatch{Trigger: trigger, class: class}
	for _, set := range exchanges {
		explanation := filter.Explain(set.Events)
		match.sets = append(match.sets, filteredSet{set, explanation})
		match.best = max(match.best, explanation.Match)
	}
	for _, set := range match.sets {
		if set.explanation.Match == match.best {
			match.kinds = append(match.kinds, set.kind)
		}
	}
	if match.getsExchanges() {
		return match
	}

	// Consider reports and other event types only if the filter rejects requests, responses and failures by type.
	// Otherwise a filter such as "not team=risk" would look like a subscription to reports, which it matches by accident.
	if len(match.setsOfWantedTypes()) > 0 {
		return match
	}
	for _, set := range others {
		if filter.Explain(set.Events).Match != triggerfilter.Never {
			match.otherKinds = append(match.otherKinds, set.kind)
		}
	}
	return match
}

// setsOfWantedTypes returns the event sets that the filter rejects for a reason other than the "type" attribute, such
// as a wrong team. Call it only if the filter rejects all of t.sets.
func (t *triggerMatch) setsOfWantedTypes() []filteredSet {
	return slices.DeleteFunc(slices.Clone(t.sets), func(set filteredSet) bool {
		return slices.Contains(set.explanation.Attributes, "type")
	})
}

func (t *triggerMatch) getsExchanges() bool { return t.best != triggerfilter.Never }

func (t *triggerMatch) getsEvents() bool { return t.getsExchanges() || len(t.otherKinds) > 0 }

// matchTriggers evaluates the Triggers of the model's Broker. Several steps need the result, so the model keeps it.
func (s *Snapshot) matchTriggers(m *Model) []*triggerMatch {
	if m.matches == nil {
		exchanges, others := s.eventSets(m, m.Settings.Profile)
		kserveExchanges, _ := s.eventSets(m, agentconfig.ProfileKServe)
		sink := s.sinkDestination(m)
		class := s.findBroker(sink).class()
		for _, trigger := range s.triggersFor(sink) {
			match := matchTrigger(trigger, class, exchanges, others)
			if !match.getsEvents() {
				match.needsKServeFormat = asksForTypes(trigger, class, kserveExchanges)
			}
			m.matches = append(m.matches, match)
		}
	}
	return m.matches
}

// asksForTypes reports whether a Trigger receives these events because of their types. That is false for a catch-all,
// such as a Trigger for every type but Sidenote's.
func asksForTypes(trigger *Trigger, class string, sets []eventSet) bool {
	unrelated := slices.Clone(sets)
	for i := range unrelated {
		unrelated[i].Fixed = maps.Clone(sets[i].Fixed)
		unrelated[i].Fixed["type"] = "com.example.unrelated"
	}
	isCatchAll := matchTrigger(trigger, class, unrelated, nil).getsExchanges()
	return !isCatchAll && matchTrigger(trigger, class, sets, nil).getsExchanges()
}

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

	ready := match.Status.Condition("Ready")
	// Leave a missing subscriber to the step "subscriber", which explains it better.
	isUnready := !ready.IsTrue() && !match.Status.Condition("SubscriberResolved").IsFalse()

	var result Result
	switch {
	case match.err != nil:
		result = skippedf("the filter of Trigger %s was not evaluated: %v", subject, match.err)
		result.isBeyondLimits = true
	case !match.getsEvents():
		result = describeMismatch(s, m, match, isRequired)
	case isUnready:
		result = failuref("Trigger %s matches, but is not ready%s", subject, describeUnready(&match.Status.ObjectStatus)).
			withRemedy("See why:\nkubectl -n %s describe trigger %s", match.Namespace, match.Name)
		if !ready.IsFalse() && s.Time.Sub(lastChange(&match.ObjectMeta)) < triggerGrace {
			result = warningf("Trigger %s matches, but is not ready yet", subject).withRemedy("Run the check again.")
		}
	case !match.getsExchanges():
		result = infof("Trigger %s matches only %s events", subject, joinWords(match.otherKinds, "and"))
	case match.best == triggerfilter.Depends:
		result = infof("Trigger %s depends on the request: %s", subject, joinNames(match.varyingNames(), maxListedNames))
	case len(match.kinds) < len(match.sets):
		result = okf("Trigger %s matches %s events", subject, joinWords(match.kinds, "and"))
	default:
		result = okf("Trigger %s matches", subject)
	}
	if match.class != classRabbitMQ && len(match.Spec.Filters) > 0 && len(match.Spec.Filter.Attributes) > 0 {
		result.Message += "; its spec.filters override its spec.filter"
	}
	return result.about(subject)
}

// varyingNames returns the attributes on which the match depends.
func (t *triggerMatch) varyingNames() []string {
	var names []string
	for _, set := range t.sets {
		if set.explanation.Match == triggerfilter.Depends {
			names = append(names, set.explanation.Attributes...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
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
		if result.Status != Failure && match.Status.Condition("SubscriberResolved").IsFalse() {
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
	if broker := s.findBroker(sink); s.FilterLog.Err != nil && broker.isInMemory() && !broker.waitsForSubscribers() {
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

// joinWords returns "a", "a and b" or "a, b and c".
func joinWords(words []string, conjunction string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}
