/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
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
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/revisioncache"
)

// unloggedReason says why some of the subject's traffic is not logged. It returns "" if all of it is, or will be
// once a pending Revision has taken over. state is the result of evaluate, which must have been called.
func (s *subject) unloggedReason(state bindingsv1beta1.SubjectState) string {
	service := s.service
	agent := templateAgent(service)
	hasUnloggedOlder := slices.ContainsFunc(s.olderRevisions, func(r revisioncache.Revision) bool {
		return !s.desiredAgent.CanRun(r.Agent)
	})
	servesOnlyOlder := len(s.olderRevisions) > 0 && len(s.olderRevisions) == len(revisioncache.Routes(service))
	isLogged := !hasUnloggedOlder && (servesOnlyOlder || s.desiredAgent.CanRun(agent))
	isDeployingAgent := s.desiredAgent.CanRun(agent) && !service.IsReady() && !service.IsFailed()
	hasServed := service.Status.LatestReadyRevisionName != ""

	switch {
	case s.match.SinkRefused:
		return "sink_refused"
	case isLogged, isDeployingAgent, !hasServed, s.match.IsOwnSink(service):
		return ""
	case s.desiredAgent.CanRun(agent):
		return "older_revision"
	case agent != nil:
		return "queue_proxy"
	case state == bindingsv1beta1.SubjectNotBound:
		return "obstacle"
	default:
		return "waiting"
	}
}

// exportUnlogged exports r.unlogged as the gauge sidenote_binding_unlogged_services. A replica reports only the
// bindings that it leads, because only the leader's counts are kept current. It also forgets deleted bindings.
func (r *Reconciler) exportUnlogged(ctx context.Context, impl *controller.Impl, informer cache.SharedInformer) {
	informer.AddEventHandler(cache.ResourceEventHandlerFuncs{DeleteFunc: func(object any) {
		if b, err := kmeta.DeletionHandlingAccessor(object); err == nil {
			r.unlogged.Delete(b.GetUID())
			r.failures.Delete(b.GetUID())
		}
	}})

	leader := impl.Reconciler.(interface {
		IsLeaderFor(key types.NamespacedName) bool
	})
	meter := otel.Meter("sidenote")
	gauge, err := meter.Int64ObservableGauge("sidenote.binding.unlogged_services",
		metric.WithDescription("Number of Knative Services that a binding selects and does not log."))
	if err != nil {
		logging.FromContext(ctx).Fatalw("Failed to create the gauge of unlogged services", "error", err)
	}

	observe := func(_ context.Context, observer metric.Observer) error {
		for _, object := range informer.GetStore().List() {
			b := object.(metav1.Object)
			counts, found := r.unlogged.Load(b.GetUID())
			key := types.NamespacedName{Namespace: b.GetNamespace(), Name: b.GetName()}
			if !found || b.GetDeletionTimestamp() != nil || !leader.IsLeaderFor(key) {
				continue
			}
			for reason, count := range counts.(map[string]int64) {
				observer.ObserveInt64(gauge, count, metric.WithAttributes(attribute.String("reason", reason),
					attribute.String("binding_namespace", key.Namespace), attribute.String("binding", key.Name)))
			}
		}
		return nil
	}
	if _, err := meter.RegisterCallback(observe, gauge); err != nil {
		logging.FromContext(ctx).Fatalw("Failed to register the gauge of unlogged services", "error", err)
	}
}
