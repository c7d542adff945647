/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/pkg/apis"
)

// supportedResources are the resources that a logger may set for its agent.
var supportedResources = []corev1.ResourceName{
	corev1.ResourceCPU,
	corev1.ResourceMemory,
	corev1.ResourceEphemeralStorage,
}

// maxMemory is an upper bound on memory requests and limits that catches typos.
var maxMemory = resource.MustParse("1Ti")

// WithResources returns the agent configuration with a logger's resource overrides applied. It does not modify the
// receiver. If overrides is nil, it returns the receiver itself.
//
// Each override replaces the cluster default of the same name. A default request that exceeds the resulting limit is
// lowered to that limit. The field paths of errors are relative to overrides, as in "limits.memory".
func (a *Agent) WithResources(overrides *corev1.ResourceRequirements) (*Agent, *apis.FieldError) {
	if overrides == nil {
		return a, nil
	}
	if errs := validateOverrides(overrides); errs != nil {
		return nil, errs
	}

	agent := *a
	agent.Resources = *a.Resources.DeepCopy()
	agent.Resources.Requests = mergeResourceLists(agent.Resources.Requests, overrides.Requests)
	agent.Resources.Limits = mergeResourceLists(agent.Resources.Limits, overrides.Limits)

	for _, name := range supportedResources {
		limit, hasLimit := agent.Resources.Limits[name]
		request, hasRequest := agent.Resources.Requests[name]
		exceedsLimit := hasLimit && hasRequest && request.Cmp(limit) > 0
		if !exceedsLimit {
			continue
		}
		if _, isOverride := overrides.Requests[name]; isOverride {
			details := fmt.Sprintf("must not exceed the limit %s: lower the request or raise limits.%s",
				limit.String(), name)
			return nil, apis.ErrInvalidValue(request.String(), "requests."+string(name), details)
		}
		agent.Resources.Requests[name] = limit
	}

	if limit, isOverride := overrides.Limits[corev1.ResourceMemory]; isOverride {
		agent.HasDefaultMemoryLimit = false
		if err := agent.validateMemoryLimit(); err != nil {
			return nil, apis.ErrInvalidValue(limit.String(), "limits.memory", err.Error())
		}
	}
	return &agent, nil
}

func validateOverrides(overrides *corev1.ResourceRequirements) *apis.FieldError {
	var errs *apis.FieldError
	if len(overrides.Claims) > 0 {
		errs = errs.Also(apis.ErrDisallowedFields("claims"))
	}
	errs = errs.Also(validateResourceList(overrides.Requests, "requests"))
	return errs.Also(validateResourceList(overrides.Limits, "limits"))
}

func validateResourceList(list corev1.ResourceList, listPath string) *apis.FieldError {
	var errs *apis.FieldError
	for _, name := range slices.Sorted(maps.Keys(list)) {
		quantity := list[name]
		path := listPath + "." + string(name)
		switch {
		case !slices.Contains(supportedResources, name):
			errs = errs.Also(&apis.FieldError{
				Message: "unsupported resource for the sidecar",
				Paths:   []string{path},
				Details: "must be cpu, memory or ephemeral-storage: set the model's resources on the model container",
			})
		case quantity.Sign() <= 0:
			errs = errs.Also(apis.ErrInvalidValue(quantity.String(), path, "must be greater than 0, or omitted"))
		case name == corev1.ResourceMemory && quantity.Cmp(maxMemory) > 0:
			errs = errs.Also(apis.ErrInvalidValue(quantity.String(), path, "must be at most "+maxMemory.String()))
		}
	}
	return errs
}

func mergeResourceLists(defaults, overrides corev1.ResourceList) corev1.ResourceList {
	list := make(corev1.ResourceList, len(defaults)+len(overrides))
	maps.Copy(list, defaults)
	maps.Copy(list, overrides)
	return list
}
