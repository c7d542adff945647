/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
)

// registerMetrics registers the agent's counters and gauges with an OpenTelemetry meter, so that queue-proxy exports
// them together with Knative's request metrics.
func registerMetrics(meter metric.Meter, getStatus func() admin.Status) error {
	type registeredMetric struct {
		admin.Metric
		instrument metric.Float64Observable
	}
	var metrics []registeredMetric
	var observables []metric.Observable
	for _, m := range admin.Metrics {
		if m.Type == admin.TypeHistogram || m.SidecarOnly {
			continue
		}
		instrument, err := newInstrument(meter, m)
		if err != nil {
			return fmt.Errorf("create instrument %s: %w", m.Name, err)
		}
		metrics = append(metrics, registeredMetric{Metric: m, instrument: instrument})
		observables = append(observables, instrument)
	}

	collect := func(_ context.Context, observer metric.Observer) error {
		status := getStatus()
		for _, m := range metrics {
			for key, value := range m.Read(status) {
				var attributes []attribute.KeyValue
				for name, labelValue := range m.Labels(key) {
					attributes = append(attributes, attribute.String(name, labelValue))
				}
				observer.ObserveFloat64(m.instrument, value, metric.WithAttributes(attributes...))
			}
		}
		return nil
	}
	if _, err := meter.RegisterCallback(collect, observables...); err != nil {
		return fmt.Errorf("register callback: %w", err)
	}
	return nil
}

// registerDeliveryDuration returns the function that records an observation of admin.DeliveryDuration. OpenTelemetry
// has no histogram that is read from a callback.
func registerDeliveryDuration(meter metric.Meter) (record func(time.Duration), err error) {
	histogram, err := meter.Float64Histogram(admin.DeliveryDuration.Name,
		metric.WithDescription(admin.DeliveryDuration.Help),
		metric.WithExplicitBucketBoundaries(delivery.DurationBounds[:]...))
	if err != nil {
		return nil, fmt.Errorf("create instrument %s: %w", admin.DeliveryDuration.Name, err)
	}
	return func(duration time.Duration) { histogram.Record(context.Background(), duration.Seconds()) }, nil
}

func newInstrument(meter metric.Meter, m admin.Metric) (metric.Float64Observable, error) {
	if m.Type == admin.TypeCounter {
		return meter.Float64ObservableCounter(m.Name, metric.WithDescription(m.Help))
	}
	return meter.Float64ObservableGauge(m.Name, metric.WithDescription(m.Help))
}
