/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Review returns warnings about the effect of a LoggerBinding or ClusterLoggerBinding on the other bindings.
type Review func(ctx context.Context, binding metav1.Object) *apis.FieldError

type reviewKey struct{}

// WithReview returns a context in which validation also returns the warnings of a Review.
func WithReview(ctx context.Context, review Review) context.Context {
	return context.WithValue(ctx, reviewKey{}, review)
}

// review runs the context's Review, if there is one and the request changes the spec.
func review(ctx context.Context, binding metav1.Object) *apis.FieldError {
	run, hasReview := ctx.Value(reviewKey{}).(Review)
	stored, isUpdate := apis.GetBaseline(ctx).(metav1.Object)
	if !hasReview || (isUpdate && stored.GetGeneration() == binding.GetGeneration()) {
		return nil
	}
	return run(ctx, binding)
}

// Validate implements apis.Validatable. It checks only what the CRD schema does not.
func (b *LoggerBinding) Validate(ctx context.Context) *apis.FieldError {
	var stored *CommonSpec
	if baseline, isUpdate := apis.GetBaseline(ctx).(*LoggerBinding); isUpdate {
		stored = &baseline.Spec.CommonSpec
	}
	return v1beta1.RejectNewViolations(ctx, b, (*LoggerBinding).validateSpec).
		Also(b.Spec.checkImplicitEffect(ctx, stored, false), review(ctx, b))
}

func (b *LoggerBinding) validateSpec(ctx context.Context) *apis.FieldError {
	subject := b.Spec.Subject

	errs := b.Spec.validateLogger(apis.WithinParent(ctx, b.ObjectMeta)).Also(b.Spec.ValidateEffect(false))
	errs = errs.Also(validateSelector(subject.Selector, "spec.subject.selector"))
	if subject.Namespace != "" && subject.Namespace != b.Namespace {
		errs = errs.Also(apis.ErrInvalidValue(subject.Namespace, "spec.subject.namespace",
			"must be the namespace of the LoggerBinding: remove the field, or use a ClusterLoggerBinding"))
	}
	return errs
}

// Validate implements apis.Validatable. It checks only what the CRD schema does not.
func (b *ClusterLoggerBinding) Validate(ctx context.Context) *apis.FieldError {
	var stored *CommonSpec
	if baseline, isUpdate := apis.GetBaseline(ctx).(*ClusterLoggerBinding); isUpdate {
		stored = &baseline.Spec.CommonSpec
	}
	return v1beta1.RejectNewViolations(ctx, b, (*ClusterLoggerBinding).validateSpec).
		Also(b.Spec.checkImplicitEffect(ctx, stored, true), review(ctx, b))
}

func (b *ClusterLoggerBinding) validateSpec(ctx context.Context) *apis.FieldError {
	return b.Spec.validateLogger(ctx).
		Also(b.Spec.ValidateEffect(true)).
		Also(validateSelector(b.Spec.NamespaceSelector, "spec.namespaceSelector")).
		Also(validateSelector(b.Spec.Selector, "spec.selector"))
}

// validateLogger validates a defaulted copy of the logger. It cannot check the values of annotations and labels,
// because those belong to the selected Knative Services.
func (b *CommonSpec) validateLogger(ctx context.Context) *apis.FieldError {
	if b.Logger == nil {
		return nil
	}
	logger := b.Logger.DeepCopy()
	logger.SetDefaults(ctx)
	return logger.ValidateAt(ctx, "spec.logger", metadata.Object{})
}

func validateSelector(selector *metav1.LabelSelector, path string) *apis.FieldError {
	if _, err := metav1.LabelSelectorAsSelector(selector); err != nil {
		return &apis.FieldError{Message: "invalid selector", Paths: []string{path}, Details: err.Error()}
	}
	return nil
}
