/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	mebibyte = 1 << 20

	// minMemoryLimit is the lowest container limit that leaves the agent memory to buffer events in.
	minMemoryLimit = 32 * mebibyte
	// smallMemoryLimit is the lowest container limit that allows every maxPayloadBytes that is valid in a logger.
	smallMemoryLimit = 128 * mebibyte
)

// WithSmallMemoryLimit returns the configuration for a namespace that restricts memory limits. It does not modify the
// receiver. The default memory limit becomes 128Mi, or the memory request if that is higher. An explicit limit is kept.
func (a *Agent) WithSmallMemoryLimit() *Agent {
	if !a.HasDefaultMemoryLimit {
		return a
	}
	agent := *a
	agent.Resources = *a.Resources.DeepCopy()
	limit := max(smallMemoryLimit, a.Resources.Requests.Memory().Value())
	agent.Resources.Limits[corev1.ResourceMemory] = *resource.NewQuantity(limit, resource.BinarySI)
	return &agent
}

// PayloadBytesLimit returns the size of the largest body that fits the agent's memory limit. It is half of the memory
// for events, because a growing buffer briefly exists twice and the spool uses part of that memory too.
func (a *Agent) PayloadBytesLimit() int64 {
	runtimeLimit := agentconfig.RuntimeMemoryLimit(a.Resources.Limits.Memory().Value())
	return agentconfig.EventMemoryLimit(runtimeLimit) / 2
}

// capMemoryRequest lowers the memory request so that it does not exceed the memory limit.
func (a *Agent) capMemoryRequest() {
	request := a.Resources.Requests[corev1.ResourceMemory]
	limit := a.Resources.Limits[corev1.ResourceMemory]
	if request.Cmp(limit) > 0 {
		a.Resources.Requests[corev1.ResourceMemory] = limit
	}
}

// validateMemoryLimit returns an error if the memory limit is below the minimum or too low for MaxPayloadBytes.
func (a *Agent) validateMemoryLimit() error {
	limit := a.Resources.Limits.Memory().Value()
	if limit < minMemoryLimit {
		return fmt.Errorf("invalid memory-limit %s: must be at least %s",
			formatBytes(limit), formatBytes(minMemoryLimit))
	}
	if payloadLimit := a.PayloadBytesLimit(); a.MaxPayloadBytes > payloadLimit {
		return fmt.Errorf("max-payload-bytes %d is too large for memory-limit %s: lower it to %d or raise memory-limit",
			a.MaxPayloadBytes, formatBytes(limit), payloadLimit)
	}
	return nil
}

// formatBytes formats a size as a Kubernetes quantity, rounded up to whole mebibytes.
func formatBytes(size int64) string {
	mebibytes := (size + mebibyte - 1) / mebibyte
	return resource.NewQuantity(mebibytes*mebibyte, resource.BinarySI).String()
}
