/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import "cmp"

// Rank identifies a binding, and holds all that decides its precedence. A backup holds each field, whereas a restore
// resets the ages of the bindings.
type Rank struct {
	// Namespace is empty for a ClusterLoggerBinding.
	Namespace, Name string
	// SubjectName is empty if the binding selects by label.
	SubjectName string
	// OnlyRestricts is the result of the method of that name of the binding's spec.
	OnlyRestricts bool
}

// Compare orders two bindings that log the same Knative Service. It returns a negative number if r takes precedence.
// ClusterLoggerBindings come first, so that a tenant cannot redirect audit logging. A subject by name comes before a
// selector, and then the binding's name decides.
//
// Bindings that only restrict come after all others. They all have the default sink, so among them a
// ClusterLoggerBinding yields, and the restrictions of both scopes hold.
func (r Rank) Compare(other Rank) int {
	return cmp.Or(cmp.Compare(r.class(), other.class()), cmp.Compare(r.Name, other.Name))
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
