/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconcilertest

import (
	"context"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clientgotesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/reconciler"
	reconcilertesting "knative.dev/pkg/reconciler/testing"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	fakeservingclient "knative.dev/serving/pkg/client/injection/client/fake"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	fakeclient "github.com/sidenote-dev/sidenote/pkg/client/injection/client/fake"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/servicecache"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// NewContext returns a context with the default configuration of Knative Serving and Sidenote, and the given agent
// image. It logs nothing.
func NewContext(agentImage string) context.Context {
	ctx := logging.WithLogger(context.Background(), zap.NewNop().Sugar())
	ctx = servingconfig.ToContext(ctx, servingconfig.FromContextOrDefaults(ctx))
	ctx = config.ToContext(ctx, config.FromContextOrDefaults(ctx))
	config.FromContext(ctx).Agent.Image = agentImage
	return ctx
}

// Ctor creates the reconciler under test. ctx carries the fake clients, the event recorder and the tracker.
type Ctor func(ctx context.Context, listers Listers) controller.Reconciler

// MakeFactory returns the Factory for a TableTest. It replaces the row's Ctx, which defaults to NewContext(AgentImage),
// with the context that ctor gets.
func MakeFactory(ctor Ctor) reconcilertesting.Factory {
	return func(
		t *testing.T, row *reconcilertesting.TableRow,
	) (controller.Reconciler, reconcilertesting.ActionRecorderList, reconcilertesting.EventList) {
		listers, servingObjects, sidenoteObjects := sortObjects(t, row.Objects)
		recorder := record.NewFakeRecorder(100)

		ctx := row.Ctx
		if ctx == nil {
			ctx = NewContext(AgentImage)
		}
		ctx = controller.WithEventRecorder(ctx, recorder)
		ctx = context.WithValue(ctx, addressable.Key{}, listers)
		ctx = context.WithValue(ctx, trackerKey{}, new(reconcilertesting.FakeTracker))
		ctx, servingClient := fakeservingclient.With(ctx, servingObjects...)
		ctx, sidenoteClient := fakeclient.With(ctx, sidenoteObjects...)
		row.Ctx = ctx
		row.CmpOpts = append(row.CmpOpts, fixture.IgnoreTemplateID)

		servingClient.PrependReactor("create", "services", admitService(ctx))
		servingClient.PrependReactor("update", "services", admitService(ctx))
		for _, reactor := range row.WithReactors {
			servingClient.PrependReactor("*", "*", reactor)
			sidenoteClient.PrependReactor("*", "*", reactor)
		}

		r := ctor(ctx, listers)
		skipEnqueue := func(reconciler.Bucket, types.NamespacedName) {}
		if err := r.(reconciler.LeaderAware).Promote(reconciler.UniversalBucket(), skipEnqueue); err != nil {
			t.Fatalf("promote the reconciler: %v", err)
		}

		clients := reconcilertesting.ActionRecorderList{servingClient, sidenoteClient}
		t.Cleanup(func() { checkDeleteCollections(t, row, servingClient.Actions()) })
		return r, clients, reconcilertesting.EventList{Recorder: recorder}
	}
}

type trackerKey struct{}

// GetTracker returns the fake tracker that MakeFactory put into a test case's context.
func GetTracker(ctx context.Context) *reconcilertesting.FakeTracker {
	return ctx.Value(trackerKey{}).(*reconcilertesting.FakeTracker)
}

// GetListers returns the listers that MakeFactory put into a test case's context.
func GetListers(ctx context.Context) Listers {
	return addressable.Get(ctx).(Listers)
}

// WarningEvent returns an entry for WantEvents.
func WarningEvent(reason, message string) string {
	return reconcilertesting.Eventf(corev1.EventTypeWarning, reason, "%s", message)
}

// sortObjects puts all objects into listers, and selects the objects of each fake client.
func sortObjects(t *testing.T, objects []runtime.Object) (listers Listers, serving, sidenote []runtime.Object) {
	listers = make(Listers)
	for _, object := range objects {
		switch object.(type) {
		case *servingv1.Service, *servingv1.Revision:
			serving = append(serving, object)
		case duckv1.KRShaped:
			sidenote = append(sidenote, object)
		}

		// Trim the object as the real informer does. If that changes nothing, cache the test case's original instead of the
		// copy, so that TableTest can detect a reconciler that mutates it.
		if trimmed, _ := servicecache.Trim(object.DeepCopyObject()); !reflect.DeepEqual(trimmed, object) {
			object = trimmed.(runtime.Object)
		}
		if err := listers.Indexer(object).Add(object); err != nil {
			t.Fatalf("cache %T: %v", object, err)
		}
	}
	return listers, serving, sidenote
}

// admitService answers a create or update as an API server with Knative Serving's webhooks does.
func admitService(ctx context.Context) clientgotesting.ReactionFunc {
	return func(action clientgotesting.Action) (bool, runtime.Object, error) {
		// A create action also implements UpdateAction.
		service := action.(clientgotesting.UpdateAction).GetObject().(*servingv1.Service).DeepCopy()
		service.Generation++
		service.ResourceVersion += "1"
		service.SetDefaults(ctx)
		if errs := service.Validate(ctx).Filter(apis.ErrorLevel); errs != nil {
			return true, nil, errs
		}
		return true, service, nil
	}
}

// checkDeleteCollections exists because TableTest ignores WantDeleteCollections. It compares namespaces, resources and
// selectors.
func checkDeleteCollections(t *testing.T, row *reconcilertesting.TableRow, actions []clientgotesting.Action) {
	describe := func(action clientgotesting.DeleteCollectionAction) []string {
		selectors := action.GetListRestrictions()
		resource := action.GetResource().Resource
		return []string{action.GetNamespace(), resource, selectors.Labels.String(), selectors.Fields.String()}
	}

	var got, want [][]string
	for _, action := range actions {
		if action.GetVerb() == "delete-collection" {
			got = append(got, describe(action.(clientgotesting.DeleteCollectionAction)))
		}
	}
	for _, action := range row.WantDeleteCollections {
		want = append(want, describe(action))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Unexpected delete-collections (-want, +got):\n%s", diff)
	}
}
