/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package metadatastore stores the last metadata that a Revision had as the latest one of its Knative Service.
//
// A Revision's first metadata is in the arguments of its sidecar. Only a Revision whose metadata has changed since gets
// an object here: a ControllerRevision that the Revision owns, so that both are deleted together. Unlike a ConfigMap, a
// ControllerRevision is read-only for the roles edit and admin, so tenants cannot forge attributes with it. The
// ValidatingAdmissionPolicy sidenote-controller-metadata admits only objects of the shape that Put writes.
package metadatastore

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	appsv1informers "k8s.io/client-go/informers/apps/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/logging"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
	servingclient "knative.dev/serving/pkg/client/injection/client"
)

const (
	// ServiceLabelKey is the label that names the Knative Service of a stored object.
	ServiceLabelKey = "bindings.sidenote.dev/service"
	// metadataAnnotationKey holds the metadata as a JSON object, because the data of a ControllerRevision is immutable.
	metadataAnnotationKey = "bindings.sidenote.dev/metadata"
	// namePrefix precedes the name of the Revision in the name of a stored object.
	namePrefix = "sidenote-"
)

// Indexers are the indexes that Store.Indexer needs.
var Indexers = cache.Indexers{ServiceLabelKey: func(object any) ([]string, error) {
	stored := object.(metav1.Object)
	return []string{stored.GetNamespace() + "/" + stored.GetLabels()[ServiceLabelKey]}, nil
}}

// Store reads from an informer cache, and writes to the API server. It is safe for concurrent use.
type Store struct {
	KubeClient    kubernetes.Interface
	ServingClient servingclientset.Interface
	Indexer       cache.Indexer
}

// Watch returns a Store whose cache follows the API server until ctx is done. It blocks until the cache has synced.
func Watch(ctx context.Context) *Store {
	client := kubeclient.Get(ctx)
	informer := appsv1informers.NewFilteredControllerRevisionInformer(client, metav1.NamespaceAll, 0, Indexers,
		func(options *metav1.ListOptions) { options.LabelSelector = ServiceLabelKey })
	if err := controller.StartInformers(ctx.Done(), informer); err != nil {
		logging.FromContext(ctx).Fatalw("Failed to watch the metadata of Revisions", "error", err)
	}
	return &Store{KubeClient: client, ServingClient: servingclient.Get(ctx), Indexer: informer.GetIndexer()}
}

// Objects returns the stored objects of a Knative Service, in no particular order.
func (s *Store) Objects(service *servingv1.Service) []metav1.Object {
	items, _ := s.Indexer.ByIndex(ServiceLabelKey, service.Namespace+"/"+service.Name) // The index exists.
	objects := make([]metav1.Object, len(items))
	for i, item := range items {
		objects[i] = item.(metav1.Object)
	}
	return objects
}

// Decode returns the name of the Revision that a stored object belongs to, and its metadata.
func Decode(object metav1.Object) (revision string, metadata map[string]string) {
	// If the annotation is corrupt, the Revision gets no attributes, which is safer than its first ones.
	_ = json.Unmarshal([]byte(object.GetAnnotations()[metadataAnnotationKey]), &metadata)
	return strings.TrimPrefix(object.GetName(), namePrefix), metadata
}

// Get returns the stored metadata of a Revision, or initial if none is stored.
func (s *Store) Get(namespace, revision string, initial map[string]string) map[string]string {
	object, exists, _ := s.Indexer.GetByKey(namespace + "/" + namePrefix + revision) // A cache does not fail.
	if !exists {
		return initial
	}
	_, metadata := Decode(object.(metav1.Object))
	return metadata
}

// Put stores the metadata of a Revision of service. It fails with a conflict if the cache is stale.
func (s *Store) Put(ctx context.Context, service *servingv1.Service, name string, metadata map[string]string) error {
	revision, err := s.ServingClient.ServingV1().Revisions(service.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("get Revision %s: %w", name, err)
	}
	owner := metav1.NewControllerRef(revision, revision.GetGroupVersionKind())
	owner.BlockOwnerDeletion = nil // OpenShift would require the right to update the Revision's finalizers.

	metadataJSON, _ := json.Marshal(metadata) // A map of strings always marshals.
	object := &appsv1.ControllerRevision{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       service.Namespace,
			Name:            namePrefix + name,
			Labels:          map[string]string{ServiceLabelKey: service.Name},
			Annotations:     map[string]string{metadataAnnotationKey: string(metadataJSON)},
			OwnerReferences: []metav1.OwnerReference{*owner},
		},
		Data: runtime.RawExtension{Raw: []byte("{}")},
	}

	client := s.KubeClient.AppsV1().ControllerRevisions(service.Namespace)
	if existing, exists, _ := s.Indexer.Get(object); exists {
		object.ResourceVersion = existing.(metav1.Object).GetResourceVersion()
		_, err = client.Update(ctx, object, metav1.UpdateOptions{})
	} else {
		_, err = client.Create(ctx, object, metav1.CreateOptions{})
	}
	if err != nil {
		return fmt.Errorf("store the metadata of Revision %s: %w", name, err)
	}
	return nil
}
