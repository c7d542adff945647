/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package servicecache has the cache of Knative Services that all controllers share.
package servicecache

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/logging"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	informers "knative.dev/serving/pkg/client/informers/externalversions/serving/v1"
	serviceinformer "knative.dev/serving/pkg/client/injection/informers/serving/v1/service"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// Follow returns the informer. There may be thousands of Knative Services, so it keeps only what controllers read.
// Before you update one that somebody else made, read it again.
func Follow(ctx context.Context) informers.ServiceInformer {
	services := serviceinformer.Get(ctx)
	if err := services.Informer().SetTransform(Trim); err != nil {
		logging.FromContext(ctx).Fatalw("Failed to bound the cache of Knative Services", "error", err)
	}
	return services
}

// onlyAgent is shared by all templates that have the agent.
var onlyAgent = servingv1.RevisionSpec{PodSpec: corev1.PodSpec{Containers: []corev1.Container{{Name: v1beta1.AgentContainerName}}}}

// Trim removes what kubectl applied last, and which fields each manager has written. Bindings read no more of a template with
// the agent than its record, which is half of the memory.
func Trim(object any) (any, error) {
	if service, isService := object.(*servingv1.Service); isService {
		delete(service.Annotations, corev1.LastAppliedConfigAnnotation)
		for i, by := range service.ManagedFields {
			service.ManagedFields[i] = metav1.ManagedFieldsEntry{Manager: by.Manager, Subresource: by.Subresource, Time: by.Time}
		}
		if record := sidecar.GetInjectionRecord(&service.Spec.Template); record != nil && record.Agent != nil && !binding.IsOwnedBySidenote(service) {
			service.Spec.Template.Spec = onlyAgent
		}
	}
	return object, nil
}
