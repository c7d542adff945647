/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconcilertest

import (
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// AgentImage is the image of the container that WithAgent adds.
const AgentImage = "agent:v1"

// Option modifies a test object.
type Option[T any] func(*T)

// ServiceOption modifies a Knative Service.
type ServiceOption = Option[servingv1.Service]

// Apply applies the options to object, in order, and returns it.
func Apply[T any](object *T, options ...Option[T]) *T {
	for _, option := range options {
		option(object)
	}
	return object
}

// WithPatch applies merge patches, as fixture.Patched does.
func WithPatch[T any](patches ...string) Option[T] {
	return func(object *T) { *object = *fixture.Patched(object, patches...) }
}

// WithServicePatch is WithPatch for a Knative Service.
var WithServicePatch = WithPatch[servingv1.Service]

const agentContainer = `
name: sidenote-agent
image: ` + AgentImage + `
readinessProbe: {httpGet: {path: /readyz, port: 9082}}
ports: [{containerPort: 9081}]
env: [{name: SIDENOTE_CPU_REQUEST, value: "1"}]
resources: {requests: {cpu: 25m, memory: 64Mi}, limits: {memory: 512Mi}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}`

// WithAgent adds the injection record, and an agent container with exactly these arguments in front of a model on the
// default port. It does not call sidecar.Inject, whose result it is compared with.
func WithAgent(args ...string) ServiceOption {
	return func(service *servingv1.Service) {
		addRecord(service, &sidecar.ContainerOptions{Image: AgentImage, SettingsVersion: agentconfig.SettingsVersion})

		agent := fixture.FromYAML[corev1.Container](agentContainer)
		agent.Args = append([]string{"--injected=true", "--listen="}, args...)
		pod := &service.Spec.Template.Spec
		pod.Containers[0].Ports = nil
		pod.Containers[0].Env = append(pod.Containers[0].Env, corev1.EnvVar{Name: "PORT", Value: "8080"})
		pod.Containers = append(pod.Containers, *agent)
	}
}

// WithoutAgent adds an injection record that has no agent.
func WithoutAgent(service *servingv1.Service) {
	addRecord(service, nil)
}

func addRecord(service *servingv1.Service, agent *sidecar.ContainerOptions) {
	template := &service.Spec.Template
	record, _ := json.Marshal(sidecar.InjectionRecord{Template: *template, Agent: agent}) // API types always marshal.
	metav1.SetMetaDataAnnotation(&template.ObjectMeta, bindings.RecordAnnotationKey, string(record))
}

// WithReadyRevision sets the generation, and the status in which that generation's Revision serves all traffic.
func WithReadyRevision(generation int) ServiceOption {
	return func(service *servingv1.Service) {
		WithServicePatch(fmt.Sprintf(`
metadata: {generation: %[2]d}
status:
  observedGeneration: %[2]d
  conditions: [{type: Ready, status: "True"}]
  url: http://%[1]s.example.com
  address: {url: http://%[1]s.models.svc.cluster.local}
  latestCreatedRevisionName: %[1]s-%05[2]d
  latestReadyRevisionName: %[1]s-%05[2]d
  traffic: [{revisionName: %[1]s-%05[2]d, latestRevision: true, percent: 100}]`, service.Name, generation))(service)
	}
}
