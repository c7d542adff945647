/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"knative.dev/pkg/configmap"
	"knative.dev/pkg/configmap/parser"
)

// AgentConfigName is the name of the ConfigMap that Agent is parsed from.
const AgentConfigName = "config-agent"

// Agent holds the cluster-wide defaults for the agent sidecar. The image and resources are applied when a user
// creates or changes a Revision template. Editing the ConfigMap does not update existing Knative Services.
type Agent struct {
	// Image is the agent's container image.
	Image string `json:"image"`
	// QueueProxyImage is the image of Sidenote's queue-proxy, which embeds the agent. If Knative Serving is
	// configured to use it, most models need no separate agent container.
	QueueProxyImage string `json:"queueProxyImage,omitempty"`
	// Resources are the requests and limits of the agent container.
	Resources corev1.ResourceRequirements `json:"resources"`
	// MaxPayloadBytes is the default maximum size of a body in an event, or 0 if the ConfigMap sets none.
	MaxPayloadBytes int64 `json:"maxPayloadBytes"`
	// MountsPseudonymKey mounts the key for pseudonyms in every new Revision, even if no rule asks for it yet.
	MountsPseudonymKey bool `json:"mountsPseudonymKey,omitempty"`
	// HasDefaultMemoryLimit is true if neither the ConfigMap nor a logger has set the memory limit in Resources.
	HasDefaultMemoryLimit bool `json:"hasDefaultMemoryLimit,omitempty"`
}

// NewAgentFromConfigMap parses config-agent. Every key has a default except image, which the release manifest sets.
func NewAgentFromConfigMap(configMap *corev1.ConfigMap) (*Agent, error) {
	agent := defaultAgent()
	var cpuRequest, cpuLimit, memoryRequest, memoryLimit *resource.Quantity
	if err := configmap.Parse(configMap.Data,
		parser.As("image", &agent.Image),
		parser.As("queue-proxy-image", &agent.QueueProxyImage),
		configmap.AsQuantity("cpu-request", &cpuRequest),
		configmap.AsQuantity("cpu-limit", &cpuLimit),
		configmap.AsQuantity("memory-request", &memoryRequest),
		configmap.AsQuantity("memory-limit", &memoryLimit),
		parser.As("max-payload-bytes", &agent.MaxPayloadBytes),
		parser.As("mount-pseudonym-key", &agent.MountsPseudonymKey),
	); err != nil {
		return nil, err
	}

	if _, isSet := configMap.Data["max-payload-bytes"]; isSet && agent.MaxPayloadBytes < 1 {
		return nil, fmt.Errorf("invalid max-payload-bytes %d: must be at least 1", agent.MaxPayloadBytes)
	}

	overrideQuantity(agent.Resources.Requests, corev1.ResourceCPU, cpuRequest)
	overrideQuantity(agent.Resources.Limits, corev1.ResourceCPU, cpuLimit)
	overrideQuantity(agent.Resources.Requests, corev1.ResourceMemory, memoryRequest)
	overrideQuantity(agent.Resources.Limits, corev1.ResourceMemory, memoryLimit)
	agent.HasDefaultMemoryLimit = memoryLimit == nil
	if memoryRequest == nil {
		agent.capMemoryRequest()
	}

	// max-payload-bytes applies in every namespace, so it must fit the small limit too.
	return agent, errors.Join(agent.WithSmallMemoryLimit().validateMemoryLimit(), agent.validate())
}

func defaultAgent() *Agent {
	return &Agent{
		Resources: corev1.ResourceRequirements{
			Requests: corev1.ResourceList{
				corev1.ResourceCPU:    resource.MustParse("25m"),
				corev1.ResourceMemory: resource.MustParse("64Mi"),
			},
			// There is no CPU limit, because throttling pauses the agent, and every request that it proxies, for up
			// to 100 ms.
			Limits: corev1.ResourceList{
				corev1.ResourceMemory: resource.MustParse("512Mi"),
			},
		},
		HasDefaultMemoryLimit: true,
	}
}

func (a *Agent) validate() error {
	if a.Image == "" {
		return errors.New("image is required: set it to the sidecar's container image")
	}

	for name, request := range a.Resources.Requests {
		limit, hasLimit := a.Resources.Limits[name]
		if hasLimit && request.Cmp(limit) > 0 {
			return fmt.Errorf("invalid %s-request %s: must not exceed %s-limit %s",
				name, request.String(), name, limit.String())
		}
	}
	return nil
}

// overrideQuantity sets a resource in list, unless quantity is nil.
func overrideQuantity(list corev1.ResourceList, name corev1.ResourceName, quantity *resource.Quantity) {
	if quantity != nil {
		list[name] = *quantity
	}
}
