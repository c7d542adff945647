/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package serving contains the name and labels shared by all versions of the serving.kubeflow.org API group.
package serving

// GroupName is the name of the API group. It is the same as KFServing's, so that KFServing manifests with custom
// containers keep working.
const GroupName = "serving.kubeflow.org"

// Labels on every object that Sidenote creates for an InferenceService.
const (
	// InferenceServiceLabelKey holds the name of the InferenceService.
	InferenceServiceLabelKey = GroupName + "/inferenceservice"

	// ComponentLabelKey holds the name of the component: predictor, transformer or explainer.
	ComponentLabelKey = GroupName + "/component"
)
