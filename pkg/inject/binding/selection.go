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
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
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

	selector selection.Selector
	rank     selection.Rank
}

// newNamespacedCandidate converts a LoggerBinding. applies is false if the binding is being deleted or its subject is
// not a Service.
func newNamespacedCandidate(binding *bindingsv1beta1.LoggerBinding) (c candidate, applies bool) {
	if binding.DeletionTimestamp != nil || binding.Spec.Subject.Kind != "Service" {
		return candidate{}, false
	}
	return candidate{
		meta:     &binding.ObjectMeta,
		spec:     &binding.Spec.CommonSpec,
		status:   &binding.Status,
		selector: selection.ForSubject(binding.Spec.Subject.Name, binding.Spec.Subject.Selector),
		rank:     selection.Rank{Namespace: binding.Namespace, Name: binding.Name, SubjectName: binding.Spec.Subject.Name},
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
		rank:     selection.Rank{Name: binding.Name},
	}, true
}

// findBan returns the first binding whose "payload: None" holds for object, given the rank of the binding that applies
// to object. It returns nil if there is none.
func findBan(candidates []candidate, winner selection.Rank, object metav1.Object) *candidate {
	for i, c := range candidates {
		bansPayload := c.spec.Logger != nil && c.spec.Logger.Payload == agentconfig.PayloadNone
		if bansPayload && c.rank.CanBan(winner) && c.selector.Selects(object) {
			return &candidates[i]
		}
	}
	return nil
}
