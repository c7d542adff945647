/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Change says how the settings of a Knative Service's sidecars differ after a change of bindings. Services share its
// slices, so they must not be modified.
type Change struct {
	// Starts and Ends describe logging, a sink, restrictions and usageEvents. If logging ends, Ends has nothing else.
	Starts []string `json:"starts,omitempty"`
	Ends   []string `json:"ends,omitempty"`
	// Changes names those of paths, mode and sampling that differ.
	Changes []string `json:"changes,omitempty"`

	// Before and After are the bindings whose loggers apply, or nil.
	Before, After *Binding `json:"-"`
	// EndsSink is true if Ends has the sink.
	EndsSink bool `json:"-"`
	// Ignored describes what of a team's bindings newly yields to After, as in "redact in LoggerBinding payloads".
	Ignored []string `json:"-"`
}

// Comparison finds what storing some bindings would change. It compares each distinct set of bindings once.
type Comparison struct {
	config *config.Config
	// proposed has the bindings by their namespace, which is empty for a ClusterLoggerBinding.
	proposed map[string][]Binding
	// after has each namespace with the proposed bindings.
	after   map[string]Namespace
	changes map[string]Change
}

// NewComparison returns the Comparison for bindings that are new, or that replace those with their names.
func NewComparison(cfg *config.Config, proposed ...Binding) *Comparison {
	byNamespace := map[string][]Binding{}
	for _, b := range proposed {
		byNamespace[b.Namespace] = append(byNamespace[b.Namespace], b)
	}
	return &Comparison{config: cfg, proposed: byNamespace, after: map[string]Namespace{}, changes: map[string]Change{}}
}

// Compare returns the Change of a Knative Service, or of each component with a logger of one of Sidenote's
// InferenceServices. The keys are the names of the Knative Services. before is the model's namespace as it is.
func (c *Comparison) Compare(before Namespace, model metav1.Object) map[string]Change {
	namespace := model.GetNamespace()
	after, isKnown := c.after[namespace]
	if !isKnown && before.object != nil {
		proposed := slices.Concat(c.proposed[""], c.proposed[namespace])
		kept := before.filter(func(b Binding) bool { return !slices.ContainsFunc(proposed, b.Is) })
		after = NewNamespace(before.object, append(kept, proposed...), c.config.Logger.DefaultSink.Ref)
		c.after[namespace] = after
	}

	isvc, hasComponents := model.(*v1beta1.InferenceService)
	if !hasComponents {
		change := c.compareOnce(namespace, nil, before.selected(model), after.selected(model), after.Combine)
		return map[string]Change{model.GetName(): change}
	}
	changes := make(map[string]Change)
	for _, component := range isvc.Spec.Components() {
		if logger := isvc.Spec.Component(component).Logger; logger != nil {
			changes[isvc.ServiceName(component)] = c.compareOnce(namespace, logger,
				before.selectedForComponent(isvc, component), after.selectedForComponent(isvc, component), combineForComponent)
		}
	}
	return changes
}

// compareOnce compares the bindings that select a service. own is the logger of an InferenceService, or nil.
func (c *Comparison) compareOnce(
	namespace string, own *v1beta1.LoggerSpec, before, after []Binding, combine func([]Binding) Decision,
) Change {
	if slices.EqualFunc(before, after, func(a, b Binding) bool { return a.Spec == b.Spec }) {
		return Change{}
	}
	key, _ := json.Marshal(own) // API types always marshal.
	for side, bindings := range [][]Binding{byRank(before), byRank(after)} {
		for _, b := range bindings {
			// The namespace matters only to a sink that names it.
			ref := b.Logger().Destination(c.config.Logger).Ref
			key = fmt.Appendln(key, side, b.Namespace, b.Name, ref != nil && ref.Namespace == namespace)
		}
	}
	change, isKnown := c.changes[string(key)]
	if !isKnown {
		change = compare(c.resolve(namespace, own, combine(before)), c.resolve(namespace, own, combine(after)))
		c.changes[string(key)] = change
	}
	return change
}

// resolved is what the sidecars of a service are told.
type resolved struct {
	winner *Binding
	// settings are nil if the service is not logged.
	settings     *agentconfig.Settings
	sink         Sink
	restrictions Restrictions
	ignored      []string
}

func (c *Comparison) resolve(namespace string, logger *v1beta1.LoggerSpec, d Decision) resolved {
	var address *duckv1.Addressable
	if winner := d.Winner; winner != nil {
		logger = winner.Logger()
		if winner.Status.ObservedGeneration == winner.Generation {
			address = winner.Status.Sink
		}
	}
	if logger == nil {
		return resolved{}
	}

	r := resolved{winner: d.Winner, sink: NewSink(logger.Destination(c.config.Logger), namespace, address)}
	r.restrictions = slices.Concat(d.Restrictions, NewRestrictions("config-logger", c.config.Logger.Restrictions()))
	r.ignored = append(d.Overruled.NotMetBy(r.restrictions).Strings(), d.IgnoredAttributes()...)
	union := r.restrictions.Union().Union(logger.Restrictions())
	r.settings, _ = logger.Resolve("", metadata.Object{}, c.config, d.Restrictions.Union(), d.Amendments)
	switch {
	case r.settings == nil && union.IsZero():
		// The logger is invalid, and its sidecars keep their last settings. Under a restriction, they stop logging.
		r.settings = &agentconfig.Settings{Mode: logger.Mode, Paths: logger.Paths, UsageEvents: logger.UsageEvents}
	case r.settings != nil && r.settings.Payload == agentconfig.PayloadNone && !union.OmitsBodies:
		ban := agentconfig.Restrictions{OmitsBodies: true}
		r.restrictions = append(r.restrictions, NewRestrictions("place of rules that are too large", ban)...)
	}
	return r
}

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
	if !sets.New(a.Paths...).Equal(sets.New(b.Paths...)) {
		change.Changes = append(change.Changes, "paths")
	}
	if cmp.Or(a.Mode, agentconfig.ModeAll) != cmp.Or(b.Mode, agentconfig.ModeAll) {
		change.Changes = append(change.Changes, "mode")
	}
	if a.Sampling != b.Sampling {
		change.Changes = append(change.Changes, "sampling")
	}
	return change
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
