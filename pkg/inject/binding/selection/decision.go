/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Namespace decides how the bindings combine for the models of one namespace. The zero value has no bindings.
//
// It makes these promises, whatever the order and the ages of the bindings:
//
//  1. Of the bindings that log and select a Knative Service, the one with the first Rank applies. None applies without
//     the namespace's opt-in, or to Sidenote's InferenceService.
//  2. A binding that amends never changes which logger applies, or whether one does.
//  3. The restrictions of every ClusterLoggerBinding hold, and so do the attributes of those that amend.
//  4. So do a team's, unless the logger is a ClusterLoggerBinding's and its events do not go to the team.
//  5. Each restriction that does not hold is reported as overruled, unless others forbid as much.
//
// For Sidenote's InferenceService, a LoggerBinding takes part only if it amends. Without the namespace's opt-in, only
// a ClusterLoggerBinding that amends does.
type Namespace struct {
	object    metav1.Object
	bindings  []Binding
	isOptedIn bool
	// ownsDefaultSink is true if the cluster's default sink is an object in the namespace.
	ownsDefaultSink bool
}

// NewNamespace returns the Namespace for those of the bindings that select a namespace. defaultSink is the reference of
// the cluster's default sink, or nil if that is a URL.
func NewNamespace(namespace metav1.Object, bindings []Binding, defaultSink *duckv1.KReference) Namespace {
	n := Namespace{
		object:          namespace,
		isOptedIn:       IsOptedIn(namespace),
		ownsDefaultSink: defaultSink != nil && cmp.Or(defaultSink.Namespace, namespace.GetName()) == namespace.GetName(),
	}
	for _, binding := range bindings {
		if binding.SelectsNamespace(namespace) {
			n.bindings = append(n.bindings, binding)
		}
	}
	return n
}

// IsOptedIn reports whether bindings may log in the namespace.
func (n Namespace) IsOptedIn() bool {
	return n.isOptedIn
}

// Bindings returns the bindings that select the namespace, in their given order. The result must not be modified.
func (n Namespace) Bindings() []Binding {
	return n.bindings
}

// Decision says how the bindings that select a model combine.
type Decision struct {
	// Selected are the bindings that take part, by rank.
	Selected []Binding
	// Winner is the binding whose logger applies. It is nil if none logs the model.
	Winner *Binding
	// TeamYields is true if the LoggerBindings among Selected add nothing, so that a tenant cannot empty an audit.
	TeamYields bool

	// Restrictions are those that hold, by the rank of their bindings. They include the winner's.
	Restrictions Restrictions
	// Overruled are the restrictions that yield, and forbid something that Restrictions allow.
	Overruled Restrictions
	// Amendments are the attributes that hold besides the logger's own.
	Amendments loggerspec.Amendments
}

// Includes reports whether a binding takes part in the decision.
func (d Decision) Includes(binding Binding) bool {
	return slices.ContainsFunc(d.Selected, binding.Is)
}

// Yields reports whether the decision ignores the restrictions and attributes of one of the selected bindings.
func (d Decision) Yields(binding Binding) bool {
	return d.TeamYields && !binding.IsClusterScoped()
}

// IgnoredAttributes describes the attributes that yield, as in "the attributes in LoggerBinding tags".
func (d Decision) IgnoredAttributes() (descriptions []string) {
	for _, binding := range d.Selected {
		if d.Yields(binding) && binding.AddsAttributes() {
			descriptions = append(descriptions, "the attributes in "+binding.String())
		}
	}
	return descriptions
}

// Decide combines the bindings for a Knative Service. For one of Sidenote's InferenceServices, use DecideComponent.
func (n Namespace) Decide(service metav1.Object) Decision {
	return n.Combine(n.selected(service))
}

func (n Namespace) selected(service metav1.Object) []Binding {
	if !n.isOptedIn || IsOwnedBySidenote(service) {
		return nil
	}
	return n.filter(func(b Binding) bool { return b.Selects(service) })
}

// Combine is Decide for a Knative Service that the given bindings select, regardless of the namespace's opt-in.
func (n Namespace) Combine(selected []Binding) Decision {
	d := Decision{Selected: byRank(selected)}
	if i := slices.IndexFunc(d.Selected, func(b Binding) bool { return !b.Amends() }); i >= 0 {
		d.Winner = &d.Selected[i]
		logger := d.Winner.Logger()
		sendsToTeam := logger.Sink == nil && logger.URL == nil && n.ownsDefaultSink
		d.TeamYields = d.Winner.IsClusterScoped() && !sendsToTeam
		d.Amendments.IsLoggerClusterScoped = d.Winner.IsClusterScoped()
	}
	d.addUp()
	return d
}

// DecideComponent combines the bindings for a component of one of Sidenote's InferenceServices. That has its own
// logger, so there is no winner.
func (n Namespace) DecideComponent(isvc *v1beta1.InferenceService, component v1beta1.ComponentType) Decision {
	return combineForComponent(n.selectedForComponent(isvc, component))
}

func (n Namespace) selectedForComponent(isvc *v1beta1.InferenceService, component v1beta1.ComponentType) []Binding {
	return n.filter(func(b Binding) bool {
		if b.Amends() {
			return (n.isOptedIn || b.IsClusterScoped()) && b.SelectsComponent(isvc, component)
		}
		return n.isOptedIn && b.IsClusterScoped() && b.Selects(isvc)
	})
}

func combineForComponent(selected []Binding) Decision {
	d := Decision{Selected: byRank(selected)}
	d.addUp()
	return d
}

func (n Namespace) filter(matches func(Binding) bool) (selected []Binding) {
	for _, binding := range n.bindings {
		if matches(binding) {
			selected = append(selected, binding)
		}
	}
	return selected
}

func byRank(bindings []Binding) []Binding {
	return slices.SortedFunc(slices.Values(bindings), func(a, b Binding) int { return a.Rank().Compare(b.Rank()) })
}

// addUp collects the restrictions and the attributes of the selected bindings.
func (d *Decision) addUp() {
	var yielding Restrictions
	for _, binding := range d.Selected {
		if d.Yields(binding) {
			yielding = append(yielding, binding.Restrictions()...)
			continue
		}
		d.Restrictions = append(d.Restrictions, binding.Restrictions()...)
		if !binding.AddsAttributes() {
			continue
		}
		scope := &d.Amendments.Team
		if binding.IsClusterScoped() {
			scope = &d.Amendments.Cluster
		}
		logger := binding.Logger()
		*scope = append(*scope, loggerspec.Amendment{
			Source: binding.String(), MetadataAnnotations: logger.MetadataAnnotations, Metadata: logger.Metadata,
		})
	}
	if len(yielding) > 0 {
		d.Overruled = yielding.NotMetBy(d.Restrictions)
	}
	// Unlike a rank, the order of amendments does not depend on how they select.
	slices.SortFunc(d.Amendments.Team, func(a, b loggerspec.Amendment) int { return cmp.Compare(a.Source, b.Source) })
}
