/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"os"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/otel"
	"k8s.io/client-go/tools/cache"
	knativemetrics "knative.dev/pkg/observability/metrics"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"
)

// The exporter derives the Prometheus names from the instruments' names. An alert on another name would never fire.
func TestAlertsUseExportedMetrics(t *testing.T) {
	meterProvider, err := knativemetrics.NewMeterProvider(t.Context(), knativemetrics.Config{
		Protocol: knativemetrics.ProtocolPrometheus,
		Endpoint: "127.0.0.1:9090", // Knative refuses port 0. The test also passes if this one is in use.
	})
	if err != nil {
		t.Fatalf("create meter provider: %v", err)
	}
	t.Cleanup(func() { _ = meterProvider.Shutdown(context.Background()) })
	otel.SetMeterProvider(meterProvider)

	server := &Server{
		ServiceLister: servingv1listers.NewServiceLister(cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)),
	}
	if err := server.registerMetrics(); err != nil {
		t.Fatalf("register metrics: %v", err)
	}
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		t.Fatalf("gather metrics: %v", err)
	}

	settingsMetric := regexp.MustCompile(`\bsidenote_settings_\w+`)
	exported := map[string]dto.MetricType{}
	for _, family := range families {
		if settingsMetric.MatchString(family.GetName()) {
			exported[family.GetName()] = family.GetType()
		}
	}
	// Closing connections is how the server keeps serving the agents, so that needs no alert.
	const droppedMetric = "sidenote_settings_connections_dropped_total"
	want := map[string]dto.MetricType{
		droppedMetric:                       dto.MetricType_COUNTER,
		"sidenote_settings_frozen_services": dto.MetricType_GAUGE,
		"sidenote_settings_withheld_total":  dto.MetricType_COUNTER,
	}
	if diff := cmp.Diff(want, exported); diff != "" {
		t.Errorf("exported metrics (-want +got):\n%s", diff)
	}

	rules, err := os.ReadFile("../../../../config/monitoring/rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	delete(want, droppedMetric)
	for name := range want {
		if !regexp.MustCompile(`\b` + name + `\b`).Match(rules) {
			t.Errorf("got no alert on %s, want one", name)
		}
	}
}
