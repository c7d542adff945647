/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Change says how the settings of a Knative Service's sidecars differ after a change of bindings. Services share its
// slices, so they must not be modified.
type Change struct {
	// Starts and Ends describe logging, a sink, restrictions and usageEvents. Ends also has attributes and a dead letter
	// sink. If logging ends, it has nothing else.
	Starts []string `json:"starts,omitempty"`
	Ends   []string `json:"ends,omitempty"`
	// Changes names the other settings that differ.
	Changes []string `json:"changes,omitempty"`

	// Before and After are the bindings whose loggers apply, or nil.
	Before, After *Binding `json:"-"`
	// EndsSink is true if Ends has the sink.
	EndsSink bool `json:"-"`
	// Ignored describes what of a team's bindings newly yields to After, as in "redact in LoggerBinding payloads".
	Ignored []string `json:"-"`
}

// resolved is what the sidecars of a service are told.
type resolved struct {
	winner *Binding
	// settings are nil if the service is not logged.
	settings *agentconfig.Settings
	// unrestricted is the model without its restrictions.
	unrestricted         Model
	sink, deadLetterSink Sink
	restrictions         Restrictions
	ignored              []string
}

// compare returns the Change, apart from attributes.
func compare(before, after resolved) Change {
	change := Change{
		Starts: after.beyond(before), Ends: before.beyond(after), Before: before.winner, After: after.winner,
		Ignored: slices.DeleteFunc(after.ignored, func(part string) bool { return slices.Contains(before.ignored, part) }),
	}
	a, b := before.settings, after.settings
	if a == nil || b == nil {
		if a != nil {
			change.Ends = change.Ends[:1]
		}
		return change
	}
	change.EndsSink = !before.sink.Is(after.sink)
	otherA, otherB := reflect.ValueOf(otherSettings(*a)), reflect.ValueOf(otherSettings(*b))
	for field, value := range otherA.Fields() {
		change.addIfDifferent(strings.ToLower(field.Name[:1])+field.Name[1:],
			value.Interface(), otherB.FieldByIndex(field.Index).Interface())
	}
	change.addIfDifferent("spool", before.unrestricted.Logger.Spool, after.unrestricted.Logger.Spool)
	change.addIfDifferent("resources", before.unrestricted.Logger.Resources, after.unrestricted.Logger.Resources)
	change.addSinkOptions("sink", before.sink, after.sink)
	change.addSinkOptions("delivery.deadLetterSink", before.deadLetterSink, after.deadLetterSink)

	if !before.deadLetterSink.Is(after.deadLetterSink) {
		if before.deadLetterSink != (Sink{}) {
			change.Ends = append(change.Ends, "the dead letter sink "+before.deadLetterSink.description)
		}
		if after.deadLetterSink != (Sink{}) {
			change.Changes = append(change.Changes, "delivery.deadLetterSink")
		}
	}
	change.addCoveredRestrictions(a.Restrictions(), b.Restrictions())
	return change
}

// otherSettings returns the settings that are compared by value, with one form for each default. It lists only the
// exceptions, so a new setting is among them.
func otherSettings(s agentconfig.Settings) agentconfig.Settings {
	// These say nothing about the logger. Nor do certificates, which are a part of the sinks.
	s.TemplateID, s.Older, s.Listing = "", nil, agentconfig.Listing{}
	// These have their own descriptions.
	s.Sink, s.Delivery.DeadLetterSink, s.Metadata, s.Attributes = agentconfig.Destination{}, nil, nil, nil
	s.Payload, s.OptOutHeaders, s.Redact, s.UsageEvents = "", nil, nil, false

	s.Paths = sets.List(sets.New(s.Paths...))
	s.Mode = cmp.Or(s.Mode, agentconfig.ModeAll)
	s.Streams = cmp.Or(s.Streams, agentconfig.StreamMerged)
	s.Profile = cmp.Or(s.Profile, agentconfig.ProfileSidenote)
	s.Delivery.BackoffPolicy = cmp.Or(s.Delivery.BackoffPolicy, agentconfig.BackoffExponential)
	return s
}

func (c *Change) addIfDifferent(name string, before, after any) {
	if !equality.Semantic.DeepEqual(before, after) {
		c.Changes = append(c.Changes, name)
	}
}

// addSinkOptions names what differs about a sink that stays.
func (c *Change) addSinkOptions(path string, before, after Sink) {
	if before.Is(after) {
		c.addIfDifferent(path+".audience", before.audience, after.audience)
		c.addIfDifferent(path+".ref.address", before.addressName, after.addressName)
	}
}

// addCoveredRestrictions names the restrictions that differ, but neither start nor end because bodies stay omitted.
func (c *Change) addCoveredRestrictions(before, after agentconfig.Restrictions) {
	if !before.OmitsBodies || !after.OmitsBodies {
		return
	}
	before.OmitsBodies, after.OmitsBodies = false, false
	for field, part := range before.Union(after).ByField() {
		isListed := slices.ContainsFunc(slices.Concat(c.Starts, c.Ends), func(description string) bool {
			return ParseRestriction(description).Field == field
		})
		if !isListed && !(before.Covers(part) && after.Covers(part)) {
			c.Changes = append(c.Changes, string(field))
		}
	}
}

// sentAttributes maps each attribute that events can carry to its value or its source.
func sentAttributes(s *agentconfig.Settings, includesMissing bool) map[string]any {
	sent := make(map[string]any)
	for name, value := range s.Metadata {
		if value != "" {
			sent[name] = value
		}
	}
	for _, attribute := range s.SentAttributes() {
		sent[attribute.Name] = attribute
	}
	if includesMissing {
		for _, name := range s.Listing.Missing {
			sent[name] = ""
		}
	}
	return sent
}

// withAttributes returns c with the differences between two results of sentAttributes.
func (c Change) withAttributes(before, after map[string]any) Change {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if after[name] == nil {
			c.Ends = append(slices.Clip(c.Ends), "the attribute "+name)
			delete(before, name)
		}
	}
	if !maps.Equal(before, after) {
		c.Changes = append(slices.Clip(c.Changes), "metadata")
	}
	return c
}

// beyond describes what r has and other lacks.
func (r resolved) beyond(other resolved) (parts []string) {
	if r.settings == nil {
		return nil
	}
	if other.settings == nil {
		parts, other = []string{"logging"}, resolved{settings: new(agentconfig.Settings)}
	}
	if !r.sink.Is(other.sink) {
		parts = append(parts, "the sink "+r.sink.description)
	}
	// Rules that are too large are not in the settings, but their ban covers them.
	held := other.settings.Restrictions()
	for _, restriction := range r.restrictions {
		if !held.Covers(restriction.Value) {
			parts = append(parts, restriction.String()+listMissing(restriction.Value.Redact, other.settings.Redact.Merged()))
		}
	}
	if r.settings.UsageEvents && !other.settings.UsageEvents {
		parts = append(parts, "usageEvents")
	}
	return parts
}

// listMissing names the rules of sources that held lacks, as in " (salary, userid)". It returns "" if there are none.
func listMissing(sources agentconfig.RedactSources, held agentconfig.Redact) string {
	const maxNames = 5
	missing := sets.New[string]()
	for _, rules := range sources {
		missing.Insert(rules.Names()...).Insert(rules.Pseudonyms...)
	}
	if missing.Delete(held.Names()...).Delete(held.Pseudonyms...).Len() == 0 {
		return ""
	}
	// The API server drops a warning that has a control character, such as the line feed of a YAML block.
	names := strconv.Quote(strutil.JoinFirst(sets.List(missing), maxNames))
	return " (" + names[1:len(names)-1] + ")"
}
