/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sinkresolver

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/apis/duck"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"
	"knative.dev/pkg/resolver"
	"knative.dev/pkg/tracker"
)

// NewUncached returns a Resolver that reads each sink from the API server, until ctx is done. It is for one admission
// request, which cannot wait for an informer to list a new kind of sink.
func NewUncached(ctx context.Context, client dynamic.Interface) Resolver {
	ctx = context.WithValue(ctx, addressable.Key{}, uncachedFactory{client})
	unusedTracker := tracker.New(func(types.NamespacedName) {}, time.Minute)

	getExternalName := func(ctx context.Context, namespace, name string) (string, error) {
		service := new(corev1.Service)
		err := get(ctx, client.Resource(corev1.SchemeGroupVersion.WithResource("services")).Namespace(namespace), name, service)
		if apierrors.IsNotFound(err) {
			return "", nil
		}
		return externalName(service), err
	}
	hasSizeLimit := newSizeLimitFunc(ctx, func(context.Context) dynamic.Interface { return client })
	return Resolver{resolver.NewURIResolverFromTracker(ctx, unusedTracker), getExternalName, hasSizeLimit}
}

// uncachedFactory is a duck.InformerFactory whose informers never run, and whose listers ask the API server. Knative's
// resolver has no other way to get an object.
type uncachedFactory struct {
	client dynamic.Interface
}

func (f uncachedFactory) Get(
	ctx context.Context, resource schema.GroupVersionResource,
) (cache.SharedIndexInformer, cache.GenericLister, error) {
	informer := cache.NewSharedIndexInformer(new(cache.ListWatch), new(duckv1.AddressableType), 0, nil)
	empty := cache.NewGenericLister(informer.GetIndexer(), resource.GroupResource())
	return informer, uncachedLister{GenericLister: empty, ctx: ctx, client: f.client.Resource(resource)}, nil
}

// uncachedLister gets the objects of a namespace from the API server. Its lists are empty.
type uncachedLister struct {
	cache.GenericLister
	ctx       context.Context
	client    dynamic.NamespaceableResourceInterface
	namespace string
}

func (l uncachedLister) ByNamespace(namespace string) cache.GenericNamespaceLister {
	l.namespace = namespace
	return l
}

func (l uncachedLister) Get(name string) (runtime.Object, error) {
	sink := new(duckv1.AddressableType)
	return sink, get(l.ctx, l.client.Namespace(l.namespace), name, sink)
}

func get(ctx context.Context, client dynamic.ResourceInterface, name string, into any) error {
	object, err := client.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	return duck.FromUnstructured(object, into)
}
