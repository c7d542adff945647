/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package selection decides which Knative Services a binding selects. It uses none of Knative's API types, so that the
// CLI can share these rules with the control plane.
package selection

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
)

// ExcludeLabelKey opts an object out of LoggerBindings when set to "true", as it does for Knative's own bindings. It
// has no effect on ClusterLoggerBindings.
const ExcludeLabelKey = "bindings.knative.dev/exclude"

// Selector selects the objects of one binding in one namespace.
type Selector struct {
	isClusterScoped bool
	// name selects a single object. If it is empty, labels is used instead.
	name   string
	labels labels.Selector
}

// ForSubject returns the selector of a LoggerBinding, given the name and the selector of its subject.
func ForSubject(name string, selector *metav1.LabelSelector) Selector {
	return Selector{name: name, labels: toSelector(selector)}
}

// ForCluster returns the selector of a ClusterLoggerBinding. applies is false if namespaceSelector does not match the
// labels of the namespace. A nil selector matches everything.
func ForCluster(namespaceSelector, selector *metav1.LabelSelector, namespace labels.Set) (_ Selector, applies bool) {
	matchAll := new(metav1.LabelSelector)
	if !toSelector(cmp.Or(namespaceSelector, matchAll)).Matches(namespace) {
		return Selector{}, false
	}
	return Selector{isClusterScoped: true, labels: toSelector(cmp.Or(selector, matchAll))}, true
}

// Selects reports whether the binding selects an object, regardless of precedence and of the namespace's opt-in.
func (s Selector) Selects(object metav1.Object) bool {
	if !s.isClusterScoped && IsExcluded(object) {
		return false
	}
	if s.name != "" {
		return s.name == object.GetName()
	}
	return s.labels.Matches(labels.Set(object.GetLabels()))
}

// IsExcluded reports whether an object has opted out of LoggerBindings.
func IsExcluded(object metav1.Object) bool {
	return object.GetLabels()[ExcludeLabelKey] == "true"
}

// IsOwnedBySidenote reports whether one of Sidenote's InferenceServices controls a Knative Service. Such a Service has
// its own logger and is never bound. An owner that is not the controller only takes part in garbage collection.
func IsOwnedBySidenote(service metav1.Object) bool {
	owner := metav1.GetControllerOfNoCopy(service)
	if owner == nil {
		return false
	}
	gvk := schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind)
	return gvk.Group == serving.GroupName && gvk.Kind == "InferenceService"
}

// IsOptedIn reports whether a namespace has the label that enables bindings in it.
func IsOptedIn(namespace metav1.Object) bool {
	return namespace.GetLabels()[bindings.IncludeLabelKey] == "true"
}

// Rank holds all that decides the precedence of a binding. A backup holds each field, whereas a restore resets the ages
// of the bindings.
type Rank struct {
	// Namespace is empty for a ClusterLoggerBinding.
	Namespace, Name string
	// SubjectName is empty if the binding selects by label.
	SubjectName string
}

// Compare orders two bindings that select the same Knative Service. It returns a negative number if r takes precedence.
// ClusterLoggerBindings come first, so that a tenant cannot redirect audit logging. A subject by name comes before a
// selector, and then the binding's name decides.
func (r Rank) Compare(other Rank) int {
	return cmp.Or(cmp.Compare(r.class(), other.class()), cmp.Compare(r.Name, other.Name))
}

// CanBan reports whether "payload: None" in this binding holds for a Knative Service to which winner applies. A ban
// holds against bindings of the same or a lower scope, and never upwards, so that a tenant cannot empty an audit.
func (r Rank) CanBan(winner Rank) bool {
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
	switch {
	case r.Namespace == "":
		return 0
	case r.SubjectName != "":
		return 1
	default:
		return 2
	}
}

// toSelector converts a label selector. A nil or invalid selector matches nothing.
func toSelector(labelSelector *metav1.LabelSelector) labels.Selector {
	if labelSelector != nil && len(labelSelector.MatchExpressions) == 0 {
		// Fast path for the common case. There may be thousands of bindings, and parsing a selector takes about a
		// hundred times as long as matching it.
		return labels.ValidatedSetSelector(labelSelector.MatchLabels)
	}
	selector, err := metav1.LabelSelectorAsSelector(labelSelector)
	if err != nil {
		return labels.Nothing()
	}
	return selector
}
