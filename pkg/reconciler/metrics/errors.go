/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package metrics counts reconcile errors. Knative's built-in metrics do not distinguish errors from deliberate
// requeues.
package metrics

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/injection"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/reconciler"
)

// WithErrorCounter wraps a controller constructor so that the controller counts unexpected reconcile errors in the
// metric sidenote_reconcile_errors_total. The controller's reconciler must implement reconciler.LeaderAware.
func WithErrorCounter(newController injection.ControllerConstructor) injection.ControllerConstructor {
	return func(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
		impl := newController(ctx, watcher)

		errorCounter, err := otel.Meter("sidenote").Int64Counter("sidenote.reconcile.errors",
			metric.WithDescription("Number of reconciles that failed with an error."))
		if err != nil {
			logging.FromContext(ctx).Fatalw("Failed to create the reconcile error counter", "error", err)
		}
		// Export the series from the start. Prometheus cannot see the first increase without an earlier sample.
		errorCounter.Add(ctx, 0)

		impl.Reconciler = &countingReconciler{
			Reconciler:   impl.Reconciler,
			LeaderAware:  impl.Reconciler.(reconciler.LeaderAware),
			errorCounter: errorCounter,
		}
		return impl
	}
}

// countingReconciler counts the errors of the reconciler that it wraps. It embeds LeaderAware so that the controller
// still takes part in leader election.
type countingReconciler struct {
	controller.Reconciler
	reconciler.LeaderAware
	errorCounter metric.Int64Counter
}

// Reconcile implements controller.Reconciler.
func (r *countingReconciler) Reconcile(ctx context.Context, key string) error {
	err := r.Reconciler.Reconcile(ctx, key)
	if err != nil && !isExpectedError(err) {
		r.errorCounter.Add(ctx, 1)
	}
	return err
}

// isExpectedError reports whether err also occurs in a healthy cluster: a requeue, a key that another replica leads, an
// update conflict, or a write to a terminating namespace.
func isExpectedError(err error) bool {
	isRequeue, _ := controller.IsRequeueKey(err)
	return isRequeue ||
		controller.IsSkipKey(err) ||
		apierrors.IsConflict(err) ||
		apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
}
