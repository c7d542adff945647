/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

// An upgrade of Sidenote must build the same template of the same InferenceService, or it rolls every model.
func TestTheTemplateStaysTheSame(t *testing.T) {
	const probes = "readinessProbe: {httpGet: {path: /ready}}, livenessProbe: {httpGet: {path: /live}}"
	is := InferenceService(`
metadata: {annotations: {owner: null, version: null, features.knative.dev/http-full-duplex: enabled}}
spec:
  predictor:
    containers: [{image: model:v1, ports: [{name: h2c, containerPort: 9000}], ` + probes + `}, {image: tokenizer:v1}]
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
  transformer: {containers: [{image: transformer:v1}]}`)
	for component, want := range map[v1beta1.ComponentType]string{
		v1beta1.PredictorComponent: `
metadata:
  annotations: {autoscaling.knative.dev/min-scale: "1", autoscaling.knative.dev/max-scale: "3", autoscaling.knative.dev/target: "50", autoscaling.knative.dev/metric: rps}
spec:
  containers:
  - {name: kfserving-container, image: model:v1, ports: [{name: h2c, containerPort: 9000}], ` + probes + `}
  - {name: kfserving-container-2, image: tokenizer:v1}
  containerConcurrency: 4
  timeoutSeconds: 60
  responseStartTimeoutSeconds: 50
  idleTimeoutSeconds: 40
  serviceAccountName: trainer
  enableServiceLinks: true`,
		v1beta1.TransformerComponent: `
spec:
  containers:
  - name: kfserving-container
    image: transformer:v1
    args: [--model_name, my-model, --predictor_host, my-model-predictor-default.models, --http_port, "8080"]
    env: [{name: PREDICTOR_HOST, value: my-model-predictor-default.models}]
    ports: [{containerPort: 8080}]
  enableServiceLinks: false`,
	} {
		wanted := FromYAML[sidecar.Template](want, Annotations("team: ai-platform, features.knative.dev/http-full-duplex: enabled"),
			"metadata: {labels: {serving.kubeflow.org/inferenceservice: my-model, serving.kubeflow.org/component: "+string(component)+"}}")
		if diff := cmp.Diff(wanted, MakeTemplate(NewComponent(is, component))); diff != "" {
			t.Errorf("%s (-want, +got): %s", component, diff)
		}
	}
}

func TestAnnotationsAndLabelsGoWhereKnativeReadsThem(t *testing.T) {
	type places struct{ template, service bool }
	nowhere, template, service := places{}, places{template: true}, places{service: true}
	for entry, want := range map[[2]string]places{
		{"annotations", "autoscaling.knative.dev/target"}:                         template,
		{"annotations", "queue.sidecar.serving.knative.dev/cpu-resource-request"}: template,
		{"annotations", "features.knative.dev/http-full-duplex"}:                  template,
		{"annotations", "serving.knative.dev/progress-deadline"}:                  template,
		{"annotations", "serving.knative.dev/rollout-duration"}:                   service,
		{"annotations", "serving.knative.dev/creator"}:                            nowhere,
		{"annotations", "team"}:                                                   template,
		{"annotations", "cluster-autoscaler.kubernetes.io/safe-to-evict"}:         template,
		{"annotations", "internal.serving.kserve.io/logger"}:                      nowhere,
		{"annotations", "kubectl.kubernetes.io/last-applied-configuration"}:       nowhere,
		{"annotations", "notautoscaling.knative.dev/target"}:                      nowhere,
		{"annotations", "serving.kubeflow.org/autoscalerClass"}:                   nowhere,
		{"annotations", "networking.knative.dev/visibility"}:                      nowhere,
		{"labels", "networking.knative.dev/visibility"}:                           service,
		{"labels", "app.kubernetes.io/name"}:                                      template,
		{"labels", "team"}:                                                        template,
		{"labels", "kueue.x-k8s.io/queue-name"}:                                   template,
		{"labels", "serving.kserve.io/x"}:                                         nowhere,
		{"labels", "serving.kubeflow.org/inferenceservice"}:                       nowhere,
	} {
		key := entry[1]
		made, _ := DesiredService(t.Context(), NewComponent(InferenceService("metadata: {"+entry[0]+": {"+key+": given}}"), v1beta1.PredictorComponent), nil, nil, nil)
		got := places{made.Spec.Template.Annotations[key] == "given", made.Annotations[key] == "given"}
		if entry[0] == "labels" {
			got = places{made.Spec.Template.Labels[key] == "given", made.Labels[key] == "given"}
		}
		if got != want {
			t.Errorf("%s goes to %+v, want %+v", entry, got, want)
		}
	}
}
