/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package binding

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// LoggerBindingSelects reports whether a LoggerBinding selects a Knative Service, regardless of precedence and of
// whether the namespace has opted in.
func LoggerBindingSelects(binding *bindingsv1beta1.LoggerBinding, service *servingv1.Service) bool {
	c, applies := newNamespacedCandidate(binding)
	return applies && binding.Namespace == service.Namespace && c.selector.Selects(service)
}

// ClusterLoggerBindingSelects reports whether a ClusterLoggerBinding selects a Knative Service, regardless of
// precedence. namespace must be the namespace of the Service.
func ClusterLoggerBindingSelects(
	binding *bindingsv1beta1.ClusterLoggerBinding, service *servingv1.Service, namespace *corev1.Namespace,
) bool {
	c, applies := newClusterCandidate(binding, namespace)
	return applies && c.selector.Selects(service)
}

// candidate is a common view of a LoggerBinding or a ClusterLoggerBinding that applies in a namespace.
type candidate struct {
	meta   *metav1.ObjectMeta
	spec   *bindingsv1beta1.CommonSpec
	status *bindingsv1beta1.LoggerBindingStatus

	selector    selection.Selector
	subjectName string
}

// newNamespacedCandidate converts a LoggerBinding. applies is false if the binding is being deleted or its subject is
// not a Service.
func newNamespacedCandidate(binding *bindingsv1beta1.LoggerBinding) (c candidate, applies bool) {
	if binding.DeletionTimestamp != nil || binding.Spec.Subject.Kind != "Service" {
		return candidate{}, false
	}
	return candidate{
		meta:        &binding.ObjectMeta,
		spec:        &binding.Spec.CommonSpec,
		status:      &binding.Status,
		selector:    selection.ForSubject(binding.Spec.Subject.Name, binding.Spec.Subject.Selector),
		subjectName: binding.Spec.Subject.Name,
	}, true
}

// newClusterCandidate converts a ClusterLoggerBinding. applies is false if the binding is being deleted, or if the
// namespace has not opted in or does not match the binding's namespaceSelector.
func newClusterCandidate(
	binding *bindingsv1beta1.ClusterLoggerBinding, namespace *corev1.Namespace,
) (c candidate, applies bool) {
	if binding.DeletionTimestamp != nil || !selection.IsOptedIn(namespace) {
		return candidate{}, false
	}

	selector, applies := selection.ForCluster(binding.Spec.NamespaceSelector, binding.Spec.Selector, namespace.Labels)
	if !applies {
		return candidate{}, false
	}
	return candidate{
		meta:     &binding.ObjectMeta,
		spec:     &binding.Spec.CommonSpec,
		status:   &binding.Status,
		selector: selector,
	}, true
}

// selecting returns the candidates that select object, and their descriptions in the same order.
func selecting(candidates []candidate, object metav1.Object) (selected []candidate, bindings []selection.Binding) {
	for _, c := range candidates {
		if c.selector.Selects(object) {
			selected = append(selected, c)
			bindings = append(bindings, selection.NewBinding(c.meta, c.subjectName, c.spec.Logger))
		}
	}
	return selected, bindings
}
