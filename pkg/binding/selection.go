/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package binding

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"knative.dev/pkg/apis/duck"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
)

// LoggerBindingSelects reports whether a LoggerBinding selects a Knative Service, regardless of precedence and of
// whether the namespace has opted in.
func LoggerBindingSelects(binding *v1alpha1.LoggerBinding, service *servingv1.Service) bool {
	c, applies := newNamespacedCandidate(binding)
	return applies && binding.Namespace == service.Namespace && c.selects(service)
}

// ClusterLoggerBindingSelects reports whether a ClusterLoggerBinding selects a Knative Service, regardless of
// precedence. namespace must be the namespace of the Service.
func ClusterLoggerBindingSelects(
	binding *v1alpha1.ClusterLoggerBinding, service *servingv1.Service, namespace *corev1.Namespace,
) bool {
	c, applies := newClusterCandidate(binding, namespace)
	return applies && c.selects(service)
}

// candidate is a common view of a LoggerBinding or a ClusterLoggerBinding that applies in a namespace.
type candidate struct {
	meta   *metav1.ObjectMeta
	spec   *v1alpha1.CommonSpec
	status *v1alpha1.LoggerBindingStatus

	// subjectName selects a single Knative Service by name. If it is empty, selector is used instead.
	subjectName string
	selector    labels.Selector
}

// newNamespacedCandidate converts a LoggerBinding. applies is false if the binding is being deleted or its subject is
// not a Service.
func newNamespacedCandidate(binding *v1alpha1.LoggerBinding) (c candidate, applies bool) {
	if binding.DeletionTimestamp != nil || binding.Spec.Subject.Kind != "Service" {
		return candidate{}, false
	}
	return candidate{
		meta:        &binding.ObjectMeta,
		spec:        &binding.Spec.CommonSpec,
		status:      &binding.Status,
		subjectName: binding.Spec.Subject.Name,
		selector:    toSelector(binding.Spec.Subject.Selector),
	}, true
}

// newClusterCandidate converts a ClusterLoggerBinding. applies is false if the binding is being deleted, or if the
// namespace has not opted in or does not match the binding's namespaceSelector.
func newClusterCandidate(
	binding *v1alpha1.ClusterLoggerBinding, namespace *corev1.Namespace,
) (c candidate, applies bool) {
	if binding.DeletionTimestamp != nil || !isOptedIn(namespace) {
		return candidate{}, false
	}

	// In a ClusterLoggerBinding, an omitted selector matches everything.
	matchAll := new(metav1.LabelSelector)
	namespaceSelector := toSelector(cmp.Or(binding.Spec.NamespaceSelector, matchAll))
	if !namespaceSelector.Matches(labels.Set(namespace.Labels)) {
		return candidate{}, false
	}
	return candidate{
		meta:     &binding.ObjectMeta,
		spec:     &binding.Spec.CommonSpec,
		status:   &binding.Status,
		selector: toSelector(cmp.Or(binding.Spec.Selector, matchAll)),
	}, true
}

func (c *candidate) isClusterScoped() bool {
	return c.meta.Namespace == ""
}

// selects reports whether the binding selects an object. As with Knative's own bindings, the label
// duck.BindingExcludeLabel opts an object out of LoggerBindings. It has no effect on ClusterLoggerBindings.
func (c *candidate) selects(object metav1.Object) bool {
	if !c.isClusterScoped() && object.GetLabels()[duck.BindingExcludeLabel] == "true" {
		return false
	}
	if c.subjectName != "" {
		return c.subjectName == object.GetName()
	}
	return c.selector.Matches(labels.Set(object.GetLabels()))
}

// forbidsPayload reports whether any ClusterLoggerBinding that selects object has "payload: None". That restriction
// applies even if another binding takes precedence. ClusterLoggerBindings must come first in candidates.
func forbidsPayload(candidates []candidate, object metav1.Object) bool {
	for _, c := range candidates {
		if !c.isClusterScoped() {
			break
		}
		if c.spec.Logger != nil && c.spec.Logger.Payload == agentconfig.PayloadNone && c.selects(object) {
			return true
		}
	}
	return false
}

// isOptedIn reports whether a namespace has the label that enables bindings in it.
func isOptedIn(namespace *corev1.Namespace) bool {
	return namespace.Labels[bindings.IncludeLabelKey] == "true"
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
