/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned"
	informers "github.com/sidenote-dev/sidenote/pkg/client/informers/externalversions/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
)

const (
	// isvcSyncTimeout limits how long one reconcile waits for the first list of InferenceServices.
	isvcSyncTimeout = 30 * time.Second
	// isvcProbeInterval is how long a failure to list them stands for the further services of a reconcile.
	isvcProbeInterval = time.Second
)

// isvcCache reads Sidenote's InferenceServices for the statuses of amendments. Their CRD is optional, so the informer
// starts on first use. The permission comes with the CRD, in the role that makes them Addressable.
type isvcCache struct {
	client versioned.Interface
	// run starts the informer, and keeps it running for the life of the controller.
	run func(cache.SharedInformer)

	mutex    sync.Mutex
	informer cache.SharedIndexInformer
	// probeErr is why the latest list, at probeTime, has failed.
	probeErr  error
	probeTime time.Time
}

// newISVCCache returns a cache that lives until ctx is done. It calls onChange when an InferenceService changes in a
// way that can matter to a binding.
func newISVCCache(ctx context.Context, client versioned.Interface, onChange func(metav1.Object)) *isvcCache {
	return &isvcCache{client: client, run: func(informer cache.SharedInformer) {
		_ = informer.SetTransform(trimInferenceService) // This fails only after the start.
		informer.AddEventHandler(binding.SelectionChangeHandler(onChange))
		go informer.RunWithContext(ctx)
	}}
}

// get returns an InferenceService without its pod specs, or nil if it or its CRD does not exist.
func (c *isvcCache) get(ctx context.Context, namespace, name string) (*v1beta1.InferenceService, error) {
	informer, err := c.sync(ctx)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		// Without the CRD, there is no role either. Any tenant can name an InferenceService as a service's owner, which
		// must not fail the reconcile.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	object, _, err := informer.GetStore().GetByKey(cache.NewObjectName(namespace, name).String())
	isvc, _ := object.(*v1beta1.InferenceService)
	return isvc, err
}

// sync starts the informer if necessary, and returns it once it has synced.
func (c *isvcCache) sync(ctx context.Context) (cache.SharedInformer, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.informer != nil && c.informer.HasSynced() {
		return c.informer, nil
	}

	ctx, cancel := context.WithTimeout(ctx, isvcSyncTimeout)
	defer cancel()
	if c.informer == nil {
		if time.Since(c.probeTime) > isvcProbeInterval {
			// List them first, because an informer would retry without end.
			client := c.client.ServingV1beta1().InferenceServices(metav1.NamespaceAll)
			_, c.probeErr = client.List(ctx, metav1.ListOptions{Limit: 1})
			c.probeTime = time.Now()
		}
		if c.probeErr != nil {
			return nil, c.probeErr
		}
		c.informer = informers.NewInferenceServiceInformer(c.client, metav1.NamespaceAll, 0, nil)
		c.run(c.informer)
	}
	if !cache.WaitForCacheSync(ctx.Done(), c.informer.HasSynced) {
		return nil, fmt.Errorf("wait for the cache: %w", ctx.Err())
	}
	return c.informer, nil
}

// trimInferenceService is a cache.TransformFunc that drops the large fields, which no amendment depends on.
func trimInferenceService(object any) (any, error) {
	if isvc, ok := object.(*v1beta1.InferenceService); ok {
		isvc.ManagedFields, isvc.Status = nil, v1beta1.InferenceServiceStatus{}
		delete(isvc.Annotations, corev1.LastAppliedConfigAnnotation)
		for _, component := range isvc.Spec.Components() {
			isvc.Spec.Component(component).PodSpec = corev1.PodSpec{}
		}
	}
	return object, nil
}
