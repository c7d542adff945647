/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package knativeservice builds the Knative Service of each component of an InferenceService, and validates what can't
// become one. It does no I/O.
package knativeservice

import (
	"context"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	netapi "knative.dev/networking/pkg/apis/networking"
	"knative.dev/pkg/kmeta"
	"knative.dev/pkg/ptr"
	knativeserving "knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// serviceAnnotations are the annotations that Knative reads from a Service.
var serviceAnnotations = []string{knativeserving.RolloutDurationKey}

// serviceLabels are the labels that Knative reads from a Service.
var serviceLabels = []string{netapi.VisibilityLabelKey}

// MakeTemplate returns the template that a component's owner gives. What Serving would default and we own is written
// explicitly.
func MakeTemplate(component Component) *sidecar.Template {
	is := component.InferenceService.DeepCopy()
	// No webhook may have done so.
	is.SetDefaults(context.Background())
	component = NewComponent(is, component.Type)
	spec := component.Spec
	pod := *spec.PodSpec.DeepCopy()
	component.tellPredictor(&pod)
	if pod.EnableServiceLinks == nil {
		// Serving sets its default only when a Service is created.
		pod.EnableServiceLinks = ptr.Bool(false)
	}
	return &sidecar.Template{
		ObjectMeta: metav1.ObjectMeta{Labels: templateLabels(component), Annotations: templateAnnotations(component)},
		Spec: servingv1.RevisionSpec{
			PodSpec:                     pod,
			ContainerConcurrency:        spec.ContainerConcurrency,
			TimeoutSeconds:              spec.Timeout,
			ResponseStartTimeoutSeconds: spec.ResponseStartTimeoutSeconds,
			IdleTimeoutSeconds:          spec.IdleTimeoutSeconds,
		},
	}
}

// service returns a component's Knative Service with a template: a new one, or the live one with what we own. It
// leaves the labels and annotations of others.
func (c Component) service(live *servingv1.Service, template *sidecar.Template, traffic []servingv1.TrafficTarget) *servingv1.Service {
	service := live.DeepCopy()
	if service == nil {
		service = &servingv1.Service{ObjectMeta: metav1.ObjectMeta{
			Name: c.InferenceService.ServiceName(c.Type), Namespace: c.InferenceService.Namespace,
			OwnerReferences: []metav1.OwnerReference{*kmeta.NewControllerRef(c.InferenceService)},
		}}
	}
	service.Spec.Template, service.Spec.Traffic = *template.DeepCopy(), traffic
	takeOver(&service.Labels, c.labels(), c.InferenceService.Labels, serviceLabels)
	takeOver(&service.Annotations, nil, c.InferenceService.Annotations, serviceAnnotations)
	return service
}

// takeOver sets our own entries, and those of some keys as the owner has them.
func takeOver(live *map[string]string, own, owners map[string]string, keys []string) {
	if *live == nil {
		*live = make(map[string]string)
	}
	maps.Copy(*live, own)
	for _, key := range keys {
		if value, found := owners[key]; found {
			(*live)[key] = value
		} else {
			delete(*live, key)
		}
	}
}
