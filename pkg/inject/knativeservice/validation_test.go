/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"context"
	"slices"
	"strings"
	"testing"

	"knative.dev/pkg/apis"
	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// contextWithFeatures returns a context that carries the given Knative Serving feature flags.
func contextWithFeatures(t *testing.T, flags map[string]string) context.Context {
	t.Helper()
	features, err := servingconfig.NewFeaturesConfigFromMap(flags)
	if err != nil {
		t.Fatalf("parse config-features: %v", err)
	}
	return servingconfig.ToContext(t.Context(), &servingconfig.Config{Features: features})
}

// Knative Serving's errors must refer to the field of the InferenceService that the user has to correct.
func TestValidateTranslatesServingErrors(t *testing.T) {
	tests := map[string]struct {
		patch       string
		wantPath    string
		wantMessage string
		// featureFlag, if set, makes the InferenceService valid when it is enabled.
		featureFlag string
	}{
		"node selector": {
			patch:       fixture.Predictor("nodeSelector: {gpu: a100}"),
			wantPath:    "spec.predictor.nodeSelector",
			wantMessage: "config-features",
			featureFlag: "kubernetes.podspec-nodeselector",
		},
		"probe on a sidecar": {
			patch: fixture.Predictor(`containers: [{image: model, ports: [{containerPort: 8080}]},
				{image: sidecar, readinessProbe: {tcpSocket: {port: 1}}}]`),
			wantPath:    "spec.predictor.containers[1].readinessProbe",
			wantMessage: "multi-container-probing",
			featureFlag: "multi-container-probing",
		},
		"no containers": {
			patch:       fixture.Predictor("containers: []"),
			wantPath:    "spec.predictor.containers",
			wantMessage: "missing field(s)",
		},
		"two ports": {
			patch:       fixture.Model("image: model, ports: [{containerPort: 1}, {containerPort: 2}]"),
			wantPath:    "spec.predictor.containers[*].ports",
			wantMessage: "more than one container port",
		},
		"queue-proxy port": {
			patch:       fixture.Model("image: model, ports: [{containerPort: 8012}]"),
			wantPath:    "spec.predictor.containers[0].ports.containerPort",
			wantMessage: "8012 is a reserved port",
		},
		"timeout above maximum": {
			patch:       fixture.Predictor("timeout: 86400"),
			wantPath:    "spec.predictor.timeout",
			wantMessage: "expected 0 <= 86400 <= 600",
		},
		"minReplicas above maxReplicas": {
			patch:       fixture.Predictor("minReplicas: 3, maxReplicas: 2"),
			wantPath:    "spec.predictor.minReplicas",
			wantMessage: "max-scale=2 is less than min-scale=3",
		},
		"metric requires the HPA class": {
			patch:       fixture.Predictor("scaleTarget: 80, scaleMetric: cpu"),
			wantPath:    "spec.predictor.scaleMetric",
			wantMessage: "autoscaling.knative.dev/class: hpa.autoscaling.knative.dev",
		},
		"invalid autoscaling annotation": {
			patch:       fixture.Annotations("autoscaling.knative.dev/min-scale: many"),
			wantPath:    "metadata.annotations.autoscaling.knative.dev/min-scale",
			wantMessage: "invalid value: many",
		},
		"negative transformer concurrency": {
			patch:       "spec: {transformer: {containers: [{image: transformer}], containerConcurrency: -1}}",
			wantPath:    "spec.transformer.containerConcurrency",
			wantMessage: "expected 0 <= -1",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			isvc := fixture.InferenceService(test.patch)

			errs := Validate(t.Context(), isvc).Filter(apis.ErrorLevel).WrappedErrors()

			isWantedError := func(err *apis.FieldError) bool {
				return slices.Contains(err.Paths, test.wantPath) && strings.Contains(err.Error(), test.wantMessage)
			}
			if !slices.ContainsFunc(errs, isWantedError) {
				t.Errorf("got errors %v, want one at %s containing %q", errs, test.wantPath, test.wantMessage)
			}

			if test.featureFlag == "" {
				return
			}
			ctx := contextWithFeatures(t, map[string]string{test.featureFlag: "enabled"})
			if errs := Validate(ctx, isvc).Filter(apis.ErrorLevel); errs != nil {
				t.Errorf("with %s enabled: got errors %v, want none", test.featureFlag, errs)
			}
		})
	}
}

func TestValidateAcceptsUpdate(t *testing.T) {
	// A YAML null removes the name, as in an object that uses generateName.
	for _, name := range []string{"my-model", "null", strings.Repeat("a", 38)} {
		isvc := fixture.InferenceService(
			"metadata: {name: "+name+"}",
			"spec: {transformer: {containers: [{image: transformer}]}}",
		)
		ctx := apis.WithinUpdate(t.Context(), fixture.InferenceService())

		if errs := Validate(ctx, isvc).Filter(apis.ErrorLevel); errs != nil {
			t.Errorf("name %q: got errors %v, want none", isvc.Name, errs)
		}
	}
}
