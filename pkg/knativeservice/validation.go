/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"knative.dev/pkg/apis"
	"knative.dev/serving/pkg/apis/autoscaling"
	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// Validate says what Knative Serving would refuse of the Knative Services that
// an InferenceService makes, by Serving's own rules and the cluster's
// config-features and config-defaults, which the context carries. Of type
// v1beta1.ChildValidation.
func Validate(ctx context.Context, is *v1beta1.InferenceService) (errs *apis.FieldError) {
	is = is.DeepCopy()
	is.SetDefaults(ctx)
	// With generateName it comes later.
	is.Name = cmp.Or(is.Name, "name")
	// A context of its own: that of an update carries our old object, where
	// Serving expects one of its own.
	ctx = servingconfig.ToContext(apis.WithinCreate(context.Background()), servingconfig.FromContextOrDefaults(ctx))
	for _, component := range is.Spec.Components() {
		c := NewComponent(is, component)
		service := c.service(nil, MakeTemplate(c), allToLatest())
		service.SetDefaults(ctx)
		errs = errs.Also(c.asOwn(service.Validate(ctx)))
	}
	return errs
}

const (
	adviceFeature = "remove it, or look in Knative Serving's ConfigMap config-features for the feature that permits it, such as kubernetes.podspec-nodeselector or multi-container-probing"
	adviceMetric  = "write concurrency or rps, or for cpu and memory also the annotation " + autoscaling.ClassAnnotationKey + ": " + autoscaling.HPA
)

// asOwn returns violations of the Knative Service with the paths of the InferenceService, and what to do.
func (c Component) asOwn(violations *apis.FieldError) (errs *apis.FieldError) {
	path, annotation := c.Type.Path(), "spec.template.metadata.annotations."
	paths := []string{"spec.template.spec.timeoutSeconds", path + ".timeout", "spec.template.spec", path}
	for field, key := range map[string]string{
		"minReplicas": autoscaling.MinScaleAnnotationKey, "maxReplicas": autoscaling.MaxScaleAnnotationKey,
		"scaleTarget": autoscaling.TargetAnnotationKey, "scaleMetric": autoscaling.MetricAnnotationKey,
	} {
		if _, isOwners := c.InferenceService.Annotations[key]; !isOwners {
			paths = append(paths, annotation+key, path+"."+field)
		}
	}
	own := strings.NewReplacer(append(paths, "spec.template.metadata", "metadata")...)
	for _, violation := range violations.WrappedErrors() {
		violation := *violation
		violation.Paths = slices.Clone(violation.Paths)
		for i := range violation.Paths {
			violation.Paths[i] = own.Replace(violation.Paths[i])
		}
		switch {
		case violation.Message == apis.ErrDisallowedFields().Message:
			violation.Details = adviceFeature
		case slices.Contains(violation.Paths, path+".scaleMetric"):
			violation.Details = adviceMetric
		}
		errs = errs.Also(&violation)
	}
	return errs
}
