/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// This test pins the output of MakeTemplate. If a Sidenote upgrade changed it, every model would get a new Revision.
func TestMakeTemplateIsStable(t *testing.T) {
	isvc := fixture.InferenceService(`
metadata:
  annotations: {owner: null, version: null, features.knative.dev/http-full-duplex: enabled}
spec:
  predictor:
    containers:
    - image: model:v1
      ports: [{name: h2c, containerPort: 9000}]
      readinessProbe: {httpGet: {path: /ready}}
      livenessProbe: {httpGet: {path: /live}}
    - image: tokenizer:v1
    minReplicas: 1
    maxReplicas: 3
    scaleTarget: 50
    scaleMetric: rps
    containerConcurrency: 4
    timeout: 60
    responseStartTimeoutSeconds: 50
    idleTimeoutSeconds: 40
    serviceAccountName: trainer
    enableServiceLinks: true
  transformer:
    containers:
    - image: transformer:v1`)

	wantTemplates := map[v1beta1.ComponentType]string{
		v1beta1.PredictorComponent: `
metadata:
  annotations:
    team: ai-platform
    features.knative.dev/http-full-duplex: enabled
    autoscaling.knative.dev/min-scale: "1"
    autoscaling.knative.dev/max-scale: "3"
    autoscaling.knative.dev/target: "50"
    autoscaling.knative.dev/metric: rps
  labels:
    serving.kubeflow.org/inferenceservice: my-model
    serving.kubeflow.org/component: predictor
spec:
  containers:
  - name: kfserving-container
    image: model:v1
    ports: [{name: h2c, containerPort: 9000}]
    readinessProbe: {httpGet: {path: /ready}}
    livenessProbe: {httpGet: {path: /live}}
  - name: kfserving-container-2
    image: tokenizer:v1
  containerConcurrency: 4
  timeoutSeconds: 60
  responseStartTimeoutSeconds: 50
  idleTimeoutSeconds: 40
  serviceAccountName: trainer
  enableServiceLinks: true`,

		v1beta1.TransformerComponent: `
metadata:
  annotations:
    team: ai-platform
    features.knative.dev/http-full-duplex: enabled
  labels:
    serving.kubeflow.org/inferenceservice: my-model
    serving.kubeflow.org/component: transformer
spec:
  containers:
  - name: kfserving-container
    image: transformer:v1
    args: [--model_name, my-model, --predictor_host, my-model-predictor-default.models, --http_port, "8080"]
    env: [{name: PREDICTOR_HOST, value: my-model-predictor-default.models}]
    ports: [{containerPort: 8080}]
  enableServiceLinks: false`,
	}
	for componentType, wantYAML := range wantTemplates {
		want := fixture.FromYAML[sidecar.Template](wantYAML)
		got := MakeTemplate(NewComponent(isvc, componentType))
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("unexpected %s template (-want, +got):\n%s", componentType, diff)
		}
	}
}

// Each annotation and label of an InferenceService is copied to where Knative reads it, or not at all.
func TestMetadataPropagation(t *testing.T) {
	const value = "user-value"

	type placement struct {
		onTemplate bool
		onService  bool
	}
	var (
		notPropagated = placement{}
		templateOnly  = placement{onTemplate: true}
		serviceOnly   = placement{onService: true}
	)
	makeService := func(field, key string) *servingv1.Service {
		isvc := fixture.InferenceService(fmt.Sprintf("metadata: {%s: {%s: %s}}", field, key, value))
		service, _ := DesiredService(t.Context(), NewComponent(isvc, v1beta1.PredictorComponent), nil, nil, nil)
		return service
	}

	annotations := map[string]placement{
		"autoscaling.knative.dev/target":                         templateOnly,
		"queue.sidecar.serving.knative.dev/cpu-resource-request": templateOnly,
		"features.knative.dev/http-full-duplex":                  templateOnly,
		"kubectl.kubernetes.io/restartedAt":                      templateOnly,
		"serving.knative.dev/progress-deadline":                  templateOnly,
		"serving.knative.dev/rollout-duration":                   serviceOnly,
		"serving.knative.dev/creator":                            notPropagated,
		"team":                                                   templateOnly,
		"cluster-autoscaler.kubernetes.io/safe-to-evict":         templateOnly,
		"internal.serving.kserve.io/logger":                      notPropagated,
		"kubectl.kubernetes.io/last-applied-configuration":       notPropagated,
		"notautoscaling.knative.dev/target":                      notPropagated,
		"serving.kubeflow.org/autoscalerClass":                   notPropagated,
		"networking.knative.dev/visibility":                      notPropagated,
	}
	for key, want := range annotations {
		service := makeService("annotations", key)
		got := placement{
			onTemplate: service.Spec.Template.Annotations[key] == value,
			onService:  service.Annotations[key] == value,
		}
		if got != want {
			t.Errorf("annotation %s: got %+v, want %+v", key, got, want)
		}
	}

	labels := map[string]placement{
		"networking.knative.dev/visibility":     serviceOnly,
		"app.kubernetes.io/name":                templateOnly,
		"team":                                  templateOnly,
		"kueue.x-k8s.io/queue-name":             templateOnly,
		"serving.kserve.io/x":                   notPropagated,
		"serving.kubeflow.org/inferenceservice": notPropagated,
	}
	for key, want := range labels {
		service := makeService("labels", key)
		got := placement{
			onTemplate: service.Spec.Template.Labels[key] == value,
			onService:  service.Labels[key] == value,
		}
		if got != want {
			t.Errorf("label %s: got %+v, want %+v", key, got, want)
		}
	}
}
