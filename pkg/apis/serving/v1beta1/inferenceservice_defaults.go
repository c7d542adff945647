/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"cmp"
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// DefaultContainerName is the name of the first container that has no name.
	DefaultContainerName = "kfserving-container"
	// DefaultPort is the port of a component's only container if it declares none.
	DefaultPort int32 = 8080
)

// SetDefaults implements apis.Defaultable. It is idempotent, and does not set fields that Knative Serving defaults.
func (is *InferenceService) SetDefaults(ctx context.Context) {
	if is.DeletionTimestamp != nil {
		return
	}
	for _, component := range is.Spec.Components() {
		is.Spec.Component(component).SetDefaults(apis.WithinParent(ctx, is.ObjectMeta))
	}
}

// SetDefaults names unnamed containers, sets DefaultPort on a single container without ports, and defaults the logger.
func (s *PredictorSpec) SetDefaults(ctx context.Context) {
	setDefaultContainerNames(s.Containers)
	if len(s.Containers) == 1 && len(s.Containers[0].Ports) == 0 {
		s.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: DefaultPort}}
	}
	if s.Logger != nil {
		s.Logger.SetDefaults(ctx)
	}
}

// SetDefaults defaults the mode to "all", and the namespace of each sink reference to the parent's namespace.
func (s *LoggerSpec) SetDefaults(ctx context.Context) {
	s.Sink.SetDefaults(ctx)
	if s.Delivery != nil {
		s.Delivery.DeadLetterSink.SetDefaults(ctx)
	}
	s.Mode = cmp.Or(s.Mode, agentconfig.ModeAll)
}

// setDefaultContainerNames gives each unnamed container the first unused name of DefaultContainerName,
// DefaultContainerName-2, DefaultContainerName-3 and so on.
func setDefaultContainerNames(containers []corev1.Container) {
	usedNames := make(map[string]bool, len(containers))
	for _, container := range containers {
		usedNames[container.Name] = true
	}

	for i := range containers {
		if containers[i].Name != "" {
			continue
		}
		name := DefaultContainerName
		for suffix := 2; usedNames[name]; suffix++ {
			name = fmt.Sprintf("%s-%d", DefaultContainerName, suffix)
		}
		containers[i].Name = name
		usedNames[name] = true
	}
}
