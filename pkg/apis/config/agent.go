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

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// AgentConfigName is the ConfigMap that Agent is read from.
const AgentConfigName = "config-agent"

// Agent is what an agent's container gets when a template is made or changed
// by its owner. A change of it alone changes no running template.
type Agent struct {
	// Image is the agent's container image.
	Image string `json:"image"`
	// QueueProxyImage is that of our queue-proxy. Where Knative Serving runs it, most agents need no container.
	QueueProxyImage string `json:"queueProxyImage,omitempty"`
	// Resources are the requests and limits of the agent's container.
	Resources corev1.ResourceRequirements `json:"resources"`
	// MaxPayloadBytes is the largest body that an event carries.
	MaxPayloadBytes int64 `json:"maxPayloadBytes"`
}

// NewAgentFromConfigMap reads Agent, with a default for each absent key but
// the image, which is made with the release.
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
	); err != nil {
		return nil, err
	}
	override(agent.Resources.Requests, corev1.ResourceCPU, cpuRequest)
	override(agent.Resources.Limits, corev1.ResourceCPU, cpuLimit)
	override(agent.Resources.Requests, corev1.ResourceMemory, memoryRequest)
	override(agent.Resources.Limits, corev1.ResourceMemory, memoryLimit)
	return agent, errors.Join(agent.checkMemory(memoryRequest != nil), agent.validate())
}

func defaultAgent() *Agent {
	return &Agent{
		Resources: corev1.ResourceRequirements{
			Requests: corev1.ResourceList{
				corev1.ResourceCPU:    resource.MustParse("25m"),
				corev1.ResourceMemory: resource.MustParse("64Mi"),
			},
			// No CPU: a quota that is used up stops the agent for up to 100 ms, and
			// with it every request that it proxies.
			Limits: corev1.ResourceList{
				corev1.ResourceMemory: resource.MustParse("128Mi"),
			},
		},
		MaxPayloadBytes: agentconfig.DefaultMaxPayloadBytes,
	}
}

func (a *Agent) validate() error {
	if a.Image == "" {
		return errors.New("image is missing: write the agent's container image")
	}
	if a.MaxPayloadBytes < 1 {
		return fmt.Errorf("max-payload-bytes is %d: write at least 1", a.MaxPayloadBytes)
	}
	for name, request := range a.Resources.Requests {
		if limit, limited := a.Resources.Limits[name]; limited && request.Cmp(limit) > 0 {
			return fmt.Errorf("%s-request %s is more than %s-limit %s", name, request.String(), name, limit.String())
		}
	}
	return nil
}

func override(list corev1.ResourceList, name corev1.ResourceName, quantity *resource.Quantity) {
	if quantity != nil {
		list[name] = *quantity
	}
}
