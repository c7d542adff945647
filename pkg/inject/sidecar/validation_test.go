/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

func TestCheckInjectableRejects(t *testing.T) {
	tests := map[string]struct {
		template  string
		wantError string
	}{
		"KServe logger": {
			template: `{metadata: {annotations: {internal.serving.kserve.io/logger: "true"}},
				spec: {containers: [{image: model}]}}`,
			wantError: "internal.serving.kserve.io/logger",
		},
		"KServe batcher": {
			template: `{metadata: {annotations: {internal.serving.kserve.io/batcher: "true"}},
				spec: {containers: [{image: model}]}}`,
			wantError: "same port",
		},
		"model uses the agent's port": {
			template:  `{spec: {containers: [{image: model, ports: [{containerPort: 9081}]}]}}`,
			wantError: "9081",
		},
		"model uses the agent's admin port": {
			template:  `{spec: {containers: [{image: model, ports: [{containerPort: 9082}]}]}}`,
			wantError: "9082",
		},
		"reserved container name": {
			template:  `{spec: {containers: [{image: model, ports: [{}]}, {name: sidenote-agent, image: agent}]}}`,
			wantError: "rename",
		},
		"reserved volume name": {
			template:  `{spec: {containers: [{image: model}], volumes: [{name: sidenote-spool, emptyDir: {}}]}}`,
			wantError: "rename",
		},
		"injection record exceeds the annotation limit": {
			template:  `{spec: {containers: [{image: model, args: ["` + strings.Repeat("x", 250<<10) + `"]}]}}`,
			wantError: "too large",
		},
		"no serving container": {
			template:  `{spec: {containers: [{name: a, image: a}, {name: b, image: b}]}}`,
			wantError: "Knative Serving would reject",
		},
		"invalid image": {
			template:  `{spec: {containers: [{image: "no image!"}]}}`,
			wantError: "Knative Serving would reject",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", nil)
			service := cluster.newService(t, test.template)
			loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})

			assertErrorContains(t, cluster.checkInjectable(service, loggedService), test.wantError)
			assertTemplate(t, "no agent injected", &service.Spec.Template, cluster.admit(nil, service, &loggedService))
		})
	}
}
