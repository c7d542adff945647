/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// observe gives the metrics of an agent to a meter. In queue-proxy they go where Knative's metrics of requests go.
func observe(meter metric.Meter, state func() admin.Status) error {
	// How many requests may be open is for Knative to say.
	metrics := slices.DeleteFunc(slices.Clone(admin.Metrics), func(m admin.Metric) bool { return m.Name == "sidenote_requests_limit" })
	instruments := make([]metric.Float64Observable, len(metrics))
	all := make([]metric.Observable, len(metrics))
	for i, m := range metrics {
		var err error
		if m.Type == "counter" {
			instruments[i], err = meter.Float64ObservableCounter(m.Name, metric.WithDescription(m.Help))
		} else {
			instruments[i], err = meter.Float64ObservableGauge(m.Name, metric.WithDescription(m.Help))
		}
		if err != nil {
			return err
		}
		all[i] = instruments[i]
	}
	_, err := meter.RegisterCallback(func(_ context.Context, observer metric.Observer) error {
		now := state()
		for i, m := range metrics {
			for value, number := range m.Read(now) {
				var labels []metric.ObserveOption
				if m.Label != "" {
					labels = append(labels, metric.WithAttributes(attribute.String(m.Label, value)))
				}
				observer.ObserveFloat64(instruments[i], number, labels...)
			}
		}
		return nil
	}, all...)
	return err
}
