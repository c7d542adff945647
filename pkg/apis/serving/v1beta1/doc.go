/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package v1beta1 contains the InferenceService type of the serving.kubeflow.org API group, and the logger types that
// the bindings share with it.
//
// +k8s:deepcopy-gen=package
// +groupName=serving.kubeflow.org
package v1beta1
