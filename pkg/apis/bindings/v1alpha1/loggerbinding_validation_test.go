/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1alpha1_test

import (
	"slices"
	"testing"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

// What a logger means is in pkg/loggerspec, and what an update may keep in pkg/apis/serving.
func TestWhatAdmissionRefuses(t *testing.T) {
	const invalid = "{matchExpressions: [{key: a, operator: Is}]}"
	own := func(spec string) apis.Validatable {
		return FromYAML[v1alpha1.LoggerBinding]("{metadata: {namespace: team-a}, spec: {subject: {name: iris}, logger: {}}}", "spec: {"+spec+"}")
	}
	general := func(spec string) apis.Validatable {
		return FromYAML[v1alpha1.ClusterLoggerBinding]("spec: {logger: {}}", "spec: {"+spec+"}")
	}
	for binding, want := range map[apis.Validatable]string{
		own("subject: {name: null, selector: {matchLabels: {a: b}}}, logger: {metadataAnnotations: [team]}"): "",
		own("subject: {namespace: team-a}"): "",
		own("logger: {sink: {ref: {apiVersion: serving.knative.dev/v1, kind: Service, name: iris, namespace: team-b}}}"): "",
		general("namespaceSelector: {matchLabels: {team: a}}, selector: {matchLabels: {kind: model}}"):                   "",

		own("subject: {namespace: team-b}"):                 "spec.subject.namespace",
		own("subject: {selector: " + invalid + "}"):         "spec.subject.selector",
		own("logger: {metadataAnnotations: [team-secret]}"): "spec.logger.metadataAnnotations[0]",
		own("logger: {delivery: {format: binary}}"):         "spec.logger.delivery.format",
		general("namespaceSelector: " + invalid):            "spec.namespaceSelector",
		general("selector: " + invalid):                     "spec.selector",
		general("logger: {paths: [a]}"):                     "spec.logger.paths",
	} {
		ctx := apis.AllowDifferentNamespace(t.Context())
		if err := binding.Validate(apis.WithinCreate(ctx)); (err == nil) != (want == "") || err != nil && !slices.Equal(err.WrappedErrors()[0].Paths, []string{want}) {
			t.Errorf("%+v: %v, want %q", binding, err, want)
		}
		if err := binding.Validate(apis.WithinUpdate(ctx, binding)); err.Filter(apis.ErrorLevel) != nil || (err == nil) != (want == "") {
			t.Errorf("%+v was so before: %v, want a warning at most", binding, err)
		}
	}
}
