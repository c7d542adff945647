/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Names and ports that are reserved for the agent. The user's containers and volumes must not use them.
const (
	// AgentContainerName is the name of the sidecar container.
	AgentContainerName = "sidenote-agent"
	// ReservedNamePrefix is the name prefix of the containers and volumes that Sidenote injects.
	ReservedNamePrefix = "sidenote-"
	// AgentPort is the port on which the agent accepts requests for the model.
	AgentPort int32 = agentconfig.DefaultPort
	// AgentAdminPort is the port of the agent's readiness and metrics endpoints.
	AgentAdminPort int32 = agentconfig.DefaultAdminPort
)

// minRecommendedTimeoutSeconds is the shortest request timeout that leaves the agent time to deliver its events at
// shutdown. The timeout is also the pod's grace period, and Knative's queue-proxy spends 30 s of the grace period
// draining.
const minRecommendedTimeoutSeconds = 45

// ChildValidation applies Knative Serving's validation to the Knative Services that would be created for an
// InferenceService. The field paths of the errors refer to the InferenceService.
type ChildValidation func(context.Context, *InferenceService) *apis.FieldError

type childValidationKey struct{}

// WithChildValidation returns a context in which InferenceService.Validate also calls validate.
func WithChildValidation(ctx context.Context, validate ChildValidation) context.Context {
	return context.WithValue(ctx, childValidationKey{}, validate)
}

// Validate implements apis.Validatable.
func (is *InferenceService) Validate(ctx context.Context) *apis.FieldError {
	return RejectNewViolations(ctx, is, (*InferenceService).validateSpec)
}

// RejectNewViolations implements validation ratcheting. It calls validate on object and, for an update, downgrades
// the errors that the old object also had to warnings. Status updates and objects that are being deleted are not
// validated.
func RejectNewViolations[T metav1.Object](
	ctx context.Context, object T, validate func(T, context.Context) *apis.FieldError,
) *apis.FieldError {
	if apis.IsInStatusUpdate(ctx) || object.GetDeletionTimestamp() != nil {
		return nil
	}

	errs := validate(object, ctx)
	if oldObject, isUpdate := apis.GetBaseline(ctx).(T); isUpdate {
		return downgradeExistingErrors(errs, validate(oldObject, ctx))
	}
	return errs
}

// downgradeExistingErrors turns each error in errs that is also in oldErrs into a warning. It compares one path at a
// time, because apis.FieldError merges errors with the same message into one error with several paths.
func downgradeExistingErrors(errs, oldErrs *apis.FieldError) *apis.FieldError {
	type errorKey struct{ message, details, path string }

	oldKeys := make(map[errorKey]bool)
	for _, fieldErr := range oldErrs.WrappedErrors() {
		for _, path := range fieldErr.Paths {
			oldKeys[errorKey{message: fieldErr.Message, details: fieldErr.Details, path: path}] = true
		}
	}

	var result *apis.FieldError
	for _, fieldErr := range errs.WrappedErrors() {
		for _, path := range fieldErr.Paths {
			pathErr := *fieldErr
			pathErr.Paths = []string{path}
			if oldKeys[errorKey{message: fieldErr.Message, details: fieldErr.Details, path: path}] {
				result = result.Also(pathErr.At(apis.WarningLevel))
			} else {
				result = result.Also(&pathErr)
			}
		}
	}
	return result
}

// validateSpec validates a defaulted copy of the InferenceService.
func (is *InferenceService) validateSpec(ctx context.Context) *apis.FieldError {
	is = is.DeepCopy()
	is.SetDefaults(ctx)
	ctx = apis.WithinParent(ctx, is.ObjectMeta)

	var errs *apis.FieldError
	for _, component := range is.Spec.Components() {
		spec := is.Spec.Component(component)
		errs = errs.Also(spec.validate().ViaField("spec", string(component)))
		if spec.Logger != nil {
			errs = errs.Also(spec.Logger.ValidateAt(ctx, component.Path()+".logger", is.MetadataObject()))
		}
	}

	if validateChildren, ok := ctx.Value(childValidationKey{}).(ChildValidation); ok {
		errs = errs.Also(validateChildren(ctx, is))
	}
	return errs
}

// validate checks for conflicts with the agent. The rest of the pod is left to Knative Serving's validation.
func (s *PredictorSpec) validate() *apis.FieldError {
	var errs *apis.FieldError
	for i, container := range s.Containers {
		errs = errs.Also(validateNameNotReserved(container.Name).ViaFieldIndex("containers", i))
		errs = errs.Also(validatePortsNotReserved(container.Ports).ViaFieldIndex("containers", i))
	}
	for i, container := range s.InitContainers {
		errs = errs.Also(validateNameNotReserved(container.Name).ViaFieldIndex("initContainers", i))
	}
	for i, volume := range s.Volumes {
		errs = errs.Also(validateNameNotReserved(volume.Name).ViaFieldIndex("volumes", i))
	}

	if s.Logger != nil && s.Timeout != nil && *s.Timeout < minRecommendedTimeoutSeconds {
		// The remedy is part of the message instead of Details, because kubectl prints each line as its own warning.
		message := fmt.Sprintf("a timeout of %d s may lose events when a pod shuts down, use at least %d s",
			*s.Timeout, minRecommendedTimeoutSeconds)
		errs = errs.Also(apis.ErrGeneric(message, "timeout").At(apis.WarningLevel))
	}
	return errs
}

func validateNameNotReserved(name string) *apis.FieldError {
	if !strings.HasPrefix(name, ReservedNamePrefix) {
		return nil
	}
	details := fmt.Sprintf("the prefix %q is reserved for Sidenote: use another name", ReservedNamePrefix)
	return apis.ErrInvalidValue(name, "name", details)
}

func validatePortsNotReserved(ports []corev1.ContainerPort) *apis.FieldError {
	var errs *apis.FieldError
	for i, port := range ports {
		if port.ContainerPort == AgentPort || port.ContainerPort == AgentAdminPort {
			portErr := apis.ErrInvalidValue(port.ContainerPort, "containerPort",
				"the port is reserved for Sidenote's sidecar: use another port")
			errs = errs.Also(portErr.ViaFieldIndex("ports", i))
		}
	}
	return errs
}
