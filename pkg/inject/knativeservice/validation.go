/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"context"
	"slices"
	"strings"

	"knative.dev/pkg/apis"
	"knative.dev/serving/pkg/apis/autoscaling"
	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// Remedies that are added to Knative Serving's validation errors.
const (
	disallowedFieldRemedy = "remove the field, or enable the feature flag that allows it in Knative Serving's " +
		"ConfigMap config-features, such as kubernetes.podspec-nodeselector or multi-container-probing"
	scaleMetricRemedy = "use concurrency or rps; cpu and memory also require the annotation " +
		autoscaling.ClassAnnotationKey + ": " + autoscaling.HPA
)

// scalingFieldByAnnotation maps autoscaling annotations to the component fields that they are generated from.
var scalingFieldByAnnotation = map[string]string{
	autoscaling.MinScaleAnnotationKey: "minReplicas",
	autoscaling.MaxScaleAnnotationKey: "maxReplicas",
	autoscaling.TargetAnnotationKey:   "scaleTarget",
	autoscaling.MetricAnnotationKey:   "scaleMetric",
}

// Validate runs Knative Serving's own validation on the Knative Services that an InferenceService would create, and
// returns the errors with the field paths of the InferenceService. ctx must carry Serving's config-features and
// config-defaults. It warns of each logger whose sidecar cannot be injected. Validate is a v1beta1.ChildValidation.
func Validate(ctx context.Context, isvc *v1beta1.InferenceService) *apis.FieldError {
	isvc = isvc.DeepCopy()
	isvc.SetDefaults(ctx)
	if isvc.Name == "" {
		// An object that uses generateName has no name yet. Any placeholder will do.
		isvc.Name = "name"
	}

	// Start from a fresh context. On an update, ctx carries the old InferenceService as the baseline, but Serving
	// expects the baseline to be a Knative Service.
	servingCtx := servingconfig.ToContext(context.Background(), servingconfig.FromContextOrDefaults(ctx))
	servingCtx = apis.WithinCreate(servingCtx)

	var errs *apis.FieldError
	for _, componentType := range isvc.Spec.Components() {
		component := NewComponent(isvc, componentType)
		service := component.makeService(nil, MakeTemplate(component), allTrafficToLatest())
		service.SetDefaults(servingCtx)
		errs = errs.Also(component.translateErrors(service.Validate(servingCtx)))

		if component.Spec.Logger == nil {
			continue
		}
		agent := sidecar.LoggedService{Logger: component.Spec.Logger}.DesiredAgent(ctx, config.FromContextOrDefaults(ctx))
		if err := checkServingAcceptsAgent(servingCtx, MakeTemplate(component), agent); err != nil {
			warning := apis.ErrGeneric(sidecar.NotLoggedWarning+err.Error(), componentType.Path()+".logger")
			errs = errs.Also(warning.At(apis.WarningLevel))
		}
	}
	return errs
}

// translateErrors rewrites the validation errors of the component's Knative Service to refer to the fields of the
// InferenceService, and adds a remedy where there is one.
func (c Component) translateErrors(serviceErrs *apis.FieldError) *apis.FieldError {
	pathReplacer := c.newFieldPathReplacer()

	var errs *apis.FieldError
	for _, serviceErr := range serviceErrs.WrappedErrors() {
		fieldErr := *serviceErr
		fieldErr.Paths = slices.Clone(serviceErr.Paths)
		for i, path := range fieldErr.Paths {
			fieldErr.Paths[i] = pathReplacer.Replace(path)
		}

		switch {
		case fieldErr.Message == apis.ErrDisallowedFields().Message:
			fieldErr.Details = disallowedFieldRemedy
		case slices.Contains(fieldErr.Paths, c.Type.Path()+".scaleMetric"):
			fieldErr.Details = scaleMetricRemedy
		}
		errs = errs.Also(&fieldErr)
	}
	return errs
}

// newFieldPathReplacer maps a field path in the Knative Service to the path in the InferenceService, such as
// spec.template.spec.timeoutSeconds to spec.predictor.timeout.
func (c Component) newFieldPathReplacer() *strings.Replacer {
	componentPath := c.Type.Path()

	// A Replacer tries its pairs in order, so specific paths must come before their prefixes.
	pairs := []string{
		"spec.template.spec.timeoutSeconds", componentPath + ".timeout",
		"spec.template.spec", componentPath,
	}
	for key, field := range scalingFieldByAnnotation {
		if _, isUserAnnotation := c.InferenceService.Annotations[key]; !isUserAnnotation {
			pairs = append(pairs, "spec.template.metadata.annotations."+key, componentPath+"."+field)
		}
	}
	pairs = append(pairs, "spec.template.metadata", "metadata")
	return strings.NewReplacer(pairs...)
}
