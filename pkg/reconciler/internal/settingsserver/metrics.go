/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// registerMetrics exports the sidenote_settings_* metrics of a controller.
func (s *Server) registerMetrics() error {
	meter := otel.Meter("sidenote")
	_, frozenErr := meter.Int64ObservableGauge("sidenote.settings.frozen_services",
		metric.WithDescription(
			"Number of Knative Services whose sidecars reject new settings because their root key was lost."),
		metric.WithInt64Callback(func(ctx context.Context, observer metric.Int64Observer) error {
			observer.Observe(s.FrozenServices(ctx))
			return nil
		}))
	_, withheldErr := meter.Int64ObservableCounter("sidenote.settings.withheld",
		metric.WithDescription("Number of polls rejected because the API server did not confirm the cached settings."),
		metric.WithInt64Callback(func(_ context.Context, observer metric.Int64Observer) error {
			observer.Observe(s.withheld.Load())
			return nil
		}))
	_, droppedErr := meter.Int64ObservableCounter("sidenote.settings.connections_dropped",
		metric.WithDescription("Number of connections that the settings port closed because too many were open."),
		metric.WithInt64Callback(func(_ context.Context, observer metric.Int64Observer) error {
			observer.Observe(s.dropped.Load())
			return nil
		}))
	return errors.Join(frozenErr, withheldErr, droppedErr)
}

// FrozenServices counts the Knative Services whose agents accept no settings from this server, because the root key in
// their template was lost or replaced.
func (s *Server) FrozenServices(ctx context.Context) int64 {
	services, _ := s.ServiceLister.List(labels.Everything()) // Listing from the cache does not fail.
	if len(services) == 0 {
		// Do not read ConfigStore, which may not be loaded yet. Informers start after it has loaded, so reading it is safe
		// once a Service is cached.
		return 0
	}

	root := settingsroot.FromContext(s.ConfigStore.ToContext(ctx))
	var count int64
	for _, service := range services {
		template := &service.Spec.Template
		isTrusted := root.PrivateKey != nil && sidecar.TrustsRoot(template, root.PublicKey)
		if sidecar.HasAgent(template) && !isTrusted {
			count++
		}
	}
	return count
}
