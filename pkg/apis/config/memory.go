/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// minMemoryLimit leaves an agent something to hold events in.
const minMemoryLimit = 32 << 20

// PayloadBytesLimit is the largest body that an agent with these settings can keep: half of what it holds for
// events, because a body that grows is there twice for a moment, and a spool has a part of its own.
func (a *Agent) PayloadBytesLimit() int64 {
	return agentconfig.EventMemoryLimit(agentconfig.RuntimeMemoryLimit(a.Resources.Limits.Memory().Value())) / 2
}

// checkMemory lowers a request that wasn't set to the limit, and refuses a limit that is too low.
func (a *Agent) checkMemory(requestSet bool) error {
	limit := a.Resources.Limits[corev1.ResourceMemory]
	if request := a.Resources.Requests[corev1.ResourceMemory]; !requestSet && request.Cmp(limit) > 0 {
		a.Resources.Requests[corev1.ResourceMemory] = limit
	}
	if limit.Value() < minMemoryLimit {
		return fmt.Errorf("memory-limit is %s: write at least %s", quantity(limit.Value()), quantity(minMemoryLimit))
	}
	if most := a.PayloadBytesLimit(); a.MaxPayloadBytes > most {
		return fmt.Errorf("max-payload-bytes is %d, but memory-limit %s allows %d: write at most that, or raise memory-limit",
			a.MaxPayloadBytes, quantity(limit.Value()), most)
	}
	return nil
}

// quantity writes bytes as Kubernetes does, rounded up to whole mebibytes.
func quantity(bytes int64) string {
	const mebibyte = 1 << 20
	return resource.NewQuantity((bytes+mebibyte-1)/mebibyte*mebibyte, resource.BinarySI).String()
}
