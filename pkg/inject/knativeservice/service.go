/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package knativeservice builds and validates the Knative Service for each component of an InferenceService. It does
// no I/O.
package knativeservice

import (
	"context"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	netapi "knative.dev/networking/pkg/apis/networking"
	"knative.dev/pkg/kmeta"
	knativeserving "knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// The annotations and labels that Knative reads from the Service rather than from its template. They are copied from
// the InferenceService.
var (
	serviceAnnotationKeys = []string{knativeserving.RolloutDurationKey}
	serviceLabelKeys      = []string{netapi.VisibilityLabelKey}
)

// MakeTemplate returns the user's template for a component: its Revision template without the agent. Fields that
// Sidenote manages are set explicitly instead of being left to Knative Serving's defaults.
func MakeTemplate(component Component) *sidecar.Template {
	// The InferenceService might have bypassed the defaulting webhook.
	isvc := component.InferenceService.DeepCopy()
	isvc.SetDefaults(context.Background())
	component = NewComponent(isvc, component.Type)
	spec := component.Spec

	pod := *spec.PodSpec.DeepCopy()
	component.addPredictorHost(&pod)
	if pod.EnableServiceLinks == nil {
		// Knative Serving 1.23 only defaults this field on creation, so an update would otherwise clear it.
		pod.EnableServiceLinks = new(false)
	}

	return &sidecar.Template{
		ObjectMeta: metav1.ObjectMeta{
			Labels:      templateLabels(component),
			Annotations: templateAnnotations(component),
		},
		Spec: servingv1.RevisionSpec{
			PodSpec:                     pod,
			ContainerConcurrency:        spec.ContainerConcurrency,
			TimeoutSeconds:              spec.Timeout,
			ResponseStartTimeoutSeconds: spec.ResponseStartTimeoutSeconds,
			IdleTimeoutSeconds:          spec.IdleTimeoutSeconds,
		},
	}
}

// makeService returns the component's Knative Service with the given template and traffic. It starts from a copy of
// existing, if that is not nil, and preserves the labels and annotations that other clients have set.
func (c Component) makeService(
	existing *servingv1.Service, template *sidecar.Template, traffic []servingv1.TrafficTarget,
) *servingv1.Service {
	isvc := c.InferenceService
	service := existing.DeepCopy()
	if service == nil {
		service = &servingv1.Service{
			ObjectMeta: metav1.ObjectMeta{
				Name:            isvc.ServiceName(c.Type),
				Namespace:       isvc.Namespace,
				OwnerReferences: []metav1.OwnerReference{*kmeta.NewControllerRef(isvc)},
			},
		}
	}

	service.Spec.Template = *template.DeepCopy()
	service.Spec.Traffic = traffic

	service.Annotations = syncKeys(service.Annotations, isvc.Annotations, serviceAnnotationKeys)
	service.Labels = syncKeys(service.Labels, isvc.Labels, serviceLabelKeys)
	maps.Copy(service.Labels, c.labels())
	return service
}

// syncKeys copies the given keys from src to dst, and deletes from dst the given keys that src lacks. It returns dst,
// or a new map if dst is nil.
func syncKeys(dst, src map[string]string, keys []string) map[string]string {
	if dst == nil {
		dst = make(map[string]string)
	}
	for _, key := range keys {
		if value, found := src[key]; found {
			dst[key] = value
		} else {
			delete(dst, key)
		}
	}
	return dst
}
