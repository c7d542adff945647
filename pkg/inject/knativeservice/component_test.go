/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// Transformers and explainers get the predictor's hostname. The predictor's own container is left unchanged.
func TestMakeTemplateAddsPredictorHost(t *testing.T) {
	const (
		host      = "my-model-predictor-default.models"
		hostEnv   = "{name: PREDICTOR_HOST, value: " + host + "}"
		hostFlags = "--model_name, my-model, --predictor_host, " + host
	)
	tests := map[string]struct {
		// container and want are container fields in YAML. Only args and env are compared.
		container string
		want      string
	}{
		"empty container": {
			want: `args: [` + hostFlags + `, --http_port, "8080"], env: [` + hostEnv + `]`,
		},
		"existing arguments": {
			container: `args: [--verbose]`,
			want:      `args: [--verbose, ` + hostFlags + `, --http_port, "8080"], env: [` + hostEnv + `]`,
		},
		"custom port": {
			container: `ports: [{containerPort: 9000}]`,
			want:      `args: [` + hostFlags + `, --http_port, "9000"], env: [` + hostEnv + `]`,
		},
		"flags set by the user": {
			container: `command: [serve, --http_port=8080], args: [--model_name, other]`,
			want:      `args: [--model_name, other, --predictor_host, ` + host + `], env: [` + hostEnv + `]`,
		},
		"argument refers to the variable": {
			container: `args: [--upstream=$(PREDICTOR_HOST)]`,
			want:      `args: [--upstream=$(PREDICTOR_HOST)], env: [` + hostEnv + `]`,
		},
		"environment refers to the variable": {
			container: `env: [{name: UPSTREAM, value: $(PREDICTOR_HOST)}]`,
			want:      `env: [` + hostEnv + `, {name: UPSTREAM, value: $(PREDICTOR_HOST)}]`,
		},
		"variable set by the user": {
			container: `env: [{name: PREDICTOR_HOST, value: elsewhere}]`,
			want: `args: [` + hostFlags + `, --http_port, "8080"], ` +
				`env: [{name: PREDICTOR_HOST, value: elsewhere}]`,
		},
	}
	for name, test := range tests {
		for _, componentType := range v1beta1.ComponentTypes() {
			t.Run(name+"/"+string(componentType), func(t *testing.T) {
				patch := fmt.Sprintf("spec: {%s: {containers: [{%s}]}}", componentType, test.container)
				wantFields := test.want
				if componentType == v1beta1.PredictorComponent {
					wantFields = test.container
				}
				want := fixture.FromYAML[corev1.Container]("{" + wantFields + "}")

				got := MakeTemplate(NewComponent(fixture.InferenceService(patch), componentType)).Spec.Containers[0]

				if diff := cmp.Diff(want.Args, got.Args); diff != "" {
					t.Errorf("unexpected arguments (-want, +got):\n%s", diff)
				}
				if diff := cmp.Diff(want.Env, got.Env); diff != "" {
					t.Errorf("unexpected environment (-want, +got):\n%s", diff)
				}
			})
		}
	}
}
