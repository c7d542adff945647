/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// queue-proxy runs the serving container's readiness probe, so that probe moves to the agent, which forwards it to the
// model. Exec probes and liveness probes stay on the model if multi-container-probing allows it, and are removed
// otherwise.
func TestProbePlacement(t *testing.T) {
	const templateFormat = `
metadata:
  annotations: {bindings.sidenote.dev/without-probes: "true"}
spec:
  containers:
  - name: model
    image: model
    ports: [{name: http1, containerPort: 8000}]
    readinessProbe: {%s}
    livenessProbe: {httpGet: {path: /l, port: http1}}`

	// Each key is the model's readiness probe, and its value is the resulting readiness probe of the agent.
	tests := map[string]string{
		`httpGet: {path: /r, port: 8000}`:  `httpGet: {path: /r, port: 9081}`,
		`httpGet: {path: r, port: 8000}`:   `httpGet: {path: r, port: 9081}`,
		`httpGet: {path: /r}`:              `httpGet: {path: /r, port: 9081}`,
		`httpGet: {path: /r, port: http1}`: `httpGet: {path: /r, port: 9081}`,
		`httpGet: {path: /r, port: 8081}`:  `httpGet: {path: /r, port: 8081}`,
		`tcpSocket: {port: 8000}`:          `httpGet: {path: /readyz, port: 9082}`,
		`grpc: {port: 8000}`:               `grpc: {port: 9081}`,
		`exec: {command: ["true"]}`:        `httpGet: {path: /readyz, port: 9082}`,
		`tcpSocket: {}`:                    `httpGet: {path: /readyz, port: 9082}`,
		`tcpSocket: {port: 8081}`:          `tcpSocket: {port: 8081}`,
	}
	for _, multiContainerProbing := range []string{"enabled", "disabled"} {
		cluster := newTestCluster(t, "agent", map[string]string{"multi-container-probing": multiContainerProbing})
		for probe, wantProbe := range tests {
			t.Run(multiContainerProbing+"/"+probe, func(t *testing.T) {
				service := cluster.newService(t, fmt.Sprintf(templateFormat, probe))

				template := &cluster.mustInject(t, service, &v1beta1.LoggerSpec{}).Spec.Template

				// Parse the expected probe as part of a Service, so that it gets Knative Serving's defaults too.
				wantService := cluster.newService(t,
					`{spec: {containers: [{image: model, readinessProbe: {`+wantProbe+`}}]}}`)
				wantHandler := wantService.Spec.Template.Spec.Containers[0].ReadinessProbe.ProbeHandler
				if diff := cmp.Diff(wantHandler, agentContainer(template).ReadinessProbe.ProbeHandler); diff != "" {
					t.Errorf("unexpected agent readiness probe (-want, +got):\n%s", diff)
				}

				args := agentContainer(template).Args
				isForwarded := strings.HasPrefix(wantProbe, "httpGet") && strings.Contains(wantProbe, "9081")
				if slices.Contains(args, "--probe-path=/r") != isForwarded {
					t.Errorf("got arguments %q, want them to name the probe's path: %t", args, isForwarded)
				}

				model := modelContainer(template)
				if multiContainerProbing == "disabled" {
					if model.LivenessProbe != nil || model.ReadinessProbe != nil {
						t.Errorf("got model container %+v, want no probes", model)
					}
					return
				}
				if got := model.LivenessProbe.HTTPGet.Port; got != intstr.FromInt32(8000) {
					t.Errorf("got liveness probe port %#v, want the number 8000", got)
				}
				hasReadinessProbe := model.ReadinessProbe != nil
				if want := strings.HasPrefix(probe, "exec"); hasReadinessProbe != want {
					t.Errorf("model has a readiness probe: got %t, want %t", hasReadinessProbe, want)
				}
			})
		}
	}
}

// Without multi-container-probing, injection would have to remove these probes, so the user must opt in.
func TestRemovingProbesRequiresOptIn(t *testing.T) {
	for _, probe := range []string{"livenessProbe", "startupProbe", "readinessProbe"} {
		t.Run(probe, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", nil)
			service := cluster.newService(t,
				`{spec: {containers: [{image: model, `+probe+`: {exec: {command: ["true"]}}}]}}`)
			loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})

			assertTemplate(t, "without opt-in", &service.Spec.Template, cluster.admit(nil, service, &loggedService))
			err := cluster.checkInjectable(service, loggedService)
			assertErrorContains(t, err, probe)
			assertErrorContains(t, err, "multi-container-probing")
			assertErrorContains(t, err, bindings.WithoutProbesAnnotationKey)

			withOptIn := service.DeepCopy()
			withOptIn.Spec.Template.Annotations = map[string]string{bindings.WithoutProbesAnnotationKey: "true"}
			if !sidecar.HasAgent(cluster.admit(service, withOptIn, &loggedService)) {
				t.Error("with opt-in: got no agent, want one")
			}
		})
	}
}
