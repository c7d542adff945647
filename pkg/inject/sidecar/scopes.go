/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// scopeMatch says whether a ResourceQuota counts a model's pods. Several scopes together give their minimum.
type scopeMatch int

const (
	scopeExcludes scopeMatch = iota
	scopeUnknown
	scopeMatches
)

// matchScopes follows podMatchesScopeFunc in Kubernetes' pkg/quota/v1/evaluator/core.
func matchScopes(quota *corev1.ResourceQuota, pod *corev1.PodSpec) scopeMatch {
	match := scopeMatches
	for _, scope := range quota.Spec.Scopes {
		requirement := corev1.ScopedResourceSelectorRequirement{ScopeName: scope, Operator: corev1.ScopeSelectorOpExists}
		match = min(match, matchScope(requirement, pod))
	}
	if selector := quota.Spec.ScopeSelector; selector != nil {
		for _, requirement := range selector.MatchExpressions {
			match = min(match, matchScope(requirement, pod))
		}
	}
	return match
}

func matchScope(requirement corev1.ScopedResourceSelectorRequirement, pod *corev1.PodSpec) scopeMatch {
	switch requirement.ScopeName {
	case corev1.ResourceQuotaScopeNotTerminating, corev1.ResourceQuotaScopeNotBestEffort:
		return scopeMatches // A model's pod has no deadline, and queue-proxy has a request.
	case corev1.ResourceQuotaScopeTerminating, corev1.ResourceQuotaScopeBestEffort:
		return scopeExcludes
	case corev1.ResourceQuotaScopePriorityClass:
		isListed := slices.Contains(requirement.Values, pod.PriorityClassName)
		switch operator := requirement.Operator; {
		case pod.PriorityClassName == "":
			return scopeUnknown // The cluster may have a default class.
		case operator == corev1.ScopeSelectorOpExists, operator == corev1.ScopeSelectorOpIn && isListed,
			operator == corev1.ScopeSelectorOpNotIn && !isListed:
			return scopeMatches
		}
		return scopeExcludes
	}
	return scopeUnknown
}
