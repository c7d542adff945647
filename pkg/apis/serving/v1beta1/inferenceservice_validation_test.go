/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

// pathsOf returns the paths of the violations of a level.
func pathsOf(errs *apis.FieldError, level apis.DiagnosticLevel) string {
	var paths []string
	for _, violation := range errs.Filter(level).WrappedErrors() {
		paths = append(paths, violation.Paths...)
	}
	slices.Sort(paths)
	return strings.Join(paths, " ")
}

// What a logger means is in pkg/loggerspec, and what Knative Serving refuses in pkg/knativeservice.
func TestWhatAdmissionRefuses(t *testing.T) {
	cluster := config.FromContextOrDefaults(t.Context())
	cluster.Logger.AllowedAudiences = []string{"collector"}
	ctx := apis.WithinCreate(apis.AllowDifferentNamespace(config.ToContext(t.Context(), cluster)))
	for patch, want := range map[string]string{
		Logger("sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: a}, audience: eventing.knative.dev/broker/models/a}"): "",
		Logger("sink: {uri: https://a, audience: collector}"):                                                                               "",
		Logger("spool: {sizeLimit: 1Ti}, resources: {limits: {memory: 1Gi}}, maxPayloadBytes: 16777216"):                                    "",

		Logger("paths: [a]"):                                                                    "spec.predictor.logger.paths",
		Logger("sink: {uri: https://a, audience: other}"):                                       "spec.predictor.logger.sink.audience",
		Logger("sink: {ref: {apiVersion: v1, kind: ConfigMap, name: a}}"):                       "spec.predictor.logger.sink.ref.kind",
		Logger("delivery: {deadLetterSink: {ref: {apiVersion: v1, kind: ConfigMap, name: a}}}"): "spec.predictor.logger.delivery.deadLetterSink.ref.kind",
		Logger("resources: {limits: {nvidia.com/gpu: 1}}"):                                      "spec.predictor.logger.resources.limits.nvidia.com/gpu",
		Logger("maxPayloadBytes: 16777216, resources: {limits: {memory: 64Mi}}"):                "spec.predictor.logger.maxPayloadBytes",
		Logger("spool: {}"):               "spec.predictor.logger.spool.sizeLimit",
		Logger("spool: {sizeLimit: 16M}"): "spec.predictor.logger.spool.sizeLimit",
		Logger("spool: {sizeLimit: 2Ti}"): "spec.predictor.logger.spool.sizeLimit",
		Predictor("volumes: [{name: sidenote-a}], initContainers: [{name: sidenote-b}]"):      "spec.predictor.initContainers[0].name spec.predictor.volumes[0].name",
		Model("name: sidenote-agent, ports: [{containerPort: 9081}]"):                         "spec.predictor.containers[0].name spec.predictor.containers[0].ports[0].containerPort",
		"spec: {transformer: {containers: [{image: b}], logger: {payload: All, paths: [a]}}}": "spec.transformer.logger.paths",
	} {
		if errs := InferenceService(patch).Validate(ctx); pathsOf(errs, apis.ErrorLevel) != want {
			t.Errorf("%s: %v\nwant %q", patch, errs, want)
		}
	}
	if errs := InferenceService(Predictor("timeout: 44")).Validate(ctx); pathsOf(errs, apis.ErrorLevel) != "" || pathsOf(errs, apis.WarningLevel) != "spec.predictor.timeout" {
		t.Errorf("a short timeout with a logger: %v, want a warning", errs)
	}
}

func TestAnUpdateIsRefusedOnlyForNewViolations(t *testing.T) {
	const ports = "spec.predictor.containers[0].ports"
	wrong, refused := Logger("url: http:///in"), Model("image: refused")
	for what, test := range map[string]struct{ old, update, errors, warnings string }{
		"what is wrong is new":            {"", wrong, "spec.predictor.logger.url", ""},
		"what is wrong was so before":     {wrong, Model("image: v2"), "", "spec.predictor.logger.url"},
		"what was wrong is mended":        {wrong, Logger("url: null"), "", ""},
		"one was there, and one is new":   {Model("ports: [{containerPort: 9081}]"), Model("ports: [{containerPort: 9081}, {containerPort: 9082}]"), ports + "[1].containerPort", ports + "[0].containerPort"},
		"what Serving said all along":     {refused, Predictor("timeout: 60"), "", "spec.predictor.image"},
		"what Serving says now":           {"", refused, "spec.predictor.image", ""},
		"an object that is being deleted": {"metadata: {deletionTimestamp: 2026-01-01T00:00:00Z}", wrong, "", ""},
	} {
		ctx := v1beta1.WithChildValidation(apis.WithinUpdate(t.Context(), InferenceService(test.old)), func(_ context.Context, is *v1beta1.InferenceService) *apis.FieldError {
			if is.Spec.Predictor.Containers[0].Image == "refused" {
				return apis.ErrGeneric("Serving says no", "spec.predictor.image")
			}
			return nil
		})
		errs := InferenceService(test.old, test.update).Validate(ctx)
		if pathsOf(errs, apis.ErrorLevel) != test.errors || pathsOf(errs, apis.WarningLevel) != test.warnings {
			t.Errorf("%s: %v", what, errs)
		}
	}
	if errs := InferenceService(wrong).Validate(apis.WithinSubResourceUpdate(t.Context(), InferenceService(), "status")); errs != nil {
		t.Errorf("a status: %v", errs)
	}
}
