/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"k8s.io/apimachinery/pkg/labels"
	pkgreconciler "knative.dev/pkg/reconciler"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/revisioncache"
)

// countOutdatedTimeout is half of Prometheus's default scrape timeout. Only Revisions that are not cached yet take time,
// so a count that times out gets further at the next scrape.
const countOutdatedTimeout = 5 * time.Second

// exportOutdated exports the gauge sidenote_outdated_services. Every replica reports the same.
func (r *Reconciler) exportOutdated(configStore pkgreconciler.ConfigStore) error {
	observe := func(ctx context.Context, observer metric.Int64Observer) error {
		ctx, cancel := context.WithTimeout(ctx, countOutdatedTimeout)
		defer cancel()
		count, err := r.CountOutdated(ctx, configStore)
		if err == nil {
			observer.Observe(count)
		}
		return err
	}
	_, err := otel.Meter("sidenote").Int64ObservableGauge("sidenote.outdated_services",
		metric.WithDescription("Number of Knative Services that have a sidecar of another release."),
		metric.WithInt64Callback(observe))
	return err
}

// CountOutdated counts the Knative Services with an outdated agent in their template, or in a Revision that gets traffic
// or has a tag. It includes those of InferenceServices, and those that no binding selects any longer.
func (r *Reconciler) CountOutdated(ctx context.Context, configStore pkgreconciler.ConfigStore) (int64, error) {
	services, _ := r.ServiceLister.List(labels.Everything()) // Listing from the cache does not fail.
	if len(services) == 0 {
		return 0, nil // The configuration may not be loaded yet. Informers start after it is.
	}
	configCtx := configStore.ToContext(ctx)
	current := sidecar.LoggedService{Logger: new(v1beta1.LoggerSpec)}.DesiredAgent(configCtx, config.FromContext(configCtx))
	isOutdated := func(revision revisioncache.Revision) bool { return current.IsOutdated(revision.Agent) }

	var count int64
	for _, service := range services {
		if current.IsOutdated(sidecar.RecordedAgent(&service.Spec.Template)) {
			count++
			continue
		}
		olderRevisions, err := r.RevisionCache.ListOlder(ctx, service)
		if err != nil {
			return 0, fmt.Errorf("count the services with outdated sidecars: %w", err)
		}
		if slices.ContainsFunc(olderRevisions, isOutdated) {
			count++
		}
	}
	return count, nil
}
