/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	limitrangeinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/limitrange"
	namespaceinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace"
	resourcequotainformer "knative.dev/pkg/client/injection/kube/informers/core/v1/resourcequota"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/kmeta"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclient "knative.dev/serving/pkg/client/injection/client"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	clusterinformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/clusterloggerbinding"
	loggerbindinginformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/loggerbinding"
	clusterreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/bindings/v1alpha1/clusterloggerbinding"
	loggerbindingreconciler "github.com/sidenote-dev/sidenote/pkg/client/injection/reconciler/bindings/v1alpha1/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/servicecache"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
)

// coalesce is how long a binding waits at least for more changes of Knative Services: each reconciliation looks at all
// that it selects.
const coalesce = time.Second

// pause returns how long a binding waits. To look at a Knative Service without the agent takes a millisecond of
// processor time, and there may be ten thousand: so a binding takes a twentieth of a processor, whatever changes.
func pause(least time.Duration, status *v1alpha1.LoggerBindingStatus) time.Duration {
	return max(least, time.Duration(status.Waiting+status.NotBound)*20*time.Millisecond)
}

func newReconciler(ctx context.Context) *Reconciler {
	return &Reconciler{Serving: servingclient.Get(ctx), Services: servicecache.Follow(ctx).Lister(), Bindings: binding.NewResolver(ctx)}
}

// follow calls a function with each namespace in which something changes that the status of bindings follows from, or
// with "" for all. If that is a Knative Service, only bindings that select it are concerned: otherwise it is nil.
func follow(ctx context.Context, call func(namespace string, service *servingv1.Service)) {
	decides := binding.SelectionChangeHandler(func(b metav1.Object) { call(b.GetNamespace(), nil) })
	loggerbindinginformer.Get(ctx).Informer().AddEventHandler(decides)
	clusterinformer.Get(ctx).Informer().AddEventHandler(decides)
	namespaceinformer.Get(ctx).Informer().AddEventHandler(binding.SelectionChangeHandler(func(namespace metav1.Object) { call(namespace.GetName(), nil) }))
	within := func(object any) {
		if accessor, err := kmeta.DeletionHandlingAccessor(object); err == nil {
			service, _ := accessor.(*servingv1.Service)
			call(accessor.GetNamespace(), service)
		}
	}
	servicecache.Follow(ctx).Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: within, DeleteFunc: within, UpdateFunc: func(before, after any) {
		within(before) // Its labels may have been others.
		within(after)
	}})
	limitrangeinformer.Get(ctx).Informer().AddEventHandler(controller.HandleAll(within))
	resourcequotainformer.Get(ctx).Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: within, DeleteFunc: within, UpdateFunc: func(before, after any) {
		// What a quota has left changes with each pod.
		if !equality.Semantic.DeepEqual(before.(*corev1.ResourceQuota).Spec, after.(*corev1.ResourceQuota).Spec) {
			within(after)
		}
	}})
}

// NewController makes the controller of LoggerBindings, and has it woken by what it depends on.
func NewController(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
	bindings, r := loggerbindinginformer.Get(ctx), newReconciler(ctx)
	impl := loggerbindingreconciler.NewImpl(ctx, &LoggerBindings{r}, func(impl *controller.Impl) controller.Options {
		resync := func() { impl.GlobalResync(bindings.Informer()) }
		return controller.Options{ConfigStore: knativeconfig.NewStore(ctx, watcher, resync)}
	})
	r.Documents = settingsserver.NewStatusBuilder(ctx, impl.Tracker)
	bindings.Informer().AddEventHandler(controller.HandleAll(impl.Enqueue))
	follow(ctx, func(namespace string, service *servingv1.Service) {
		all, _ := bindings.Lister().LoggerBindings(namespace).List(labels.Everything())
		for _, b := range all {
			if service == nil || binding.BindingSelects(b, service) {
				impl.EnqueueKeyAfter(types.NamespacedName{Namespace: b.Namespace, Name: b.Name}, pause(coalesce, &b.Status))
			}
		}
	})
	settingsserver.New(ctx, watcher, Settings(r.Bindings)).Start(ctx)
	return impl
}

// coalesceCluster is longer, because a ClusterLoggerBinding may select thousands of Knative Services.
const coalesceCluster = 10 * time.Second

// NewClusterController makes the controller of ClusterLoggerBindings.
func NewClusterController(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
	bindings, r := clusterinformer.Get(ctx), newReconciler(ctx)
	impl := clusterreconciler.NewImpl(ctx, &ClusterLoggerBindings{r}, func(impl *controller.Impl) controller.Options {
		resync := func() { impl.GlobalResync(bindings.Informer()) }
		return controller.Options{ConfigStore: knativeconfig.NewStore(ctx, watcher, resync)}
	})
	r.Documents = settingsserver.NewStatusBuilder(ctx, impl.Tracker)
	bindings.Informer().AddEventHandler(controller.HandleAll(impl.Enqueue))
	follow(ctx, func(string, *servingv1.Service) {
		all, _ := bindings.Lister().List(labels.Everything())
		for _, b := range all {
			impl.EnqueueKeyAfter(types.NamespacedName{Name: b.Name}, pause(coalesceCluster, &b.Status))
		}
	})
	return impl
}
