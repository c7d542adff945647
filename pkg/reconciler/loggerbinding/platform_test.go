/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/runtime"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	. "knative.dev/pkg/reconciler/testing"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	sidenoteclient "github.com/sidenote-dev/sidenote/pkg/client/injection/client"
	clusterbindingreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/bindings/v1beta1/clusterloggerbinding"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
)

// reconcileCompany reconciles a ClusterLoggerBinding with the given logger over one bound service. It returns the
// binding's status and its gauge of unlogged services.
func reconcileCompany(
	ctx context.Context, t *testing.T, logger string, more ...runtime.Object,
) (*bindingsv1beta1.LoggerBindingStatus, map[string]int64) {
	t.Helper()
	var r *Reconciler
	b := NewClusterBinding("company", "spec: {logger: {"+logger+"}}")
	row := &TableRow{Ctx: ctx, Objects: append([]runtime.Object{namespace, broker, b, boundIris}, more...)}
	MakeFactory(func(ctx context.Context, listers Listers) controller.Reconciler {
		r = newTestReconciler(ctx, listers)
		return clusterbindingreconciler.NewReconciler(ctx, logging.FromContext(ctx), sidenoteclient.Get(ctx),
			r.BindingResolver.Cluster, controller.GetEventRecorder(ctx), ClusterReconciler{r})
	})(t, row)

	b = b.DeepCopy()
	b.GetConditionSet().Manage(&b.Status).InitializeConditions()
	if err := (ClusterReconciler{r}).ReconcileKind(row.Ctx, b); err != nil {
		t.Logf("reconcile: %v", err) // An unresolved sink asks for a requeue.
	}
	unlogged, _ := r.unlogged.Load(b.UID)
	return &b.Status, unlogged.(map[string]int64)
}

func TestRestrictionsOnSinksOfClusterBinding(t *testing.T) {
	const (
		central = "{ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, namespace: logging, name: central}}"
		refused = "sink_refused"
	)
	for logger, wantReason := range map[string]string{
		"sink: " + central: "",
		"sink: " + central + ", delivery: {deadLetterSink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}}}": "",
		"url: http://sink.example":                                     "",
		"url: http://other.example":                                    refused,
		"sink: {ref: {apiVersion: v1, kind: Secret, name: key}}":       refused,
		"sink: " + strings.TrimSuffix(central, "}") + ", uri: /other}": refused,
	} {
		ctx := NewContext(AgentImage)
		config.FromContext(ctx).Logger.CrossNamespaceSinks = config.CrossNamespaceDenied
		config.FromContext(ctx).Logger.AllowedURIHosts = []string{"sink.example"}
		status, unlogged := reconcileCompany(ctx, t, logger, NewBroker("logging", "central", "url: http://broker/central"))

		want := map[string]int64{}
		if wantReason != "" {
			want[wantReason] = 1
		}
		if diff := cmp.Diff(want, unlogged); diff != "" {
			t.Errorf("%s: unexpected gauge (-want, +got): %s", logger, diff)
		}
		if got := status.GetCondition(v1beta1.SinkResolved); got.IsTrue() != (wantReason == "") {
			t.Errorf("%s: got the condition %+v", logger, got)
		}
	}
}

func TestOverriddenBindingIsReadyIfTheSinkIsTheSame(t *testing.T) {
	const (
		byURL  = "url: http://sink.example"
		byRef  = "sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default}}"
		sample = `, sampling: {percent: "1"}`
	)
	for _, test := range []struct {
		own, winner string
		wantReady   bool
	}{
		{byURL, byURL + sample, true},
		{byURL, "sink: {uri: http://sink.example}", true},
		{byURL + ", payload: None", byURL, true},
		{"mode: all", byRef, true}, // The default sink.
		{byURL, "url: http://sink.example/other", false},
		{byURL, byRef, false},
		{byRef, strings.Replace(byRef, "name:", "namespace: logging, name:", 1), false},
	} {
		exception := NewClusterBinding("a-noisy", "spec: {logger: {"+test.winner+"}}")
		status, unlogged := reconcileCompany(NewContext(AgentImage), t, test.own, exception)
		if got := status.GetCondition(apis.ConditionReady); got.IsTrue() != test.wantReady || len(unlogged) > 0 {
			t.Errorf("%+v: got the condition %+v and the gauge %v", test, got, unlogged)
		}
		message := status.Subjects[0].Message
		const ban = "payload: None"
		if !strings.Contains(message, "a-noisy") || strings.Contains(message, ban) != strings.Contains(test.own, ban) {
			t.Errorf("%+v: got the message %q", test, message)
		}
	}
}
