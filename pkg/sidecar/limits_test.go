/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

// An agent without resources of its own asks for 25m of CPU and 64Mi of memory, and is limited to 128Mi.
func TestTheAgentFitsIntoALimitRange(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	for items, want := range map[string]string{
		`[]`: `{requests: {cpu: 25m, memory: 64Mi}, limits: {memory: 128Mi}}`,
		`[{type: Container, default: {cpu: 500m}, defaultRequest: {cpu: 100m}, max: {cpu: 800m, memory: 1Gi}}]`: `{requests: {cpu: 25m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}`,
		`[{type: Container, min: {cpu: 100m, memory: 256Mi}}]`:                                                  `{requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 256Mi}}`,
		`[{type: Container, default: {memory: 48Mi}, max: {memory: 48Mi}}]`:                                     `{requests: {cpu: 25m, memory: 48Mi}, limits: {memory: 48Mi}}`,
		`[{type: Container, default: {cpu: 10m}}]`:                                                              `{requests: {cpu: 25m, memory: 64Mi}, limits: {cpu: 25m, memory: 128Mi}}`,
		`[{type: Container, default: {cpu: 1}, maxLimitRequestRatio: {cpu: 4, memory: 1}}]`:                     `{requests: {cpu: 250m, memory: 128Mi}, limits: {cpu: 1, memory: 128Mi}}`,
		`[{type: Container, default: {cpu: 1}}, {type: Container, max: {cpu: 500m}}]`:                           `{requests: {cpu: 25m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}`,
	} {
		service := c.service(t, `{spec: {containers: [{image: model}]}}`)
		subject := subjectOf(service, &v1beta1.LoggerSpec{})
		subject.Limits.Ranges = []*corev1.LimitRange{fixture.FromYAML[corev1.LimitRange](`{spec: {limits: ` + items + `}}`)}
		agent := agentOf(c.admit(nil, service, &subject))
		if agent == nil {
			t.Errorf("%s: there is no agent: %v", items, sidecar.CheckInjectable(c.of(service), &service.Spec.Template, c.agent(subject)))
			continue
		}
		if got, want := written(t, agent.Resources), written(t, fixture.FromYAML[corev1.ResourceRequirements](want)); got != want {
			t.Errorf("%s: the agent has %s, want %s", items, got, want)
		}
	}
}

// The model asks for 1 CPU and 1Gi, and queue-proxy for 25m. Where it couldn't run either, the agent changes nothing.
func TestTheAgentTakesNoRoomOfTheModel(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	for limits, want := range map[string]string{
		`{quotas: [{spec: {hard: {requests.cpu: 3}}}]}`:                                                                     "",
		`{quotas: [{spec: {hard: {requests.cpu: 1030m}}}]}`:                                                                 "no room",
		`{quotas: [{spec: {hard: {cpu: 1030m}}}]}`:                                                                          "no room",
		`{quotas: [{spec: {hard: {requests.cpu: 2060m}}}]}`:                                                                 "no room",
		`{quotas: [{spec: {hard: {requests.cpu: 1}}}]}`:                                                                     "",
		`{quotas: [{spec: {hard: {requests.cpu: 9}}, status: {used: {requests.cpu: 7970m}}}]}`:                              "no room",
		`{quotas: [{spec: {hard: {requests.cpu: 3085m}}, status: {used: {requests.cpu: 1025m}}}]}`:                          "no room",
		`{hasRunningPods: true, quotas: [{spec: {hard: {requests.cpu: 3085m}}, status: {used: {requests.cpu: 1025m}}}]}`:    "",
		`{hasRunningPods: true, quotas: [{spec: {hard: {requests.cpu: 2065m}}, status: {used: {requests.cpu: 1025m}}}]}`:    "no room",
		`{quotas: [{spec: {hard: {requests.memory: 1050Mi, pods: 1}}}]}`:                                                    "requests.memory",
		`{quotas: [{spec: {hard: {limits.cpu: 100}}}]}`:                                                                     "limits.cpu",
		`{quotas: [{spec: {hard: {limits.cpu: 100}}}], ranges: [{spec: {limits: [{type: Container, default: {cpu: 1}}]}}]}`: "",
		`{quotas: [{spec: {hard: {cpu: 1030m}, scopes: [Terminating]}}]}`:                                                   "",
		`{quotas: [{spec: {hard: {cpu: 1030m}, scopes: [NotTerminating]}}]}`:                                                "no room",
		`{ranges: [{spec: {limits: [{type: Pod, max: {memory: 1100Mi}}]}}]}`:                                                "LimitRange",
		`{ranges: [{spec: {limits: [{type: Pod, max: {memory: 2Gi}}]}}]}`:                                                   "",
		`{ranges: [{spec: {limits: [{type: Container, default: {memory: 8Mi}, max: {memory: 8Mi}}]}}]}`:                     "LimitRange",
	} {
		service := c.service(t, `{spec: {containers: [{image: model, resources: {requests: {cpu: 1, memory: 1Gi}, limits: {memory: 1Gi}}}]}}`)
		subject := subjectOf(service, &v1beta1.LoggerSpec{})
		subject.Limits = *fixture.FromYAML[sidecar.NamespaceLimits](limits)
		err := sidecar.CheckInjectable(c.of(service), &service.Spec.Template, c.agent(subject))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: the obstacle is %v, want %q", limits, err, want)
		}
		if got := sidecar.HasAgent(c.admit(nil, service, &subject)); got != (want == "") {
			t.Errorf("%s: there is an agent: %v", limits, got)
		}
	}
}

// A quota of 4100m has room for two replicas and for two more of the next Revision, and not with four agents.
func TestEachReplicaNeedsRoomForItsAgent(t *testing.T) {
	c := clusterWith(t, "agent", nil)
	for replicas, want := range map[string]bool{"1": true, "2": false} {
		service := c.service(t, `{metadata: {annotations: {autoscaling.knative.dev/min-scale: "`+replicas+`"}}, spec: {containers: [{image: model, resources: {requests: {cpu: 1}}}]}}`)
		subject := subjectOf(service, &v1beta1.LoggerSpec{})
		subject.Limits = *fixture.FromYAML[sidecar.NamespaceLimits](`{quotas: [{spec: {hard: {requests.cpu: 4100m}}}]}`)
		if got := sidecar.HasAgent(c.admit(nil, service, &subject)); got != want {
			t.Errorf("%s replicas: there is an agent: %v", replicas, got)
		}
	}
}
