/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/exchangeevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// eventSet describes the attributes of a model's events of one type.
type eventSet struct {
	// kind is the last part of the type, such as "request".
	kind string
	triggerfilter.Events
}

// eventSets predicts a model's events from settings: the sidecar's events for exchanges, and others such as reports
// and drift.
func (s *Snapshot) eventSets(m *Model, settings agentconfig.Settings) (exchanges, others []eventSet) {
	// A sidecar can report attributes that appear in no readable object, for example from a settings file.
	var unknown []string
	for _, reported := range m.reportedSettings() {
		unknown = slices.Concat(unknown, reported.Metadata, reported.RequestAttributes)
	}
	unknown = slices.DeleteFunc(unknown, func(name string) bool {
		source, _ := settings.Source(name)
		return settings.Metadata[name] != "" || source.IsResponse() // The templates say which events have these.
	})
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
	// needsUsageEvents is true if the Trigger receives nothing, but would receive the model's usage events.
	needsUsageEvents bool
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
		asKServe, withUsage := m.Settings, m.Settings
		asKServe.Profile, asKServe.UsageEvents = agentconfig.ProfileKServe, false
		withUsage.UsageEvents = m.Settings.Profile != agentconfig.ProfileKServe
		exchanges, others := s.eventSets(m, m.Settings)
		kserveExchanges, _ := s.eventSets(m, asKServe)
		usageExchanges, _ := s.eventSets(m, withUsage)
		sink := s.sinkDestination(m)
		class := s.findBroker(sink).class()
		for _, trigger := range s.triggersFor(sink) {
			match := matchTrigger(trigger, class, exchanges, others)
			if !match.getsEvents() {
				match.needsKServeFormat = asksForTypes(trigger, class, kserveExchanges)
				match.needsUsageEvents = asksForTypes(trigger, class, usageExchanges)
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
