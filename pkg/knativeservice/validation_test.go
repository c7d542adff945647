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

	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

// withFeatures is a cluster whose config-features says so.
func withFeatures(t *testing.T, features map[string]string) context.Context {
	t.Helper()
	parsed, err := servingconfig.NewFeaturesConfigFromMap(features)
	if err != nil {
		t.Fatal(err)
	}
	return servingconfig.ToContext(t.Context(), &servingconfig.Config{Features: parsed})
}

// What a user may correct is at the field of the InferenceService, with the remedy.
func TestServingsRefusalNamesTheField(t *testing.T) {
	for what, test := range map[string]struct {
		patch string
		// flag is what the cluster must enable to take it; none: nothing does.
		flag, path, says string
	}{
		"a node's selector": {Predictor("nodeSelector: {gpu: a100}"), "kubernetes.podspec-nodeselector", "spec.predictor.nodeSelector", "config-features"},
		"a sidecar's probe": {
			Predictor("containers: [{image: model, ports: [{containerPort: 8080}]}, {image: sidecar, readinessProbe: {tcpSocket: {port: 1}}}]"),
			"multi-container-probing", "spec.predictor.containers[1].readinessProbe", "multi-container-probing",
		},
		"no container":                {Predictor("containers: []"), "", "spec.predictor.containers", "missing field(s)"},
		"two ports":                   {Model("image: model, ports: [{containerPort: 1}, {containerPort: 2}]"), "", "spec.predictor.containers[*].ports", "more than one container port"},
		"a port of queue-proxy":       {Model("image: model, ports: [{containerPort: 8012}]"), "", "spec.predictor.containers[0].ports.containerPort", "8012 is a reserved port"},
		"a timeout of a day":          {Predictor("timeout: 86400"), "", "spec.predictor.timeout", "expected 0 <= 86400 <= 600"},
		"more pods than at most":      {Predictor("minReplicas: 3, maxReplicas: 2"), "", "spec.predictor.minReplicas", "max-scale=2 is less than min-scale=3"},
		"a metric of another class":   {Predictor("scaleTarget: 80, scaleMetric: cpu"), "", "spec.predictor.scaleMetric", "autoscaling.knative.dev/class: hpa.autoscaling.knative.dev"},
		"a wrong annotation":          {Annotations("autoscaling.knative.dev/min-scale: many"), "", "metadata.annotations.autoscaling.knative.dev/min-scale", "invalid value: many"},
		"a transformer's concurrency": {"spec: {transformer: {containers: [{image: transformer}], containerConcurrency: -1}}", "", "spec.transformer.containerConcurrency", "expected 0 <= -1"},
	} {
		is := InferenceService(test.patch)
		violations := Validate(t.Context(), is).Filter(apis.ErrorLevel).WrappedErrors()
		if !slices.ContainsFunc(violations, func(violation *apis.FieldError) bool {
			return slices.Contains(violation.Paths, test.path) && strings.Contains(violation.Error(), test.says)
		}) {
			t.Errorf("%s: nothing at %s says %q: %v", what, test.path, test.says, violations)
		}
		if test.flag == "" {
			continue
		}
		if errs := Validate(withFeatures(t, map[string]string{test.flag: "enabled"}), is).Filter(apis.ErrorLevel); errs != nil {
			t.Errorf("%s is refused with %s enabled: %v", what, test.flag, errs)
		}
	}
	for _, name := range []string{"my-model", "null", strings.Repeat("a", 38)} {
		is := InferenceService("{metadata: {name: " + name + "}, spec: {transformer: {containers: [{image: transformer}]}}}")
		if errs := Validate(apis.WithinUpdate(t.Context(), InferenceService()), is).Filter(apis.ErrorLevel); errs != nil {
			t.Errorf("%q is refused: %v", is.Name, errs)
		}
	}
}
