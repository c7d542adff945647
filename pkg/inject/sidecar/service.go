/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"slices"
	"strings"

	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

// LatestRevision returns the name of the Revision for the current template of a Knative Service, or "" if the status
// does not reflect that template yet.
func LatestRevision(service *servingv1.Service) string {
	// Knative Serving updates the Service's observedGeneration before its Configuration has caught up, so check both.
	condition := service.Status.GetCondition(servingv1.ServiceConditionConfigurationsReady)
	isConfigurationStale := condition != nil && condition.IsUnknown() && condition.Reason == "OutOfDate"
	// If Knative Serving 1.23 fails to create the Revision, the status still names the previous one. The condition is
	// the same as for a Revision that was created and then failed, except for its message.
	isUncreated := condition.IsFalse() && strings.HasPrefix(condition.Message, "Revision creation failed")
	// If Knative Serving fails to update the Configuration, it raises observedGeneration all the same.
	hasFailedToObserve := service.Status.GetCondition(servingv1.ServiceConditionReady).GetReason() == "NewObservedGenFailure"
	isObserved := service.Generation == service.Status.ObservedGeneration && !hasFailedToObserve
	if !isObserved || isConfigurationStale || isUncreated {
		return ""
	}
	return service.Status.LatestCreatedRevisionName
}

// RoutesToLatest reports whether the latest Revision of a Knative Service receives traffic as soon as it is ready.
func RoutesToLatest(service *servingv1.Service) bool {
	if len(service.Spec.Traffic) == 0 {
		return true
	}
	return slices.ContainsFunc(service.Spec.Traffic, func(target servingv1.TrafficTarget) bool {
		return target.RevisionName == "" && (target.Percent == nil || *target.Percent > 0)
	})
}
