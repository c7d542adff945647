/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package selection decides which Knative Services a binding selects, how several bindings combine, and which
// settings result. It uses no Kubernetes client, so that the CLI can share these rules with the control plane.
package selection

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
)

// ExcludeLabelKey opts an object out of LoggerBindings when set to "true", as it does for Knative's own bindings. It
// has no effect on ClusterLoggerBindings.
const ExcludeLabelKey = "bindings.knative.dev/exclude"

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

// IsOptedIn reports whether a namespace has the label that lets bindings log in it.
func IsOptedIn(namespace metav1.Object) bool {
	return namespace.GetLabels()[bindings.IncludeLabelKey] == "true"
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
