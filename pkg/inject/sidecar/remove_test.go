/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// Sidenote owns the model's $PORT variable, and the agent container except for its port and readiness probe.
func TestEditsToInjectedFieldsAreDiscarded(t *testing.T) {
	cluster := newTestCluster(t, "agent:v1", nil)
	service := cluster.newService(t,
		`{spec: {containers: [{image: "model:v1", env: [{name: A, value: "1"}], ports: [{containerPort: 9000}]}]}}`)
	loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})
	stored := cluster.mustInject(t, service, &v1beta1.LoggerSpec{})

	edits := map[string]func(model, agent *corev1.Container){
		"agent image": func(_, agent *corev1.Container) {
			agent.Image = "mirror/agent:v1"
		},
		"agent environment": func(_, agent *corev1.Container) {
			agent.Env = append(agent.Env, corev1.EnvVar{Name: "B", Value: "2"})
		},
		"agent limits": func(_, agent *corev1.Container) {
			agent.Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}
		},
		"model PORT variable": func(model, _ *corev1.Container) {
			model.Env[1].Value = "1"
		},
	}
	for name, edit := range edits {
		incoming := stored.DeepCopy()
		edit(&incoming.Spec.Template.Spec.Containers[0], agentContainer(&incoming.Spec.Template))
		assertTemplate(t, name, &stored.Spec.Template, cluster.admit(stored, incoming, &loggedService))
	}
}

// A user exports a logged Service, edits the manifest, and creates another Service from it. No stored template shows
// what the user has changed.
func TestEditsToCopiedAgentApplyToModel(t *testing.T) {
	cluster := newTestCluster(t, "agent:v1", nil)
	service := cluster.newService(t, `
spec:
  containers:
  - image: model:v1
    ports: [{containerPort: 9000}]
    readinessProbe: {httpGet: {path: /ready}}`)
	copied := cluster.mustInject(t, service, &v1beta1.LoggerSpec{})
	agent := agentContainer(&copied.Spec.Template)
	agent.Ports[0].ContainerPort = 7000
	agent.ReadinessProbe.HTTPGet.Path = "/loaded"

	got := cluster.removeAgent(copied, &copied.Spec.Template)

	want := service.DeepCopy()
	cluster.setDefaults(want)
	model := &want.Spec.Template.Spec.Containers[0]
	model.Ports[0].ContainerPort = 7000
	model.ReadinessProbe.HTTPGet.Path = "/loaded"
	assertTemplate(t, "ExtractUserTemplate", &want.Spec.Template, got)
}

// A user's edits to the model in an injected template take precedence over the recorded template, even for fields that
// injection changed.
func TestEditsToModelAreMerged(t *testing.T) {
	cluster := newTestCluster(t, "agent:v1", map[string]string{"multi-container-probing": "enabled"})
	service := cluster.newService(t, `
spec:
  containers:
  - name: model
    image: model:v1
    ports: [{name: http1, containerPort: 9000}]
    livenessProbe: {httpGet: {path: /live, port: http1}}
    readinessProbe: {httpGet: {path: /ready}}`)
	loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})
	stored := cluster.mustInject(t, service, &v1beta1.LoggerSpec{})

	tests := map[string]struct {
		// edit is applied to the model in both the injected template and the expected user's template.
		edit func(model *corev1.Container)
		// dropAgent also removes the agent container from the incoming template.
		dropAgent bool
	}{
		"replace readiness probe": {
			edit: func(model *corev1.Container) {
				model.ReadinessProbe = &corev1.Probe{SuccessThreshold: 1}
				model.ReadinessProbe.TCPSocket = &corev1.TCPSocketAction{Port: intstr.FromInt32(9000)}
			},
		},
		"change liveness probe period": {
			edit: func(model *corev1.Container) { model.LivenessProbe.PeriodSeconds = 7 },
		},
		"rename model": {
			edit: func(model *corev1.Container) { model.Name = "iris" },
		},
		"replace container list": {
			edit:      func(model *corev1.Container) { *model = corev1.Container{Name: "model", Image: "model:v2"} },
			dropAgent: true,
		},
		"change image and drop agent": {
			edit:      func(model *corev1.Container) { model.Image = "model:v2" },
			dropAgent: true,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			incoming := stored.DeepCopy()
			pod := &incoming.Spec.Template.Spec
			test.edit(&pod.Containers[0])
			if test.dropAgent {
				pod.Containers = pod.Containers[:1]
			}
			cluster.setDefaults(incoming)

			want := service.DeepCopy()
			test.edit(&want.Spec.Template.Spec.Containers[0])
			cluster.setDefaults(want)

			assertTemplate(t, "without a binding", &want.Spec.Template, cluster.admit(stored, incoming, nil))
			got := cluster.removeAgent(want, cluster.admit(stored, incoming, &loggedService))
			assertTemplate(t, "with a binding", &want.Spec.Template, got)
		})
	}
}

func TestInvalidInjectionRecordIsIgnored(t *testing.T) {
	cluster := newTestCluster(t, "agent", nil)
	annotations := []string{
		``,
		`x`,
		`{}`,
		`[]`,
		`null`,
		`{"template":{}}`,
		`{"template":{"spec":{"containers":[{"name":"a"}]}},"agent":{}}`,
		`{"template":{"spec":{"containers":[{"name":"a"},{"name":"b"}]}},"agent":{"image":"x"}}`,
	}
	for _, annotation := range annotations {
		service := cluster.newService(t, minimalTemplate)
		template := service.Spec.Template.DeepCopy()
		template.Annotations = map[string]string{bindings.RecordAnnotationKey: annotation}

		if record := sidecar.GetInjectionRecord(template); record != nil {
			t.Errorf("annotation %q: got record %+v, want nil", annotation, record)
		}
		assertTemplate(t, "annotation "+annotation, &service.Spec.Template, cluster.removeAgent(service, template))
	}
}
