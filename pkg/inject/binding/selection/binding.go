/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// Binding is a view of a LoggerBinding, or of a ClusterLoggerBinding if it has no namespace. It is cheap to create,
// because a namespace may have thousands.
type Binding struct {
	*metav1.ObjectMeta
	Spec   *bindingsv1beta1.CommonSpec
	Status *bindingsv1beta1.LoggerBindingStatus

	// subjectName is empty if the binding selects by label.
	subjectName string
	selector    labels.Selector
	// namespaceSelector is nil for a LoggerBinding.
	namespaceSelector labels.Selector
}

// FromLoggerBinding returns the view of a LoggerBinding.
func FromLoggerBinding(b *bindingsv1beta1.LoggerBinding) Binding {
	return Binding{
		ObjectMeta: &b.ObjectMeta, Spec: &b.Spec.CommonSpec, Status: &b.Status,
		subjectName: b.Spec.Subject.Name, selector: toSelector(b.Spec.Subject.Selector),
	}
}

// FromClusterBinding returns the view of a ClusterLoggerBinding.
func FromClusterBinding(b *bindingsv1beta1.ClusterLoggerBinding) Binding {
	matchAll := new(metav1.LabelSelector)
	return Binding{
		ObjectMeta: &b.ObjectMeta, Spec: &b.Spec.CommonSpec, Status: &b.Status,
		selector:          toSelector(cmp.Or(b.Spec.Selector, matchAll)),
		namespaceSelector: toSelector(cmp.Or(b.Spec.NamespaceSelector, matchAll)),
	}
}

// IsClusterScoped reports whether b is a ClusterLoggerBinding.
func (b Binding) IsClusterScoped() bool {
	return b.Namespace == ""
}

// Is reports whether b has the namespace and the name of another binding.
func (b Binding) Is(other Binding) bool {
	return b.Namespace == other.Namespace && b.Name == other.Name
}

// String returns the kind and the name of the binding, as in "LoggerBinding payloads".
func (b Binding) String() string {
	return Rank{Namespace: b.Namespace, Name: b.Name}.String()
}

// Amends reports whether the binding only adds to another logger, and never logs.
func (b Binding) Amends() bool {
	return b.Spec.Amends(b.IsClusterScoped())
}

// Rank returns the binding's precedence among those that log.
func (b Binding) Rank() Rank {
	return Rank{Namespace: b.Namespace, Name: b.Name, SubjectName: b.subjectName, OnlyRestricts: b.Spec.OnlyRestricts()}
}

// Logger returns the binding's logger, which is never nil and must not be modified.
func (b Binding) Logger() *v1beta1.LoggerSpec {
	if b.Spec.Logger == nil {
		return new(v1beta1.LoggerSpec)
	}
	return b.Spec.Logger
}

// Restrictions returns the restrictions in the binding's logger.
func (b Binding) Restrictions() Restrictions {
	return NewRestrictions(b.String(), b.Logger().Restrictions())
}

// AddsAttributes reports whether the binding amends, and lists attributes.
func (b Binding) AddsAttributes() bool {
	return len(b.Logger().Metadata)+len(b.Logger().MetadataAnnotations) > 0 && b.Amends()
}

// SelectsNamespace reports whether the binding may select objects in a namespace, regardless of its opt-in. A binding
// that is being deleted selects nothing.
func (b Binding) SelectsNamespace(namespace metav1.Object) bool {
	if b.DeletionTimestamp != nil {
		return false
	}
	if b.namespaceSelector == nil {
		return b.Namespace == namespace.GetName()
	}
	return b.namespaceSelector.Matches(labels.Set(namespace.GetLabels()))
}

// Selects reports whether the binding selects an object, regardless of precedence and of the object's namespace.
func (b Binding) Selects(object metav1.Object) bool {
	switch {
	case b.DeletionTimestamp != nil, !b.IsClusterScoped() && IsExcluded(object):
		return false
	case b.subjectName != "":
		return b.subjectName == object.GetName()
	default:
		return b.selector.Matches(labels.Set(object.GetLabels()))
	}
}

// SelectsComponent is Selects for a binding that amends, and a component of one of Sidenote's InferenceServices. A
// subject is a Knative Service, but users think of the InferenceService, so the binding may select either.
func (b Binding) SelectsComponent(isvc *v1beta1.InferenceService, component v1beta1.ComponentType) bool {
	return b.Selects(isvc) || b.Selects(&metav1.ObjectMeta{
		Name: isvc.ServiceName(component),
		Labels: labels.Merge(isvc.Labels, labels.Set{
			serving.InferenceServiceLabelKey: isvc.Name,
			serving.ComponentLabelKey:        string(component),
		}),
	})
}
