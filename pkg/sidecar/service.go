/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"slices"
	"strings"

	"knative.dev/pkg/apis"
	"knative.dev/pkg/network"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

// LatestRevision returns the Revision of a Knative Service's present template, or "" as long as the status
// doesn't show it. Serving observes the generation of the Service before that of its Configuration.
func LatestRevision(service *servingv1.Service) string {
	configuration := service.Status.GetCondition(servingv1.ServiceConditionConfigurationsReady)
	if service.Generation != service.Status.ObservedGeneration || configuration != nil && configuration.IsUnknown() && configuration.Reason == "OutOfDate" {
		return ""
	}
	return service.Status.LatestCreatedRevisionName
}

// RoutesToLatest reports whether the latest Revision of a Knative Service gets traffic as soon as it is ready.
func RoutesToLatest(service *servingv1.Service) bool {
	return len(service.Spec.Traffic) == 0 || slices.ContainsFunc(service.Spec.Traffic, func(target servingv1.TrafficTarget) bool {
		return target.RevisionName == "" && (target.Percent == nil || *target.Percent > 0)
	})
}

// URLTargetsService reports whether the address of a sink leads to a Knative Service. External is the address of the service
// for clients, or nil.
func URLTargetsService(sink *apis.URL, service, namespace string, external *apis.URL) bool {
	host := func(url *apis.URL) string { return strings.ToLower(strings.TrimSuffix(url.URL().Hostname(), ".")) }
	own := network.GetServiceHostname(service, namespace)
	// A pod of the namespace resolves any leading part of the own name.
	return host(sink) == own || strings.HasPrefix(own, host(sink)+".") || external != nil && host(sink) == host(external)
}
