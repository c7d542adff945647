/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// maxQuotedRunes is how much of a filter or of an attribute's value a message shows.
const maxQuotedRunes = 200

// describeMismatch is the result for a Trigger that receives nothing. isRequired is true if the user expects a match.
func describeMismatch(s *Snapshot, m *Model, match *triggerMatch, isRequired bool) Result {
	name := s.qualify(match.Namespace, match.Name)
	switch {
	case isRequired:
		return failMismatch(s, m, match)
	case match.needsKServeFormat:
		warning := warningf("Trigger %s matches only KServe's format: it has the filter %s", name, match.formatFilter())
		return adviseKServeFormat(warning, m)
	case match.needsUsageEvents:
		return infof("Trigger %s matches only usage events, and %s does not set usageEvents", name, m.Logger)
	case len(s.Models) > maxDetailedModels:
		return infof("Trigger %s does not match: it has the filter %s", name, match.formatFilter())
	default:
		return infof("Trigger %s does not match: it has %s", name, match.describeDifference())
	}
}

// failMismatch is the failure for a Trigger that should receive the model's events, and does not.
func failMismatch(s *Snapshot, m *Model, match *triggerMatch) Result {
	name := s.qualify(match.Namespace, match.Name)
	failure := failuref("Trigger %s has %s", name, match.describeDifference()).about(name)
	if match.needsKServeFormat {
		return adviseKServeFormat(failure, m)
	}
	if match.needsUsageEvents {
		return failure.withRemedy("Set usageEvents: true in %s. Every Trigger that does not filter by type then gets "+
			"usage events too.", m.Logger)
	}
	if match.class == classRabbitMQ {
		return failure.withRemedy("Recreate the Trigger with other values in spec.filter.attributes, none of them empty, "+
			"or change the attributes that the model gets from %s.", m.Logger).editing(&match.ObjectMeta)
	}
	return failure.withRemedy(
		"Change the filter, or the attributes that the model gets from %s:\nkubectl -n %s edit trigger %s",
		m.Logger, match.Namespace, match.Name).editing(&match.ObjectMeta)
}

// adviseKServeFormat adds the remedy for a Trigger that was written for the events of KServe's logger.
func adviseKServeFormat(result Result, m *Model) Result {
	const adapt = "the Trigger and its subscriber to Sidenote's format, with types such as " +
		cloudevent.TypePrefix + cloudevent.KindRequest
	if m.Settings.Payload == agentconfig.PayloadNone {
		return result.withRemedy("Adapt %s. With payload: None, profile: kserve would send nothing.", adapt)
	}
	remedy := cmp.Or(m.kserveFormatRemedy, "Set profile: kserve in "+m.Logger+".")
	return result.withRemedy("%s Every subscriber of the sink then gets KServe's format. Or adapt %s.", remedy, adapt)
}

// failIgnoredFilters is the failure for a Trigger of a RabbitMQ Broker that has spec.filters. The Trigger must be
// recreated, because that Broker refuses changes of spec.filter (RabbitTrigger.Validate in eventing-rabbitmq).
func failIgnoredFilters(t *Trigger, name string) Result {
	failure := failuref("Trigger %s gets every event: the RabbitMQ Broker ignores its spec.filters", name)
	if len(t.Spec.Filter.Attributes) > 0 {
		failure = failuref("only spec.filter of Trigger %s applies: the RabbitMQ Broker ignores its spec.filters", name)
	}

	exact, isExact := triggerfilter.ToAttributes(t.Spec.Filters)
	// Recognize a Trigger of the chart sidenote-table, which shards events by prefixes of agentinstance.
	isShard := strings.Contains(t.formatFilter(), `"prefix":{"agentinstance":`)
	switch {
	case isExact:
		// Merge spec.filter and spec.filters, so that the suggested filter keeps the attributes of both.
		attributes := make(map[string]string)
		maps.Copy(attributes, t.Spec.Filter.Attributes)
		maps.Copy(attributes, exact)
		encoded, _ := json.Marshal(attributes) // Maps of strings always encode.
		return failure.withRemedy("Recreate the Trigger with this in place of spec.filters:\nfilter: {attributes: %s}",
			encoded)
	case isShard:
		return failure.withRemedy("This Broker cannot divide the events among several table servers, so each stores all " +
			"of them. Run one, with the chart's value tables=1, or use the Kafka Broker.")
	default:
		return failure.withRemedy("This Broker matches only exact values. Recreate the Trigger with those in " +
			"spec.filter.attributes and without spec.filters, and test the rest in the subscriber. Or use the Kafka Broker.")
	}
}

// describeDifference returns the filter beside the attributes that fail it:
//
//	the filter [{"exact":{"team":"ads"}}], but team is "risk"
func (t *triggerMatch) describeDifference() string {
	// Ignore the event types that the filter excludes on purpose, such as requests in a filter for responses.
	sets := t.setsOfWantedTypes()
	if len(sets) == 0 {
		sets = t.sets
	}

	var names []string
	for _, set := range sets {
		names = append(names, set.explanation.Attributes...)
	}
	slices.Sort(names)

	var differences []string
	for _, name := range slices.Compact(names) {
		differences = append(differences, t.describeAttribute(name, sets))
	}
	if len(differences) == 0 {
		return "the filter " + t.formatFilter() + ", which no event passes"
	}
	return "the filter " + t.formatFilter() + ", but " + strings.Join(differences, ", and ")
}

// describeAttribute describes an attribute's values in the given sets of events, as in `team is "risk"`.
func (t *triggerMatch) describeAttribute(name string, sets []filteredSet) string {
	var values, kinds []string
	for _, set := range sets {
		if !slices.Contains(set.explanation.Attributes, name) {
			continue
		}
		kinds = append(kinds, set.kind)
		if value := set.Value(name); value != "" {
			values = append(values, strconv.Quote(strutil.TruncateRunes(value, maxQuotedRunes)))
		}
	}

	switch {
	case len(values) > 0:
		return name + " is " + english.WordSeries(slices.Compact(values), "or")
	case len(kinds) < len(t.sets):
		return english.WordSeries(kinds, "and") + " events have no " + name
	default:
		return "the events have no " + name
	}
}

// formatFilter returns spec.filters, or else spec.filter, as one line of JSON.
func (t *Trigger) formatFilter() string {
	var filter any = t.Spec.Filter
	if len(t.Spec.Filters) > 0 {
		// Decode and re-encode the filters, because the API server escapes the operator > as \u003e.
		encoded, _ := json.Marshal(t.Spec.Filters) // They were decoded from JSON.
		var decoded any
		_ = json.Unmarshal(encoded, &decoded)
		filter = decoded
	}

	text, _ := strutil.JSON(filter)
	return strutil.TruncateRunes(text, maxQuotedRunes)
}
