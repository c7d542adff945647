/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package inferenceservice

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"
	"k8s.io/client-go/tools/cache"
	knativemetrics "knative.dev/pkg/observability/metrics"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	v1beta1listers "github.com/sidenote-dev/sidenote/pkg/client/listers/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

func TestUnloggedServicesGauge(t *testing.T) {
	const name = "sidenote_inferenceservice_unlogged_services"
	meterProvider, err := knativemetrics.NewMeterProvider(t.Context(), knativemetrics.Config{
		Protocol: knativemetrics.ProtocolPrometheus,
		Endpoint: "127.0.0.1:9090", // Knative refuses port 0. The test also passes if this one is in use.
	})
	if err != nil {
		t.Fatalf("create meter provider: %v", err)
	}
	t.Cleanup(func() { _ = meterProvider.Shutdown(context.Background()) })
	otel.SetMeterProvider(meterProvider)

	indexer := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for isvc, logger := range map[string]string{
		"unlogged":    "null",
		"not-allowed": "{problems: [{type: SinkResolved, reason: SinkNotAllowed}]}",
		"loop":        "{problems: [{type: SinkResolved, reason: SinkIsSelf}]}",
		"waiting":     "{problems: [{type: LoggerReady, reason: NoSink}, {type: SinkResolved, reason: " + v1beta1.ReasonNotResolved + "}]}",
		"no-token":    "{sink: {url: 'http://a'}, problems: [{type: SinkResolved, reason: AudienceRefused}]}",
	} {
		err := indexer.Add(fixture.FromYAML[v1beta1.InferenceService](
			"metadata: {namespace: models, name: "+isvc+"}", "status: {logger: "+logger+"}"))
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := exportUnlogged(v1beta1listers.NewInferenceServiceLister(indexer)); err != nil {
		t.Fatal(err)
	}

	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		t.Fatalf("gather metrics: %v", err)
	}
	got := make(map[string]float64)
	for _, family := range families {
		for _, series := range family.GetMetric() {
			for _, label := range series.GetLabel() {
				if family.GetName() == name && label.GetName() == "inferenceservice" {
					got[label.GetValue()] = series.GetGauge().GetValue()
				}
			}
		}
	}
	if diff := cmp.Diff(map[string]float64{"not-allowed": 1, "loop": 1}, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
	if rules, err := os.ReadFile("../../../config/monitoring/rules.yaml"); !strings.Contains(string(rules), name) {
		t.Errorf("got no alert on %s, and the error %v", name, err)
	}
}
