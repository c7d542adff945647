/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

func TestATransformerIsToldWhereThePredictorIs(t *testing.T) {
	const host = "my-model-predictor-default.models"
	const told, arguments = "{name: PREDICTOR_HOST, value: " + host + "}", "--model_name, my-model, --predictor_host, " + host + ", --http_port, "
	for given, want := range map[string]string{
		``:                               `args: [` + arguments + `"8080"], env: [` + told + `]`,
		`args: [--verbose]`:              `args: [--verbose, ` + arguments + `"8080"], env: [` + told + `]`,
		`ports: [{containerPort: 9000}]`: `args: [` + arguments + `"9000"], env: [` + told + `]`,
		`command: [serve, --http_port=8080], args: [--model_name, other]`: `args: [--model_name, other, --predictor_host, ` + host + `], env: [` + told + `]`,
		`args: [--upstream=$(PREDICTOR_HOST)]`:                            `args: [--upstream=$(PREDICTOR_HOST)], env: [` + told + `]`,
		`env: [{name: UPSTREAM, value: $(PREDICTOR_HOST)}]`:               `env: [` + told + `, {name: UPSTREAM, value: $(PREDICTOR_HOST)}]`,
		`env: [{name: PREDICTOR_HOST, value: elsewhere}]`:                 `args: [` + arguments + `"8080"], env: [{name: PREDICTOR_HOST, value: elsewhere}]`,
	} {
		for _, component := range v1beta1.ComponentTypes() {
			got := MakeTemplate(NewComponent(InferenceService("spec: {"+string(component)+": {containers: [{"+given+"}]}}"), component)).Spec.Containers[0]
			wanted := FromYAML[corev1.Container]("{" + want + "}")
			if component == v1beta1.PredictorComponent {
				wanted = FromYAML[corev1.Container]("{" + given + "}")
			}
			if diff := cmp.Diff(wanted.Args, got.Args) + cmp.Diff(wanted.Env, got.Env); diff != "" {
				t.Errorf("a %s with %s (-want, +got): %s", component, given, diff)
			}
		}
	}
}
