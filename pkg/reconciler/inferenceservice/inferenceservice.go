/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package inferenceservice reconciles InferenceServices. Each component (predictor, transformer, explainer) becomes a
// Knative Service. If the component has a logger, the agent sidecar runs in front of its container.
package inferenceservice

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/controller"
	pkgreconciler "knative.dev/pkg/reconciler"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeservice"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/conditions"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/revisioncache"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/settingsserver"
)

// Reconciler creates, updates and deletes the Knative Services of an InferenceService and maintains its status.
type Reconciler struct {
	ServingClient   servingclientset.Interface
	ServiceLister   servingv1listers.ServiceLister
	BindingResolver binding.Resolver
	SettingsBuilder *settingsserver.Builder
	RevisionCache   *revisioncache.Cache
}

// ReconcileKind implements the generated reconciler interface. A failure in one component does not block the others.
func (r *Reconciler) ReconcileKind(ctx context.Context, isvc *v1beta1.InferenceService) pkgreconciler.Event {
	oldStatus := isvc.Status.DeepCopy()
	var errs []error

	// Clean up the components that were removed from the spec.
	for _, componentType := range v1beta1.ComponentTypes() {
		if isvc.Spec.Component(componentType) == nil {
			isvc.Status.RemoveComponent(componentType)
			errs = append(errs, r.deleteService(ctx, isvc, componentType))
		}
	}

	problems := make(v1beta1.Problems)
	for _, componentType := range isvc.Spec.Components() {
		component := componentReconciler{
			Reconciler: r,
			Component:  knativeservice.NewComponent(isvc, componentType),
			problems:   make(v1beta1.Problems),
		}
		errs = append(errs, component.reconcile(ctx))
		if logger := isvc.Status.GetLogger(componentType); logger != nil {
			logger.Problems = component.problems.Statuses()
		}

		prefix := ""
		if componentType != v1beta1.PredictorComponent {
			prefix = string(componentType) + " logger: "
		}
		problems.Merge(prefix, component.problems)
	}

	// All loggers share one set of conditions.
	if isvc.Spec.HasLogger() {
		isvc.Status.MarkLoggers(problems)
	} else {
		isvc.Status.ClearLogger()
	}
	conditions.RecordTransitions(ctx, isvc, &oldStatus.Status, &isvc.Status.Status, v1beta1.LoggerConditions()...)

	if err := errors.Join(errs...); err != nil {
		return err
	}
	return settingsserver.RequeueIfUnresolved(problems)
}

// getService returns the Knative Service of a component, or nil if it does not exist. Acting on a stale object could
// shift traffic, so getService falls back to the API server if the cached generation is older than the one in the
// status.
func (r *Reconciler) getService(
	ctx context.Context, isvc *v1beta1.InferenceService, componentType v1beta1.ComponentType,
) (*servingv1.Service, error) {
	name := isvc.ServiceName(componentType)

	service, err := r.ServiceLister.Services(isvc.Namespace).Get(name)
	isStale := err == nil && service.Generation < isvc.Status.Components[componentType].ServiceGeneration
	if isStale {
		service, err = r.ServingClient.ServingV1().Services(isvc.Namespace).Get(ctx, name, metav1.GetOptions{})
	}

	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("get Knative Service %q: %w", name, err)
	}
	return service, nil
}

// deleteService deletes the Knative Service of a component, if it exists and the InferenceService owns it.
func (r *Reconciler) deleteService(
	ctx context.Context, isvc *v1beta1.InferenceService, componentType v1beta1.ComponentType,
) error {
	service, err := r.getService(ctx, isvc, componentType)
	if err != nil {
		return err
	}
	if service == nil || service.DeletionTimestamp != nil || !metav1.IsControlledBy(service, isvc) {
		return nil
	}

	options := metav1.NewPreconditionDeleteOptions(string(service.UID))
	err = r.ServingClient.ServingV1().Services(service.Namespace).Delete(ctx, service.Name, *options)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete Knative Service %q: %w", service.Name, err)
	}

	recorder := controller.GetEventRecorder(ctx)
	recorder.Eventf(isvc, corev1.EventTypeNormal, "Deleted", "Deleted Knative Service %q", service.Name)
	return nil
}
