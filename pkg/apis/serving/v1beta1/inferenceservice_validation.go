/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"context"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// leastTimeoutToDrain is the timeout in seconds below which a pod's end
// leaves an agent too little time: Knative's queue-proxy drains for 30 s of
// it.
const leastTimeoutToDrain = 45

// ChildValidation says what Knative Serving would refuse of the Knative
// Services that an InferenceService makes, with the InferenceService's paths.
type ChildValidation func(context.Context, *InferenceService) *apis.FieldError

type childValidationKey struct{}

// WithChildValidation returns a context in which Validate also asks Knative
// Serving.
func WithChildValidation(ctx context.Context, validate ChildValidation) context.Context {
	return context.WithValue(ctx, childValidationKey{}, validate)
}

// Validate implements apis.Validatable.
func (is *InferenceService) Validate(ctx context.Context) *apis.FieldError {
	return RejectNewViolations(ctx, is, (*InferenceService).violations)
}

// RejectNewViolations refuses only the violations that a request adds: those that the object had before are warnings. An object
// that is being deleted or whose status alone is written passes.
func RejectNewViolations[T metav1.Object](ctx context.Context, object T, violations func(T, context.Context) *apis.FieldError) *apis.FieldError {
	if apis.IsInStatusUpdate(ctx) || object.GetDeletionTimestamp() != nil {
		return nil
	}
	errs := violations(object, ctx)
	if old, isUpdate := apis.GetBaseline(ctx).(T); isUpdate {
		return warnOfOld(errs, violations(old, ctx))
	}
	return errs
}

// warnOfOld turns every error that was there before into a warning: path by
// path, for apis.FieldError merges like violations into one of several paths.
func warnOfOld(errs, old *apis.FieldError) (result *apis.FieldError) {
	type place struct{ message, details, path string }
	known := make(map[place]bool)
	for _, violation := range old.WrappedErrors() {
		for _, path := range violation.Paths {
			known[place{violation.Message, violation.Details, path}] = true
		}
	}
	for _, violation := range errs.WrappedErrors() {
		for _, path := range violation.Paths {
			one := *violation
			one.Paths = []string{path}
			if known[place{one.Message, one.Details, path}] {
				result = result.Also(one.At(apis.WarningLevel))
			} else {
				result = result.Also(&one)
			}
		}
	}
	return result
}

func (is *InferenceService) violations(ctx context.Context) (errs *apis.FieldError) {
	is = is.DeepCopy()
	is.SetDefaults(ctx)
	ctx = apis.WithinParent(ctx, is.ObjectMeta)
	for _, component := range is.Spec.Components() {
		spec := is.Spec.Component(component)
		errs = errs.Also(spec.validate().ViaField("spec", string(component)))
		if logger := spec.Logger; logger != nil {
			errs = errs.Also(logger.ValidateAt(ctx, component.Path()+".logger", is.MetadataObject()))
		}
	}
	if validate, found := ctx.Value(childValidationKey{}).(ChildValidation); found {
		errs = errs.Also(validate(ctx, is))
	}
	return errs
}

// validate refuses what takes the agent's place in the pod. Knative Serving judges the rest.
func (s *PredictorSpec) validate() (errs *apis.FieldError) {
	refuse := func(name, list string, i int) {
		if strings.HasPrefix(name, ReservedNamePrefix) {
			errs = errs.Also(apis.ErrInvalidValue(name, "name", fmt.Sprintf("names that begin with %q are Sidenote's own: write another one", ReservedNamePrefix)).ViaFieldIndex(list, i))
		}
	}
	for i, container := range s.Containers {
		refuse(container.Name, "containers", i)
		for j, port := range container.Ports {
			if port.ContainerPort == AgentPort || port.ContainerPort == AgentAdminPort {
				errs = errs.Also(apis.ErrInvalidValue(port.ContainerPort, "containerPort", "the port is taken by Sidenote's agent: let the container listen on another one").
					ViaFieldIndex("ports", j).ViaFieldIndex("containers", i))
			}
		}
	}
	for i, container := range s.InitContainers {
		refuse(container.Name, "initContainers", i)
	}
	for i, volume := range s.Volumes {
		refuse(volume.Name, "volumes", i)
	}
	if s.Logger != nil && s.Timeout != nil && *s.Timeout < leastTimeoutToDrain {
		errs = errs.Also((&apis.FieldError{
			// On one line, as kubectl shows each line of a warning as one more.
			Message: fmt.Sprintf("with %d s the agent may lose events when a pod ends, write at least %d", *s.Timeout, leastTimeoutToDrain),
			Paths:   []string{"timeout"},
		}).At(apis.WarningLevel))
	}
	return errs
}

// The agent's place in a pod. Nothing of the user's may take it.
const (
	// AgentContainerName is the container that stands in front of the model.
	AgentContainerName = "sidenote-agent"
	// ReservedNamePrefix begins the names of our containers and volumes.
	ReservedNamePrefix = "sidenote-"
	// AgentPort is where the agent serves the model.
	AgentPort int32 = agentconfig.DefaultPort
	// AgentAdminPort is where the agent serves readiness and metrics.
	AgentAdminPort int32 = agentconfig.DefaultAdminPort
)
