/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1alpha1

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Validate implements apis.Validatable. The schema refuses most of what is invalid.
func (b *LoggerBinding) Validate(ctx context.Context) *apis.FieldError {
	return v1beta1.RejectNewViolations(ctx, b, (*LoggerBinding).violations)
}

func (b *LoggerBinding) violations(ctx context.Context) *apis.FieldError {
	errs := b.Spec.validate(apis.WithinParent(ctx, b.ObjectMeta)).Also(validateSelector(b.Spec.Subject.Selector, "spec.subject.selector"))
	if b.Spec.Subject.Namespace != "" && b.Spec.Subject.Namespace != b.Namespace {
		errs = errs.Also(apis.ErrInvalidValue(b.Spec.Subject.Namespace, "spec.subject.namespace", "a LoggerBinding selects Knative Services of its own namespace: remove it, or write a ClusterLoggerBinding"))
	}
	return errs
}

// Validate implements apis.Validatable, as that of a LoggerBinding.
func (b *ClusterLoggerBinding) Validate(ctx context.Context) *apis.FieldError {
	return v1beta1.RejectNewViolations(ctx, b, (*ClusterLoggerBinding).violations)
}

func (b *ClusterLoggerBinding) violations(ctx context.Context) *apis.FieldError {
	return b.Spec.validate(ctx).
		Also(validateSelector(b.Spec.NamespaceSelector, "spec.namespaceSelector")).Also(validateSelector(b.Spec.Selector, "spec.selector"))
}

// validate leaves out the annotations and labels: those are of the Knative Services.
func (b *Binding) validate(ctx context.Context) *apis.FieldError {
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
