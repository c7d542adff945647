/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeconfig

import (
	"context"
	"maps"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	servingconfig "knative.dev/serving/pkg/apis/config"
	"knative.dev/serving/pkg/deployment"
)

// resourcesStore holds the parsed form of Serving's config-deployment, which has the resources of queue-proxy.
type resourcesStore struct {
	config atomic.Pointer[deployment.Config]
}

// update keeps the last valid configuration, as Serving does.
func (s *resourcesStore) update(configMap *corev1.ConfigMap) {
	data := map[string]string{deployment.QueueSidecarImageKey: "unused"} // Only Serving needs one.
	maps.Copy(data, configMap.Data)
	if config, err := deployment.NewConfigFromMap(data); err == nil {
		s.config.Store(config)
	}
}

// ToContext implements reconciler.ConfigStore.
func (s *resourcesStore) ToContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, resourcesKey{}, s.config.Load())
}

type resourcesKey struct{}

// QueueProxyResources returns the resources that Serving gives queue-proxy, unless a template's annotations set others.
// It follows createQueueResources in Serving's pkg/reconciler/revision/resources.
func QueueProxyResources(ctx context.Context) corev1.ResourceRequirements {
	requests, limits := corev1.ResourceList{corev1.ResourceCPU: deployment.QueueSidecarCPURequestDefault}, corev1.ResourceList{}
	if servingconfig.FromContextOrDefaults(ctx).Features.QueueProxyResourceDefaults == servingconfig.Enabled {
		requests[corev1.ResourceMemory] = deployment.QueueSidecarMemoryRequestDefault
		limits[corev1.ResourceCPU] = deployment.QueueSidecarCPULimitDefault
		limits[corev1.ResourceMemory] = deployment.QueueSidecarMemoryLimitDefault
	}
	set := func(list corev1.ResourceList, name corev1.ResourceName, quantity *resource.Quantity) {
		if quantity != nil {
			list[name] = *quantity
		}
	}
	if config, _ := ctx.Value(resourcesKey{}).(*deployment.Config); config != nil {
		set(requests, corev1.ResourceCPU, config.QueueSidecarCPURequest)
		set(requests, corev1.ResourceMemory, config.QueueSidecarMemoryRequest)
		set(requests, corev1.ResourceEphemeralStorage, config.QueueSidecarEphemeralStorageRequest)
		set(limits, corev1.ResourceCPU, config.QueueSidecarCPULimit)
		set(limits, corev1.ResourceMemory, config.QueueSidecarMemoryLimit)
		set(limits, corev1.ResourceEphemeralStorage, config.QueueSidecarEphemeralStorageLimit)
	}
	return corev1.ResourceRequirements{Requests: requests, Limits: limits}
}
