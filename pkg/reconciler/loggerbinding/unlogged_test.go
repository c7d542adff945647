/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	knativemetrics "knative.dev/pkg/observability/metrics"
	"knative.dev/pkg/reconciler"
	. "knative.dev/pkg/reconciler/testing"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	sidenoteclient "github.com/sidenote-dev/sidenote/pkg/client/injection/client"
	clusterbindingreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/bindings/v1beta1/clusterloggerbinding"
	loggerbindingreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/bindings/v1beta1/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

func TestUnloggedServicesGauge(t *testing.T) {
	meterProvider, err := knativemetrics.NewMeterProvider(t.Context(), knativemetrics.Config{
		Protocol: knativemetrics.ProtocolPrometheus,
		Endpoint: "127.0.0.1:9090", // Knative refuses port 0. The test also passes if this one is in use.
	})
	if err != nil {
		t.Fatalf("create meter provider: %v", err)
	}
	t.Cleanup(func() { _ = meterProvider.Shutdown(context.Background()) })
	otel.SetMeterProvider(meterProvider)

	const (
		oldTraffic = "status: {traffic: [{revisionName: iris-00001, percent: 100}], latestReadyRevisionName: iris-00001}"
		starting   = `status: {conditions: [{type: Ready, status: Unknown}]}`
		failed     = `status: {conditions: [{type: Ready, status: "False"}]}`
		canary     = "status: {traffic: [{revisionName: iris-00001, percent: 10}, {revisionName: iris-00002, percent: 90}]}"
		kserve     = "metadata: {ownerReferences: [{apiVersion: serving.kserve.io/v1beta1, controller: true}]}"
	)
	idle := func(tag string) string {
		return "status: {traffic: [{revisionName: iris-00001, percent: 0" + tag + "}, {revisionName: iris-00002, percent: 100}]}"
	}
	inQueueProxy := func(service *servingv1.Service) {
		record := sidecar.GetInjectionRecord(&service.Spec.Template)
		record.Agent.InQueueProxy = true
		encoded, _ := json.Marshal(record) // API types always marshal.
		service.Spec.Template.Annotations[bindings.RecordAnnotationKey] = string(encoded)
		service.Spec.Template.Annotations[bindings.AgentAnnotationKey] = "[]"
	}
	other := Apply(NewKnativeService("other"), WithReadyRevision(1))

	audit := NewClusterBinding("audit", "spec: {logger: {url: http://audit.example}}")

	type objects = []runtime.Object
	tests := map[string]struct {
		binding string // A patch.
		objects objects
		want    string
		// wantOverruled is the series of the other gauge.
		wantOverruled string
		// hasKeys is true if new sidecars get a key, which those of the objects lack.
		hasKeys bool
	}{
		"bound":                      {objects: objects{boundIris}},
		"restored without a sidecar": {objects: objects{iris(), other}, want: "waiting=2"},
		"quota is too small":         {objects: objects{iris(), memoryQuota("1Mi")}, want: "obstacle=1"},
		"sidecar without a key":      {objects: objects{boundIris}, hasKeys: true, want: "waiting=1"},
		"queue-proxy was replaced": {
			objects: objects{iris(withAgent, inQueueProxy, WithReadyRevision(2))},
			want:    "queue_proxy=1",
		},
		"canary of a Revision without a sidecar": {objects: objects{Patched(boundIris, canary)}, want: "older_revision=1"},
		"tag of a Revision without a sidecar":    {objects: objects{Patched(boundIris, idle(", tag: old"))}, want: "older_revision=1"},
		"unreachable Revision without a sidecar": {objects: objects{Patched(boundIris, idle(""))}},
		"sidecar waits for other resources": {
			binding: "spec: {logger: {resources: {limits: {memory: 1Gi}}}}",
			objects: objects{boundIris},
		},
		"opted out": {
			objects: objects{Patched(iris(), `metadata: {labels: {bindings.knative.dev/exclude: "true"}}`)},
		},
		"the sink itself":         {binding: "spec: {logger: {url: http://iris.models}}", objects: objects{iris()}},
		"another binding governs": {objects: objects{iris(), NewLoggerBinding("all")}},
		"ban is overruled": {
			binding: "spec: {logger: {payload: None}}", objects: objects{boundIris, audit}, wantOverruled: "=1",
		},
		"amendment is overruled": {
			binding: "spec: {effect: Amend, logger: {payload: None}}", objects: objects{boundIris, other, audit}, wantOverruled: "=1",
		},
		"ban holds":                        {binding: "spec: {logger: {payload: None}}", objects: objects{boundIris, NewClusterBinding("company")}},
		"amendment of an unlogged service": {binding: "spec: {effect: Amend}", objects: objects{iris()}},
		"not serving yet":                  {objects: objects{NewKnativeService("iris", kserve)}},
		"queued for a rollout":             {binding: "spec: {rollout: Now}", objects: objects{iris()}},
		"new Revision is starting":         {objects: objects{Patched(boundIris, oldTraffic, starting)}},
		"rollout skips KServe": {
			binding: "spec: {rollout: Now}",
			objects: objects{Patched(iris(), kserve)},
			want:    "waiting=1",
		},
		"rollout has halted": {
			binding: "spec: {rollout: Now}",
			objects: objects{Patched(boundIris, oldTraffic, failed), other},
			want:    "older_revision=1 waiting=1",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			b := loggerBinding()
			if test.binding != "" {
				b = Patched(b, test.binding)
			}
			informer := cache.NewSharedInformer(nil, new(bindingsv1beta1.LoggerBinding), 0)
			store := informer.GetStore()
			row := &TableRow{Objects: append(objects{namespace, broker, b}, test.objects...)}
			if test.hasKeys {
				root := settingsroot.Root{PrivateKey: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
				row.Ctx = settingsroot.ToContext(NewContext(AgentImage), root)
			}
			impl, _, _ := MakeFactory(func(ctx context.Context, listers Listers) controller.Reconciler {
				r := newTestReconciler(ctx, listers)
				impl := loggerbindingreconciler.NewReconciler(ctx, logging.FromContext(ctx), sidenoteclient.Get(ctx),
					r.BindingResolver.Namespaced, controller.GetEventRecorder(ctx), NamespacedReconciler{r})
				r.exportGauges(ctx, &controller.Impl{Reconciler: impl}, informer)
				return impl
			})(t, row)
			if err := impl.Reconcile(row.Ctx, key); err != nil {
				t.Fatalf("reconcile: %v", err)
			}

			_ = store.Add(b)
			assertUnlogged(t, "as the leader", test.want)
			assertGauge(t, "sidenote_binding_overruled_services", "as the leader", test.wantOverruled)
			_ = store.Delete(b)
			assertUnlogged(t, "without the binding", "")
			_ = store.Add(b)
			impl.(reconciler.LeaderAware).Demote(reconciler.UniversalBucket())
			assertUnlogged(t, "as a former leader", "")
		})
	}
}

func assertUnlogged(t *testing.T, when, want string) {
	t.Helper()
	assertGauge(t, "sidenote_binding_unlogged_services", when, want)
}

// assertGauge compares the exported series with want, which has the form "reason=value reason=value".
func assertGauge(t *testing.T, name, when, want string) {
	t.Helper()
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		t.Fatalf("gather metrics: %v", err)
	}

	var series []string
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, metric := range family.GetMetric() {
			labels := make(map[string]string)
			for _, label := range metric.GetLabel() {
				labels[label.GetName()] = label.GetValue()
			}
			if got := labels["binding_namespace"] + "/" + labels["binding"]; got != key {
				t.Errorf("%s: got a series of the binding %s, want %s", when, got, key)
			}
			series = append(series, fmt.Sprintf("%s=%v", labels["reason"], metric.GetGauge().GetValue()))
		}
	}
	if got := strings.Join(series, " "); got != want {
		t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func TestClusterBindingCountsOwnedServiceAsUnlogged(t *testing.T) {
	owned := iris(WithServicePatch(`metadata: {ownerReferences: [
  {apiVersion: serving.kubeflow.org/v1beta1, kind: InferenceService, name: iris, controller: true}]}`))
	for logger, want := range map[string]int64{"{}": 1, "{payload: None}": 0} {
		b := NewClusterBinding("audit", "spec: {effect: Log, logger: "+logger+"}")
		var r *Reconciler
		row := &TableRow{Objects: []runtime.Object{namespace, b, owned}}
		MakeFactory(func(ctx context.Context, listers Listers) controller.Reconciler {
			r = newTestReconciler(ctx, listers)
			return clusterbindingreconciler.NewReconciler(ctx, logging.FromContext(ctx), sidenoteclient.Get(ctx),
				r.BindingResolver.Cluster, controller.GetEventRecorder(ctx), ClusterReconciler{r})
		})(t, row)
		if err := (ClusterReconciler{r}).ReconcileKind(row.Ctx, b.DeepCopy()); err != nil {
			t.Fatalf("reconcile: %v", err)
		}

		counts, _ := r.unlogged.Load(b.UID)
		if got := counts.(map[string]int64)["inference_service"]; got != want {
			t.Errorf("logger %s: got %d unlogged services, want %d", logger, got, want)
		}
	}
}
