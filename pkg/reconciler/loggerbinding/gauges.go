/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"errors"
	"slices"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/kmeta"
	"knative.dev/pkg/logging"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// exportGauges exports r.unlogged and r.overruled. A replica reports only the bindings that it leads, because only the
// leader's counts are kept current. It also forgets deleted bindings.
func (r *Reconciler) exportGauges(ctx context.Context, impl *controller.Impl, informer cache.SharedInformer) {
	informer.AddEventHandler(cache.ResourceEventHandlerFuncs{DeleteFunc: func(object any) {
		if b, err := kmeta.DeletionHandlingAccessor(object); err == nil {
			r.unlogged.Delete(b.GetUID())
			r.overruled.Delete(b.GetUID())
			r.failures.Delete(b.GetUID())
		}
	}})

	leader := impl.Reconciler.(interface {
		IsLeaderFor(key types.NamespacedName) bool
	})
	meter := otel.Meter("sidenote")
	unlogged, unloggedErr := meter.Int64ObservableGauge("sidenote.binding.unlogged_services",
		metric.WithDescription("Number of Knative Services that a binding selects and does not log."))
	overruled, overruledErr := meter.Int64ObservableGauge("sidenote.binding.overruled_services",
		metric.WithDescription("Number of Knative Services for which a restriction of a LoggerBinding is overridden."))
	if err := errors.Join(unloggedErr, overruledErr); err != nil {
		logging.FromContext(ctx).Fatalw("Failed to create the gauges of bindings", "error", err)
	}

	observe := func(_ context.Context, observer metric.Observer) error {
		for _, object := range informer.GetStore().List() {
			b := object.(metav1.Object)
			key := types.NamespacedName{Namespace: b.GetNamespace(), Name: b.GetName()}
			if b.GetDeletionTimestamp() != nil || !leader.IsLeaderFor(key) {
				continue
			}
			namespace, name := attribute.String("binding_namespace", key.Namespace), attribute.String("binding", key.Name)
			if counts, found := r.unlogged.Load(b.GetUID()); found {
				for reason, count := range counts.(map[string]int64) {
					observer.ObserveInt64(unlogged, count, metric.WithAttributes(attribute.String("reason", reason), namespace, name))
				}
			}
			if count, found := r.overruled.Load(b.GetUID()); found && count.(int64) > 0 {
				observer.ObserveInt64(overruled, count.(int64), metric.WithAttributes(namespace, name))
			}
		}
		return nil
	}
	if _, err := meter.RegisterCallback(observe, unlogged, overruled); err != nil {
		logging.FromContext(ctx).Fatalw("Failed to register the gauges of bindings", "error", err)
	}
}

// countOverruled counts the subjects for which a restriction of their binding is overruled.
func countOverruled(subjects []bindingsv1beta1.SubjectStatus) (count int64) {
	isOverruled := func(p v1beta1.ProblemStatus) bool { return p.Reason == bindingsv1beta1.ReasonBanOverruled }
	for _, subject := range subjects {
		if slices.ContainsFunc(subject.Problems, isOverruled) {
			count++
		}
	}
	return count
}
