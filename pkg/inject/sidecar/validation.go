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
	"knative.dev/serving/pkg/apis/serving"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// maxAnnotationBytes limits the total size of a template's annotations. It is 16 KiB below the Kubernetes limit,
// because Knative Serving and other webhooks add annotations to Revisions and pods.
const maxAnnotationBytes = validation.TotalAnnotationSizeLimitB - 16<<10

// NotLoggedWarning begins the admission warning for a template that should have the agent and does not get it. The
// reason and the remedy follow.
const NotLoggedWarning = "Sidenote will not log the new Revision: "

// CheckInjectable returns an error if the agent cannot be injected into the user's template. The error is meant for
// the user and includes the remedy. The checks include Knative Serving's own validation, so ctx must carry Serving's
// configuration.
func CheckInjectable(ctx context.Context, userTemplate *Template, agent *Agent) error {
	template := Inject(userTemplate, agent)
	if err := checkAnnotationSize(template); err != nil {
		return err
	}
	if agent.FitsQueueProxy() {
		// The pod spec is unchanged, so the remaining checks do not apply.
		return nil
	}

	if err := checkKServeAgentConflict(userTemplate); err != nil {
		return err
	}
	if err := CheckPortConflict(userTemplate.Spec.Containers); err != nil {
		return err
	}
	if err := checkNameConflict(userTemplate); err != nil {
		return err
	}
	if _, err := agent.effectiveConfig(userTemplate.Spec.Containers); err != nil {
		return err
	}
	if err := CheckProbes(template); err != nil {
		return err
	}
	if err := ValidateInjected(ctx, template); err != nil {
		return err
	}
	return agent.Limits.checkCapacity(userTemplate, template, scopeMatches)
}

// CapacityWarning says what CheckInjectable could not judge about the quotas, or returns "". The agent is injected anyway.
func CapacityWarning(userTemplate *Template, agent *Agent) string {
	const prefix = "Sidenote could not judge whether the sidecar fits the namespace's quotas, "
	if len(agent.Limits.Quotas) == 0 || agent.FitsQueueProxy() {
		return ""
	}
	if key, _, found := serving.QueueSidecarResourcePercentageAnnotation.Get(userTemplate.Annotations); found {
		return prefix + "because of the deprecated annotation " + key + ": set queue-proxy's requests and limits instead"
	}
	if err := agent.Limits.checkCapacity(userTemplate, Inject(userTemplate, agent), scopeUnknown); err != nil {
		return prefix + "because the template does not show whether their scopes select its pods. If they do, " + err.Error()
	}
	return ""
}

// ValidateInjected returns an error if Knative Serving, with the configuration in ctx, would reject a template that
// includes the agent.
func ValidateInjected(ctx context.Context, template *Template) error {
	template = template.DeepCopy()
	template.SetDefaults(ctx)
	if errs := template.Validate(ctx).Filter(apis.ErrorLevel); errs != nil {
		return fmt.Errorf("with the sidecar injected, Knative Serving would reject the template "+
			"(a feature flag in its ConfigMap config-features may allow it): %s", singleLine(errs.Error()))
	}
	return nil
}

// CheckPortConflict returns an error if the model listens on one of the agent's ports.
func CheckPortConflict(containers []corev1.Container) error {
	_, port := ServingContainer(containers)
	if isAgentPort(port.ContainerPort) {
		return fixable.Errorf("the model listens on port %d, which is reserved for the sidecar", port.ContainerPort).
			WithRemedy("use a different port")
	}
	return nil
}

func isAgentPort(port int32) bool {
	return port == v1beta1.AgentPort || port == v1beta1.AgentAdminPort
}

func checkAnnotationSize(template *Template) error {
	size := 0
	for key, value := range template.Annotations {
		size += len(key) + len(value)
	}
	if size > maxAnnotationBytes {
		return fixable.Errorf("the template is too large: with the injection record, its annotations total %d KiB, "+
			"and the limit is %d KiB", size/1024, maxAnnotationBytes/1024).WithRemedy("move long values to a ConfigMap")
	}
	return nil
}

func checkKServeAgentConflict(userTemplate *Template) error {
	if key := selection.FindKServeAgent(userTemplate); key != "" {
		return fixable.Errorf("KServe injects its own agent, which uses the same port (annotation %s)", key).
			WithRemedy("remove logger, batcher and multi-model serving (a model without storage) " +
				"from the KServe InferenceService")
	}
	return nil
}

func checkNameConflict(userTemplate *Template) error {
	if HasAgent(userTemplate) || slices.ContainsFunc(userTemplate.Spec.Volumes, isAgentVolume) {
		return fixable.Errorf("a container or volume name is reserved for the sidecar").
			WithRemedy("rename those that start with %s", v1beta1.ReservedNamePrefix)
	}
	return nil
}

// CheckProbes returns an error if injection has removed probes from a template without the user's consent.
func CheckProbes(template *Template) error {
	probes := disabledProbes(template)
	if len(probes) == 0 {
		return nil
	}
	return fixable.Errorf("with the sidecar injected, Knative Serving rejects the %s", strings.Join(probes, " and the ")).
		WithRemedy("set multi-container-probing: enabled in its ConfigMap config-features, which restarts all Knative "+
			`pods, or add the annotation %s: "true" to the template or InferenceService to run without these probes`,
			bindings.WithoutProbesAnnotationKey)
}

// singleLine collapses each run of whitespace into one space. Knative's field errors span several lines.
func singleLine(message string) string {
	return strings.Join(strings.Fields(message), " ")
}
