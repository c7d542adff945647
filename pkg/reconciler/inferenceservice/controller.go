/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package inferenceservice

import (
	"context"

	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	servingclient "knative.dev/serving/pkg/client/injection/client"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	inferenceserviceinformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/serving/v1beta1/inferenceservice"
	inferenceservicereconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/serving/v1beta1/inferenceservice"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/servicecache"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
)

// NewController makes the controller, and has it woken by what it depends on.
func NewController(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
	inferenceServices, services := inferenceserviceinformer.Get(ctx), servicecache.Follow(ctx)
	r := &Reconciler{Serving: servingclient.Get(ctx), Services: services.Lister(), Bindings: binding.NewResolver(ctx)}
	impl := inferenceservicereconciler.NewImpl(ctx, r, func(impl *controller.Impl) controller.Options {
		resync := func() { impl.GlobalResync(inferenceServices.Informer()) }
		return controller.Options{ConfigStore: knativeconfig.NewStore(ctx, watcher, resync)}
	})
	r.Documents = settingsserver.NewStatusBuilder(ctx, impl.Tracker)

	inferenceServices.Informer().AddEventHandler(controller.HandleAll(impl.Enqueue))
	services.Informer().AddEventHandler(cache.FilteringResourceEventHandler{
		FilterFunc: controller.FilterController(&v1beta1.InferenceService{}),
		Handler:    controller.HandleAll(impl.EnqueueControllerOf),
	})
	settingsserver.New(ctx, watcher, Settings(inferenceServices.Lister(), r.Bindings), inferenceServices.Informer()).Start(ctx)
	return impl
}
