/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validation"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// kserveAgentAnnotations say that KServe adds its own agent to the pods, which takes the agent's port.
var kserveAgentAnnotations = []string{
	"internal.serving.kserve.io/logger",
	"internal.serving.kserve.io/batcher",
	"internal.serving.kserve.io/agent",
}

// maxAnnotations is what a template may have, so that Serving and policies can add some to its Revisions and pods.
const maxAnnotations = validation.TotalAnnotationSizeLimitB - 16<<10

// CheckInjectable says why an owner's template can't have an agent, and what to do. The context carries the configuration
// of Knative Serving, which is asked, too.
func CheckInjectable(ctx context.Context, owner *Template, agent *Agent) error {
	template := Inject(owner, agent)
	size := 0
	for key, value := range template.Annotations {
		size += len(key) + len(value)
	}
	if size > maxAnnotations {
		return fmt.Errorf("the template is too long: its annotations have %d KiB with the agent's record, and at most %d are allowed: move long values to a ConfigMap", size>>10, maxAnnotations>>10)
	}
	if agent.FitsQueueProxy() {
		// The pod stays as it is.
		return nil
	}
	for _, key := range kserveAgentAnnotations {
		if _, found := owner.Annotations[key]; found {
			return fmt.Errorf("KServe adds its own agent to the pods, which takes the same port (annotation %s): remove logger, batcher and the model without storage from its InferenceService", key)
		}
	}
	if err := CheckPortConflict(owner.Spec.Containers); err != nil {
		return err
	}
	if HasAgent(owner) || slices.ContainsFunc(owner.Spec.Volumes, isOwnVolume) {
		return fmt.Errorf("a container or a volume has a name of the agent's: rename what begins with %s", v1beta1.ReservedNamePrefix)
	}
	if _, err := agent.sized(); err != nil {
		return err
	}
	if probes := DisabledProbes(template); len(probes) > 0 {
		return fmt.Errorf(`beside the agent, Knative Serving refuses %s: write multi-container-probing: enabled in its ConfigMap config-features, or do without by the template's annotation %s: "true"`,
			strings.Join(probes, " and "), bindings.WithoutProbesAnnotationKey)
	}
	if err := ValidateInjected(ctx, template); err != nil {
		return err
	}
	return agent.Limits.refusal(owner, template)
}

// ValidateInjected says why Knative Serving, as the context has it configured, would refuse a template with its agent.
func ValidateInjected(ctx context.Context, template *Template) error {
	template = template.DeepCopy()
	template.SetDefaults(ctx)
	if refusal := template.Validate(ctx).Filter(apis.ErrorLevel); refusal != nil {
		return fmt.Errorf("with the agent, Knative Serving would refuse the template, unless its ConfigMap config-features permits it: %s", strings.Join(strings.Fields(refusal.Error()), " "))
	}
	return nil
}

// CheckPortConflict says why a model and an agent can't listen in one pod.
func CheckPortConflict(containers []corev1.Container) error {
	if _, port := ServingContainer(containers); port.ContainerPort == v1beta1.AgentPort || port.ContainerPort == v1beta1.AgentAdminPort {
		return fmt.Errorf("the model listens on %d, which is a port of the agent: let it listen on another one", port.ContainerPort)
	}
	return nil
}
