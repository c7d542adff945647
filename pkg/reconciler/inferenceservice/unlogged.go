/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package inferenceservice

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	v1beta1listers "github.com/sidenote-dev/sidenote/pkg/client/listers/serving/v1beta1"
)

// exportUnlogged exports the gauge sidenote_inferenceservice_unlogged_services. It reads the statuses, so every replica
// reports the same.
func exportUnlogged(lister v1beta1listers.InferenceServiceLister) error {
	observe := func(_ context.Context, observer metric.Int64Observer) error {
		isvcs, _ := lister.List(labels.Everything()) // Listing from the cache does not fail.
		for _, isvc := range isvcs {
			var count int64
			for _, component := range isvc.Spec.Components() {
				if hasRefusedSink(isvc.Status.GetLogger(component)) {
					count++
				}
			}
			if count > 0 {
				observer.Observe(count, metric.WithAttributes(attribute.String("reason", "sink_refused"),
					attribute.String("inferenceservice_namespace", isvc.Namespace),
					attribute.String("inferenceservice", isvc.Name)))
			}
		}
		return nil
	}
	_, err := otel.Meter("sidenote").Int64ObservableGauge("sidenote.inferenceservice.unlogged_services",
		metric.WithDescription("Number of components of an InferenceService whose sink is not allowed."),
		metric.WithInt64Callback(observe))
	return err
}

// hasRefusedSink is false for a sink that does not exist yet, because the sidecars keep its events.
func hasRefusedSink(logger *v1beta1.LoggerStatus) bool {
	return logger != nil && logger.Sink == nil && slices.ContainsFunc(logger.Problems, func(p v1beta1.ProblemStatus) bool {
		return p.Type == v1beta1.SinkResolved && p.Reason != v1beta1.ReasonNotResolved
	})
}
