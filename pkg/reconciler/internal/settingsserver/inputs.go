/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/system"
	"knative.dev/pkg/tracker"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

var configMapsResource = corev1.SchemeGroupVersion.WithResource("configmaps")

// Query selects objects that settings are built from. An empty field selects everything.
type Query struct {
	Resource      schema.GroupVersionResource
	Namespace     string
	Name          string
	LabelSelector string
}

// version identifies a result of the query. It changes when an object is created, updated or deleted. Versions are
// only ever compared for equality, so it does not matter if resourceVersions go back after etcd is restored.
func (q Query) version(objects []metav1.Object) string {
	ids := make([]string, len(objects))
	for i, object := range objects {
		ids[i] = fmt.Sprintf("%s/%s/%s", object.GetName(), object.GetUID(), object.GetResourceVersion())
	}
	slices.Sort(ids)
	sum := sha256.Sum256(fmt.Append(nil, q, ids))
	return hex.EncodeToString(sum[:8])
}

// input is a set of Kubernetes objects from which settings are built: the Query that selects them, and their version in
// this replica's cache.
type input struct {
	query   Query
	version string
	// readCache returns the cached result of query.
	readCache func() []metav1.Object
}

func newInput(query Query, readCache func() []metav1.Object) input {
	return input{query: query, version: query.version(readCache()), readCache: readCache}
}

// hasChanged reports whether the cache has moved on since newInput.
func (i input) hasChanged() bool {
	return i.query.version(i.readCache()) != i.version
}

// Source is an informer from whose cache a SettingsFunc reads.
type Source struct {
	Informer cache.SharedIndexInformer
	// Query selects, by namespace and name, the objects that affect the settings of a Knative Service.
	Query func(*servingv1.Service) Query
}

func (s Source) input(service *servingv1.Service) input {
	return indexerInput(s.Query(service), s.Informer.GetIndexer())
}

// indexerInput returns the input for a query without a label selector.
func indexerInput(query Query, indexer cache.Indexer) input {
	return newInput(query, func() []metav1.Object {
		var objects []metav1.Object
		add := func(object any) { objects = append(objects, object.(metav1.Object)) }

		// Reading from a cache does not fail.
		if query.Name == "" {
			_ = cache.ListAllByNamespace(indexer, query.Namespace, labels.Everything(), add)
			return objects
		}
		key := cache.NewObjectName(query.Namespace, query.Name).String()
		if object, exists, _ := indexer.GetByKey(key); exists {
			add(object)
		}
		return objects
	})
}

// serviceInput returns the input for the Knative Service that the settings are built from.
func serviceInput(service *servingv1.Service) input {
	query := Query{
		Resource:  servingv1.SchemeGroupVersion.WithResource("services"),
		Namespace: service.Namespace,
		Name:      service.Name,
	}
	return newInput(query, func() []metav1.Object { return []metav1.Object{service} })
}

// sinkInput returns the cached version of a sink object. ok is false if its kind cannot be watched. The settings then
// use the address in the status of the binding or InferenceService, whose version is tracked separately.
func sinkInput(ctx context.Context, sink tracker.Reference) (_ input, ok bool) {
	resource, _ := meta.UnsafeGuessKindToResource(sink.GroupVersionKind())
	informer, _, err := addressable.Get(ctx).Get(ctx, resource)
	if err != nil {
		return input{}, false
	}
	query := Query{Resource: resource, Namespace: sink.Namespace, Name: sink.Name}
	return indexerInput(query, informer.GetIndexer()), true
}

// configWatcher records which versions of Sidenote's ConfigMaps a config store has loaded.
type configWatcher struct {
	configmap.Watcher
	// loaded maps each ConfigMap's name to the version loaded last. An entry holds nil while a load is in progress.
	loaded map[string]*atomic.Pointer[corev1.ConfigMap]
}

// Watch implements configmap.Watcher. All calls must precede the first call of [configWatcher.inputs].
func (w *configWatcher) Watch(name string, observers ...configmap.Observer) {
	loaded := new(atomic.Pointer[corev1.ConfigMap])
	if w.loaded == nil {
		w.loaded = make(map[string]*atomic.Pointer[corev1.ConfigMap])
	}
	w.loaded[name] = loaded
	w.Watcher.Watch(name, func(configMap *corev1.ConfigMap) {
		loaded.Store(nil)
		for _, observer := range observers {
			observer(configMap)
		}
		loaded.Store(configMap)
	})
}

func (w *configWatcher) inputs() []input {
	var inputs []input
	for name, loaded := range w.loaded {
		query := Query{Resource: configMapsResource, Namespace: system.Namespace(), Name: name}
		inputs = append(inputs, newInput(query, func() []metav1.Object {
			if configMap := loaded.Load(); configMap != nil {
				return []metav1.Object{configMap}
			}
			return nil
		}))
	}
	return inputs
}
