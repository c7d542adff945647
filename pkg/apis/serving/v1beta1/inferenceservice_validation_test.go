/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1_test

import (
	"context"
	"slices"
	"testing"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// assertPaths checks the sorted field paths of the errors at one diagnostic level.
func assertPaths(t *testing.T, errs *apis.FieldError, level apis.DiagnosticLevel, want []string) {
	t.Helper()
	var got []string
	for _, fieldErr := range errs.Filter(level).WrappedErrors() {
		got = append(got, fieldErr.Paths...)
	}
	slices.Sort(got)

	if !slices.Equal(got, want) {
		t.Errorf("%s paths: got %q, want %q\nall errors: %v", level, got, want, errs)
	}
}

// The logger's fields are tested in depth in pkg/settings/loggerspec, and Knative Serving's validation in pkg/inject/knativeservice.
func TestValidateCreate(t *testing.T) {
	const configMapSink = "{ref: {apiVersion: v1, kind: ConfigMap, name: a}}"
	tests := map[string]struct {
		patch        string
		wantErrors   []string
		wantWarnings []string
	}{
		"sink with its default audience": {
			patch: fixture.Logger(`sink: {
				ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: a},
				audience: eventing.knative.dev/broker/models/a}`),
		},
		"sink with an allowed audience": {
			patch: fixture.Logger("sink: {uri: https://a, audience: collector}"),
		},
		"maximum spool and payload sizes": {
			patch: fixture.Logger(
				"spool: {sizeLimit: 1Ti}, resources: {limits: {memory: 1Gi}}, maxPayloadBytes: 16777216"),
		},
		"invalid path pattern": {
			patch:      fixture.Logger("paths: [a]"),
			wantErrors: []string{"spec.predictor.logger.paths"},
		},
		"audience not allowed": {
			patch:      fixture.Logger("sink: {uri: https://a, audience: other}"),
			wantErrors: []string{"spec.predictor.logger.sink.audience"},
		},
		"sink not addressable": {
			patch:      fixture.Logger("sink: " + configMapSink),
			wantErrors: []string{"spec.predictor.logger.sink.ref.kind"},
		},
		"dead letter sink not addressable": {
			patch:      fixture.Logger("delivery: {deadLetterSink: " + configMapSink + "}"),
			wantErrors: []string{"spec.predictor.logger.delivery.deadLetterSink.ref.kind"},
		},
		"unsupported resource": {
			patch:      fixture.Logger("resources: {limits: {nvidia.com/gpu: 1}}"),
			wantErrors: []string{"spec.predictor.logger.resources.limits.nvidia.com/gpu"},
		},
		"payload size too large for memory limit": {
			patch:      fixture.Logger("maxPayloadBytes: 16777216, resources: {limits: {memory: 64Mi}}"),
			wantErrors: []string{"spec.predictor.logger.maxPayloadBytes"},
		},
		"spool without size": {
			patch:      fixture.Logger("spool: {}"),
			wantErrors: []string{"spec.predictor.logger.spool.sizeLimit"},
		},
		"spool too small": {
			patch:      fixture.Logger("spool: {sizeLimit: 16M}"),
			wantErrors: []string{"spec.predictor.logger.spool.sizeLimit"},
		},
		"spool too large": {
			patch:      fixture.Logger("spool: {sizeLimit: 2Ti}"),
			wantErrors: []string{"spec.predictor.logger.spool.sizeLimit"},
		},
		"reserved volume and init container names": {
			patch:      fixture.Predictor("volumes: [{name: sidenote-a}], initContainers: [{name: sidenote-b}]"),
			wantErrors: []string{"spec.predictor.initContainers[0].name", "spec.predictor.volumes[0].name"},
		},
		"reserved container name and port": {
			patch: fixture.Model("name: sidenote-agent, ports: [{containerPort: 9081}]"),
			wantErrors: []string{
				"spec.predictor.containers[0].name",
				"spec.predictor.containers[0].ports[0].containerPort",
			},
		},
		"invalid transformer logger": {
			patch:      "spec: {transformer: {containers: [{image: b}], logger: {payload: All, paths: [a]}}}",
			wantErrors: []string{"spec.transformer.logger.paths"},
		},
		"short timeout with a logger": {
			patch:        fixture.Predictor("timeout: 44"),
			wantWarnings: []string{"spec.predictor.timeout"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			clusterConfig := config.FromContextOrDefaults(t.Context())
			clusterConfig.Logger.AllowedAudiences = []string{"collector"}
			ctx := config.ToContext(t.Context(), clusterConfig)
			ctx = apis.WithinCreate(apis.AllowDifferentNamespace(ctx))

			errs := fixture.InferenceService(test.patch).Validate(ctx)

			assertPaths(t, errs, apis.ErrorLevel, test.wantErrors)
			assertPaths(t, errs, apis.WarningLevel, test.wantWarnings)
		})
	}
}

// fakeChildValidation stands in for Knative Serving's validation. It rejects the image "invalid".
func fakeChildValidation(_ context.Context, is *v1beta1.InferenceService) *apis.FieldError {
	if is.Spec.Predictor.Containers[0].Image == "invalid" {
		return apis.ErrGeneric("rejected by Knative Serving", "spec.predictor.image")
	}
	return nil
}

func TestValidateUpdateRejectsOnlyNewViolations(t *testing.T) {
	invalidURLPatch := fixture.Logger("url: http:///in")
	invalidImagePatch := fixture.Model("image: invalid")

	tests := map[string]struct {
		// oldPatch produces the old object. newPatch is applied on top of it.
		oldPatch     string
		newPatch     string
		wantErrors   []string
		wantWarnings []string
	}{
		"new violation": {
			newPatch:   invalidURLPatch,
			wantErrors: []string{"spec.predictor.logger.url"},
		},
		"existing violation": {
			oldPatch:     invalidURLPatch,
			newPatch:     fixture.Model("image: v2"),
			wantWarnings: []string{"spec.predictor.logger.url"},
		},
		"fixed violation": {
			oldPatch: invalidURLPatch,
			newPatch: fixture.Logger("url: null"),
		},
		"existing and new violation": {
			oldPatch:     fixture.Model("ports: [{containerPort: 9081}]"),
			newPatch:     fixture.Model("ports: [{containerPort: 9081}, {containerPort: 9082}]"),
			wantErrors:   []string{"spec.predictor.containers[0].ports[1].containerPort"},
			wantWarnings: []string{"spec.predictor.containers[0].ports[0].containerPort"},
		},
		"existing Knative Serving violation": {
			oldPatch:     invalidImagePatch,
			newPatch:     fixture.Predictor("timeout: 60"),
			wantWarnings: []string{"spec.predictor.image"},
		},
		"new Knative Serving violation": {
			newPatch:   invalidImagePatch,
			wantErrors: []string{"spec.predictor.image"},
		},
		"object being deleted": {
			oldPatch: "metadata: {deletionTimestamp: 2026-01-01T00:00:00Z}",
			newPatch: invalidURLPatch,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			ctx := apis.WithinUpdate(t.Context(), fixture.InferenceService(test.oldPatch))
			ctx = v1beta1.WithChildValidation(ctx, fakeChildValidation)

			errs := fixture.InferenceService(test.oldPatch, test.newPatch).Validate(ctx)

			assertPaths(t, errs, apis.ErrorLevel, test.wantErrors)
			assertPaths(t, errs, apis.WarningLevel, test.wantWarnings)
		})
	}
}

func TestValidateSkipsStatusUpdate(t *testing.T) {
	ctx := apis.WithinSubResourceUpdate(t.Context(), fixture.InferenceService(), "status")
	if errs := fixture.InferenceService(fixture.Logger("url: http:///in")).Validate(ctx); errs != nil {
		t.Errorf("got %v, want nil", errs)
	}
}
