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

type returns struct {
	reconciler.LeaderAwareFuncs
	err error
}

func (r *returns) Reconcile(context.Context, string) error { return r.err }

// TestMetrics exports them as the controllers do, and finds all that config/monitoring asks for.
func TestMetrics(t *testing.T) {
	provider, err := knativemetrics.NewMeterProvider(t.Context(), knativemetrics.Config{Protocol: knativemetrics.ProtocolPrometheus, Endpoint: "127.0.0.1:9090"})
	if err != nil {
		t.Fatal(err)
	}
	otel.SetMeterProvider(provider)
	queues, err := k8s.NewWorkqueueMetricsProvider()
	if err != nil {
		t.Fatal(err)
	}
	controller.SetMetricsProvider(queues)

	inner := new(returns)
	impl := metrics.WithErrorCounter(func(ctx context.Context, _ configmap.Watcher) *controller.Impl {
		return controller.NewContext(ctx, inner, controller.ControllerOptions{WorkQueueName: "test", Logger: logtesting.TestLogger(t)})
	})(t.Context(), nil)
	if _, ok := impl.Reconciler.(reconciler.LeaderAware); !ok {
		t.Error("the controller elects no leader")
	}
	terminating := apierrors.NewForbidden(schema.GroupResource{}, "a", nil)
	terminating.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: corev1.NamespaceTerminatingCause}}
	impl.EnqueueKey(types.NamespacedName{Name: "a"})
	for _, inner.err = range []error{
		errors.New("the one that counts"), nil, controller.NewRequeueAfter(time.Minute), controller.NewSkipKey("a"),
		apierrors.NewConflict(schema.GroupResource{}, "a", nil), fmt.Errorf("write ConfigMap: %w", terminating),
	} {
		if err := impl.Reconciler.Reconcile(t.Context(), "a"); !errors.Is(err, inner.err) {
			t.Errorf("got %v, want %v", err, inner.err)
		}
	}
	for _, file := range []string{"rules.yaml", "sidenote.json"} {
		text, err := os.ReadFile("../../../config/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`\b(kn_|sidenote_reconcile_)\w+`).FindAllString(string(text), -1) {
			await(t, name)
		}
	}
	if count := await(t, "sidenote_reconcile_errors_total").GetMetric()[0].GetCounter().GetValue(); count != 1 {
		t.Errorf("%v errors are counted, want 1", count)
	}
}

// await returns a metric. Knative sets some of them once a second.
func await(t *testing.T, name string) *dto.MetricFamily {
	t.Helper()
	for range 100 {
		families, err := prometheus.DefaultGatherer.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, family := range families {
			if family.GetName() == name {
				return family
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatalf("there is no metric %s", name)
	return nil
}
