/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Rank identifies a binding, and holds all that decides its precedence. A backup holds each field, whereas a restore
// resets the ages of the bindings.
type Rank struct {
	// Namespace is empty for a ClusterLoggerBinding.
	Namespace, Name string
	// SubjectName is empty if the binding selects by label.
	SubjectName string
	// OnlyRestricts is true if the logger has "payload: None" or redact, and no field but restrictions. Its owner then
	// expects no events.
	OnlyRestricts bool
}

// Compare orders two bindings that select the same Knative Service. It returns a negative number if r takes precedence.
// ClusterLoggerBindings come first, so that a tenant cannot redirect audit logging. A subject by name comes before a
// selector, and then the binding's name decides.
//
// Bindings that only restrict come after all others. They all have the default sink, so among them a
// ClusterLoggerBinding yields, and the restrictions of both scopes hold.
func (r Rank) Compare(other Rank) int {
	return cmp.Or(cmp.Compare(r.class(), other.class()), cmp.Compare(r.Name, other.Name))
}

// CanRestrict reports whether the restrictions of this binding hold for a Knative Service to which winner applies. They
// hold against bindings of the same or a lower scope, and never upwards, so that a tenant cannot empty an audit.
func (r Rank) CanRestrict(winner Rank) bool {
	return r.Namespace == "" || winner.Namespace != ""
}

// Kind returns LoggerBinding or ClusterLoggerBinding.
func (r Rank) Kind() string {
	if r.Namespace == "" {
		return "ClusterLoggerBinding"
	}
	return "LoggerBinding"
}

// String returns the kind and the name of the binding, as in "LoggerBinding payloads".
func (r Rank) String() string {
	return r.Kind() + " " + r.Name
}

func (r Rank) class() int {
	const (
		cluster = iota
		byName
		bySelector
		restrictingInNamespace
		restrictingInCluster
	)
	switch {
	case r.OnlyRestricts && r.Namespace == "":
		return restrictingInCluster
	case r.OnlyRestricts:
		return restrictingInNamespace
	case r.Namespace == "":
		return cluster
	case r.SubjectName != "":
		return byName
	default:
		return bySelector
	}
}

// Binding is the part of a LoggerBinding or ClusterLoggerBinding that Decide needs.
type Binding struct {
	Rank
	Restrictions Restrictions
}

// NewBinding describes a binding. subjectName is empty if it selects by label, and logger may be nil.
func NewBinding(object metav1.Object, subjectName string, logger *v1beta1.LoggerSpec) Binding {
	rank := Rank{Namespace: object.GetNamespace(), Name: object.GetName(), SubjectName: subjectName}
	logger = cmp.Or(logger, new(v1beta1.LoggerSpec))
	events := logger.EventSpec
	hasOtherFields := logger.Sink != nil || logger.URL != nil || logger.Delivery != nil || logger.Spool != nil ||
		logger.Resources != nil
	if !hasOtherFields && (events.Payload == agentconfig.PayloadNone || events.Redact != nil) {
		rank.OnlyRestricts = equality.Semantic.DeepEqual(events.WithoutRestrictions(), loggerspec.EventSpec{})
	}
	return Binding{Rank: rank, Restrictions: NewRestrictions(rank.String(), events.Restrictions())}
}

// Decision says how the bindings that select a Knative Service combine.
type Decision struct {
	// Winner is the index of the binding that applies.
	Winner int
	// Restrictions are those that hold, by the rank of their bindings. They include the winner's.
	Restrictions Restrictions
	// Overruled are the restrictions of LoggerBindings that a ClusterLoggerBinding does not follow.
	Overruled Restrictions
}

// Decide combines the bindings that select a Knative Service. They may come in any order, and there must be one.
func Decide(bindings []Binding) Decision {
	ranked := byRank(bindings)
	winner := ranked[0].Rank
	decision := Decision{Winner: slices.IndexFunc(bindings, func(b Binding) bool { return b.Rank == winner })}

	var upward Restrictions
	for _, binding := range ranked {
		if binding.CanRestrict(winner) {
			decision.Restrictions = append(decision.Restrictions, binding.Restrictions...)
		} else {
			upward = append(upward, binding.Restrictions...)
		}
	}
	decision.Overruled = upward.NotMetBy(decision.Restrictions)
	return decision
}

// RestrictOwnLogger returns the restrictions that hold for one of Sidenote's InferenceServices, given the bindings that
// select it. It has its own logger, which only the cluster's administrators can restrict.
func RestrictOwnLogger(bindings []Binding) (restrictions Restrictions) {
	for _, binding := range byRank(bindings) {
		if binding.Namespace == "" {
			restrictions = append(restrictions, binding.Restrictions...)
		}
	}
	return restrictions
}

func byRank(bindings []Binding) []Binding {
	return slices.SortedFunc(slices.Values(bindings), func(a, b Binding) int { return a.Compare(b.Rank) })
}
