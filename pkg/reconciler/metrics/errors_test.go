/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metrics_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/otel"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	logtesting "knative.dev/pkg/logging/testing"
	knativemetrics "knative.dev/pkg/observability/metrics"
	"knative.dev/pkg/observability/metrics/k8s"
	"knative.dev/pkg/reconciler"

	"github.com/sidenote-dev/sidenote/pkg/reconciler/metrics"
)

// stubReconciler returns err from every reconcile.
type stubReconciler struct {
	reconciler.LeaderAwareFuncs
	err error
}

func (r *stubReconciler) Reconcile(context.Context, string) error {
	return r.err
}

// TestControllerMetrics checks which errors are counted, and that every controller metric used by the alerts and the
// dashboard is exported. Both checks are in one test because the meter provider is global.
func TestControllerMetrics(t *testing.T) {
	setUpPrometheusExporter(t)

	stub := new(stubReconciler)
	newController := func(ctx context.Context, _ configmap.Watcher) *controller.Impl {
		return controller.NewContext(ctx, stub, controller.ControllerOptions{
			WorkQueueName: "test",
			Logger:        logtesting.TestLogger(t),
		})
	}
	impl := metrics.WithErrorCounter(newController)(t.Context(), nil)
	if _, ok := impl.Reconciler.(reconciler.LeaderAware); !ok {
		t.Errorf("got reconciler %T, want one that implements reconciler.LeaderAware", impl.Reconciler)
	}
	// Use the work queue, so that its metrics have data.
	impl.EnqueueKey(types.NamespacedName{Name: "a"})

	errNamespaceTerminating := apierrors.NewForbidden(schema.GroupResource{}, "a", nil)
	errNamespaceTerminating.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: corev1.NamespaceTerminatingCause}}
	reconcileErrs := []error{
		errors.New("unexpected failure"), // Only this one is counted.
		nil,
		controller.NewRequeueAfter(time.Minute),
		controller.NewSkipKey("a"),
		apierrors.NewConflict(schema.GroupResource{}, "a", nil),
		fmt.Errorf("write ConfigMap: %w", errNamespaceTerminating),
	}
	for _, wantErr := range reconcileErrs {
		stub.err = wantErr
		if err := impl.Reconciler.Reconcile(t.Context(), "a"); !errors.Is(err, wantErr) {
			t.Errorf("got error %v, want %v", err, wantErr)
		}
	}

	errorCounter := waitForMetric(t, "sidenote_reconcile_errors_total")
	if got := errorCounter.GetMetric()[0].GetCounter().GetValue(); got != 1 {
		t.Errorf("got %v reconcile errors, want 1", got)
	}
	for _, name := range monitoredMetricNames(t) {
		waitForMetric(t, name)
	}
}

// setUpPrometheusExporter configures the global meter provider as the controllers do.
func setUpPrometheusExporter(t *testing.T) {
	t.Helper()
	meterProvider, err := knativemetrics.NewMeterProvider(t.Context(), knativemetrics.Config{
		Protocol: knativemetrics.ProtocolPrometheus,
		Endpoint: "127.0.0.1:9090",
	})
	if err != nil {
		t.Fatalf("create meter provider: %v", err)
	}
	otel.SetMeterProvider(meterProvider)

	workqueueProvider, err := k8s.NewWorkqueueMetricsProvider()
	if err != nil {
		t.Fatalf("create work queue metrics provider: %v", err)
	}
	controller.SetMetricsProvider(workqueueProvider)
}

// monitoredMetricNames returns the controller metrics that the files in config/monitoring refer to.
func monitoredMetricNames(t *testing.T) []string {
	t.Helper()
	controllerMetric := regexp.MustCompile(`\b(kn_|sidenote_reconcile_)\w+`)

	var names []string
	for _, file := range []string{"rules.yaml", "dashboards/sidenote.json"} {
		content, err := os.ReadFile("../../../config/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, controllerMetric.FindAllString(string(content), -1)...)
	}
	if len(names) == 0 {
		t.Fatal("got no controller metrics in config/monitoring, want at least one")
	}
	return names
}

// waitForMetric polls until a metric is exported, and returns it. Knative sets some metrics only once per second.
func waitForMetric(t *testing.T, name string) *dto.MetricFamily {
	t.Helper()
	for range 100 {
		families, err := prometheus.DefaultGatherer.Gather()
		if err != nil {
			t.Fatalf("gather metrics: %v", err)
		}
		for _, family := range families {
			if family.GetName() == name {
				return family
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatalf("metric %s is not exported", name)
	return nil
}
