/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// KServeLabelKey is the label in which KServe names the InferenceService of an object.
const KServeLabelKey = "serving.kserve.io/inferenceservice"

// DescribeModel returns the name of the model that a Knative Service serves, its component unless that is the predictor,
// and the annotations and labels from which its attributes come.
func DescribeModel(service, template metav1.Object) (name, component string, source metadata.Object) {
	name = service.GetLabels()[KServeLabelKey]
	if !isKServeModel(service) {
		return service.GetName(), "", metadata.Object{Annotations: service.GetAnnotations(), Labels: service.GetLabels()}
	}
	if label := service.GetLabels()["component"]; label == "transformer" || label == "explainer" {
		component = label
	}
	// Read the metadata from the template. KServe copies the annotations and labels of its InferenceService there, and
	// KServe's dry-run requests, which it uses to detect changes, lack the Service's own annotations.
	source = metadata.Object{Annotations: template.GetAnnotations(), Labels: template.GetLabels()}
	return cmp.Or(name, service.GetName()), component, source
}

func isKServeModel(service metav1.Object) bool {
	// The service of an InferenceGraph lacks the label, and has the name of the graph.
	return service.GetLabels()[KServeLabelKey] != "" || IsOwnedByKServe(service)
}

// FindKServeAgent returns the annotation of a template that makes KServe inject its own agent, or "". That agent uses the
// same port as the container of ours.
func FindKServeAgent(template metav1.Object) string {
	for _, feature := range []string{"logger", "batcher", "agent"} {
		key := "internal.serving.kserve.io/" + feature
		if _, found := template.GetAnnotations()[key]; found {
			return key
		}
	}
	return ""
}

// IsOwnedByKServe reports whether a Knative Service belongs to an InferenceService or an InferenceGraph of KServe.
func IsOwnedByKServe(service metav1.Object) bool {
	owner := metav1.GetControllerOfNoCopy(service)
	return owner != nil && strings.HasPrefix(owner.APIVersion, "serving.kserve.io/")
}

// KServeRemedy says which change makes KServe create a Revision of a Knative Service that it owns, such as "change
// spec.predictor.annotations of KServe's InferenceService iris". It returns "" if KServe does not own the service.
//
// Only a change to the InferenceService's spec is safe. KServe 0.20 copies the Knative Service's observedGeneration to
// the InferenceService's status (https://github.com/kserve/kserve/issues/6081). Any other write to the template, even
// through the InferenceService's metadata.annotations, puts the Knative Service one generation ahead. After the next
// change to the spec, the old Ready status then looks current, and "helm upgrade --wait" succeeds even if the new model
// crashes.
func KServeRemedy(service metav1.Object) string {
	if !IsOwnedByKServe(service) {
		return ""
	}
	owner := metav1.GetControllerOfNoCopy(service)
	// An InferenceGraph has no annotations in its spec.
	field := "metadata.annotations"
	if owner.Kind == "InferenceService" {
		field = "spec." + cmp.Or(service.GetLabels()["component"], "predictor") + ".annotations"
	}
	return fmt.Sprintf("change %s of KServe's %s %s", field, owner.Kind, owner.Name)
}
