/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package metrics counts the reconciles that end in an error. Knative's own metrics count them together
// with the keys that a reconciler wants to see again later.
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

// Counted returns a controller whose errors are in the metric sidenote_reconcile_errors_total.
func Counted(construct injection.ControllerConstructor) injection.ControllerConstructor {
	return func(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
		impl := construct(ctx, watcher)
		errors, err := otel.Meter("sidenote").Int64Counter("sidenote.reconcile.errors", metric.WithDescription("Reconciles that ended in an error."))
		if err != nil {
			logging.FromContext(ctx).Fatalw("there is no metric of errors", "error", err)
		}
		errors.Add(ctx, 0) // Prometheus sees a growth only from a value that it has seen.
		impl.Reconciler = &counted{impl.Reconciler, impl.Reconciler.(reconciler.LeaderAware), errors}
		return impl
	}
}

type counted struct {
	controller.Reconciler
	reconciler.LeaderAware
	errors metric.Int64Counter
}

func (c *counted) Reconcile(ctx context.Context, key string) error {
	err := c.Reconciler.Reconcile(ctx, key)
	if err != nil && !isOrdinary(err) {
		c.errors.Add(ctx, 1)
	}
	return err
}

// isOrdinary tells what happens in a cluster that works: an object is to be looked at later or by another
// replica, somebody else has changed it, or its namespace is being deleted.
func isOrdinary(err error) bool {
	isLater, _ := controller.IsRequeueKey(err)
	return isLater || controller.IsSkipKey(err) || apierrors.IsConflict(err) || apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
}
