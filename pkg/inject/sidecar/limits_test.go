/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// By default, the agent requests 25m of CPU and 64Mi of memory, and has a memory limit of 512Mi.
func TestAgentResourcesSatisfyLimitRange(t *testing.T) {
	tests := map[string]struct {
		limitRangeItems string
		wantResources   string
	}{
		"no constraints": {
			limitRangeItems: `[]`,
			wantResources:   `{requests: {cpu: 25m, memory: 64Mi}, limits: {memory: 512Mi}}`,
		},
		"default CPU limit": {
			limitRangeItems: `[{type: Container, default: {cpu: 500m}, defaultRequest: {cpu: 100m},
				max: {cpu: 800m, memory: 1Gi}}]`,
			wantResources: `{requests: {cpu: 25m, memory: 64Mi}, limits: {cpu: 500m, memory: 512Mi}}`,
		},
		"minimum above the agent's resources": {
			limitRangeItems: `[{type: Container, min: {cpu: 100m, memory: 256Mi}}]`,
			wantResources:   `{requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 256Mi}}`,
		},
		"maximum below the agent's resources": {
			limitRangeItems: `[{type: Container, default: {memory: 48Mi}, max: {memory: 48Mi}}]`,
			wantResources:   `{requests: {cpu: 25m, memory: 48Mi}, limits: {memory: 48Mi}}`,
		},
		"default limit below the agent's request": {
			limitRangeItems: `[{type: Container, default: {cpu: 10m}}]`,
			wantResources:   `{requests: {cpu: 25m, memory: 64Mi}, limits: {cpu: 25m, memory: 512Mi}}`,
		},
		"limit to request ratio": {
			limitRangeItems: `[{type: Container, default: {cpu: 1}, maxLimitRequestRatio: {cpu: 4, memory: 1}}]`,
			wantResources:   `{requests: {cpu: 250m, memory: 128Mi}, limits: {cpu: 1, memory: 128Mi}}`,
		},
		"default above another item's maximum": {
			limitRangeItems: `[{type: Container, default: {cpu: 1}}, {type: Container, max: {cpu: 500m}}]`,
			wantResources:   `{requests: {cpu: 25m, memory: 64Mi}, limits: {cpu: 500m, memory: 512Mi}}`,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", nil)
			service := cluster.newService(t, minimalTemplate)
			loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})
			limitRange := fixture.FromYAML[corev1.LimitRange](`{spec: {limits: ` + test.limitRangeItems + `}}`)
			loggedService.Limits.Ranges = []*corev1.LimitRange{limitRange}

			agent := agentContainer(cluster.admit(nil, service, &loggedService))

			if agent == nil {
				t.Fatalf("agent was not injected: %v", cluster.checkInjectable(service, loggedService))
			}
			want := toJSON(t, fixture.FromYAML[corev1.ResourceRequirements](test.wantResources))
			if got := toJSON(t, agent.Resources); got != want {
				t.Errorf("got agent resources %s, want %s", got, want)
			}
		})
	}
}

// The model requests 1Gi of memory and has that limit.
func TestDefaultMemoryLimit(t *testing.T) {
	const (
		template    = `spec: {containers: [{image: model, resources: {limits: {memory: 1Gi}}}]}`
		limitsQuota = `quotas: [{spec: {hard: {limits.memory: 100Gi}}}]`
	)
	limitRange := func(item string) string { return `ranges: [{spec: {limits: [{` + item + `}]}}]` }

	tests := map[string]struct {
		// limits is a sidecar.NamespaceLimits in YAML.
		limits string
		// logger is a v1beta1.LoggerSpec in YAML.
		logger string
		// configLimit is memory-limit in config-agent.
		configLimit string
		// want is the agent's memory, as "request/limit".
		want string
	}{
		"no constraints":    {want: "64Mi/512Mi"},
		"quota on limits":   {limits: limitsQuota, want: "64Mi/128Mi"},
		"quota on requests": {limits: `quotas: [{spec: {hard: {requests.memory: 9Gi, memory: 9Gi}}}]`, want: "64Mi/512Mi"},
		"quota with room for only the small limit": {
			limits: `quotas: [{spec: {hard: {limits.memory: 2304Mi}}}]`,
			want:   "64Mi/128Mi",
		},
		"quota for jobs": {
			limits: `quotas: [{spec: {hard: {limits.memory: 9Gi}, scopes: [Terminating]}}]`,
			want:   "64Mi/512Mi",
		},
		"quota for a priority class": {
			limits: `quotas: [{spec: {hard: {limits.memory: 9Gi},
				scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: Exists}]}}}]`,
			want: "64Mi/128Mi",
		},

		"container maximum refuses": {limits: limitRange(`type: Container, max: {memory: 511Mi}`), want: "64Mi/128Mi"},
		"container maximum admits":  {limits: limitRange(`type: Container, max: {memory: 512Mi}`), want: "64Mi/512Mi"},
		"container default":         {limits: limitRange(`type: Container, default: {memory: 256Mi}`), want: "64Mi/512Mi"},
		"container ratio raises the request": {
			limits: limitRange(`type: Container, maxLimitRequestRatio: {memory: 4}`),
			want:   "64Mi/128Mi",
		},
		"container ratio admits": {
			limits: limitRange(`type: Container, maxLimitRequestRatio: {memory: 8}`),
			want:   "64Mi/512Mi",
		},
		"pod maximum refuses": {limits: limitRange(`type: Pod, max: {memory: 1535Mi}`), want: "64Mi/128Mi"},
		"pod maximum admits":  {limits: limitRange(`type: Pod, max: {memory: 1536Mi}`), want: "64Mi/512Mi"},
		"pod ratio refuses":   {limits: limitRange(`type: Pod, maxLimitRequestRatio: {memory: 1.4}`), want: "64Mi/128Mi"},
		"pod ratio admits":    {limits: limitRange(`type: Pod, maxLimitRequestRatio: {memory: 1.5}`), want: "64Mi/512Mi"},

		"logger sets the limit": {limits: limitsQuota, logger: `resources: {limits: {memory: 512Mi}}`, want: "64Mi/512Mi"},
		"config sets the limit": {limits: limitsQuota, configLimit: "512Mi", want: "64Mi/512Mi"},
		"logger sets the CPU":   {limits: limitsQuota, logger: `resources: {limits: {cpu: 1}}`, want: "64Mi/128Mi"},
		"logger sets a request": {logger: `resources: {requests: {memory: 256Mi}}`, want: "256Mi/512Mi"},
		"logger sets a request under a quota": {
			limits: limitsQuota,
			logger: `resources: {requests: {memory: 256Mi}}`,
			want:   "256Mi/256Mi",
		},
		"logger sets a request that meets the ratio": {
			limits: limitRange(`type: Container, maxLimitRequestRatio: {memory: 2}`),
			logger: `resources: {requests: {memory: 256Mi}}`,
			want:   "256Mi/512Mi",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", nil)
			if test.configLimit != "" {
				data := map[string]string{"image": "agent", "memory-limit": test.configLimit}
				agentConfig, err := config.NewAgentFromConfigMap(&corev1.ConfigMap{Data: data})
				if err != nil {
					t.Fatal(err)
				}
				cluster.config.Agent = agentConfig
			}
			service := cluster.newService(t, template)
			loggedService := newLoggedService(service, fixture.FromYAML[v1beta1.LoggerSpec]("{"+test.logger+"}"))
			loggedService.Limits = *fixture.FromYAML[sidecar.NamespaceLimits]("{" + test.limits + "}")

			agent := agentContainer(cluster.admit(nil, service, &loggedService))

			if agent == nil {
				t.Fatalf("agent was not injected: %v", cluster.checkInjectable(service, loggedService))
			}
			got := agent.Resources.Requests.Memory().String() + "/" + agent.Resources.Limits.Memory().String()
			if got != test.want {
				t.Errorf("got memory %s, want %s", got, test.want)
			}
		})
	}
}

// The agent must not be the reason why a model's pods are rejected. Here a pod requests 1025m of CPU without the agent
// (1 CPU for the model and 25m for queue-proxy) and 1050m with it.
func TestInjectionRespectsNamespaceCapacity(t *testing.T) {
	const template = `
spec:
  containers:
  - image: model
    resources: {requests: {cpu: 1, memory: 1Gi}, limits: {memory: 1Gi}}`

	tests := map[string]struct {
		// limits is a sidecar.NamespaceLimits in YAML.
		limits string
		// wantError is empty if the agent must be injected.
		wantError string
	}{
		"ample quota": {
			limits: `quotas: [{spec: {hard: {requests.cpu: 3}}}]`,
		},
		"one pod fits only without the agent": {
			limits:    `quotas: [{spec: {hard: {requests.cpu: 1030m}}}]`,
			wantError: "would exceed",
		},
		"short resource name": {
			limits:    `quotas: [{spec: {hard: {cpu: 1030m}}}]`,
			wantError: "would exceed",
		},
		"rollout fits only without the agent": {
			limits:    `quotas: [{spec: {hard: {requests.cpu: 2060m}}}]`,
			wantError: "would exceed",
		},
		"model does not fit either way": {
			limits: `quotas: [{spec: {hard: {requests.cpu: 1}}}]`,
		},
		"quota mostly used": {
			limits:    `quotas: [{spec: {hard: {requests.cpu: 9}}, status: {used: {requests.cpu: 7970m}}}]`,
			wantError: "would exceed",
		},
		"quota used by other pods": {
			limits:    `quotas: [{spec: {hard: {requests.cpu: 3085m}}, status: {used: {requests.cpu: 1025m}}}]`,
			wantError: "would exceed",
		},
		"quota used by the model, next Revision fits": {
			limits: `{hasRunningPods: true,
				quotas: [{spec: {hard: {requests.cpu: 3085m}}, status: {used: {requests.cpu: 1025m}}}]}`,
		},
		"quota used by the model, next Revision does not fit": {
			limits: `{hasRunningPods: true,
				quotas: [{spec: {hard: {requests.cpu: 2065m}}, status: {used: {requests.cpu: 1025m}}}]}`,
			wantError: "would exceed",
		},
		"memory quota": {
			limits:    `quotas: [{spec: {hard: {requests.memory: 1050Mi, pods: 1}}}]`,
			wantError: "requests.memory",
		},
		"quota requires a CPU limit": {
			limits:    `quotas: [{spec: {hard: {limits.cpu: 100}}}]`,
			wantError: "limits.cpu",
		},
		"LimitRange supplies the required CPU limit": {
			limits: `{quotas: [{spec: {hard: {limits.cpu: 100}}}],
				ranges: [{spec: {limits: [{type: Container, default: {cpu: 1}}]}}]}`,
		},
		"quota scope excludes the model": {
			limits: `quotas: [{spec: {hard: {cpu: 1030m}, scopes: [Terminating]}}]`,
		},
		"quota scope includes the model": {
			limits:    `quotas: [{spec: {hard: {cpu: 1030m}, scopes: [NotTerminating]}}]`,
			wantError: "would exceed",
		},
		"pod maximum too low": {
			limits:    `ranges: [{spec: {limits: [{type: Pod, max: {memory: 1100Mi}}]}}]`,
			wantError: "LimitRange",
		},
		"pod maximum high enough": {
			limits: `ranges: [{spec: {limits: [{type: Pod, max: {memory: 2Gi}}]}}]`,
		},
		"container maximum too low for an agent": {
			limits:    `ranges: [{spec: {limits: [{type: Container, default: {memory: 8Mi}, max: {memory: 8Mi}}]}}]`,
			wantError: "LimitRange",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, "agent", nil)
			service := cluster.newService(t, template)
			loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})
			loggedService.Limits = *fixture.FromYAML[sidecar.NamespaceLimits](test.limits)
			wantAgent := test.wantError == ""

			err := cluster.checkInjectable(service, loggedService)
			if !wantAgent {
				assertErrorContains(t, err, test.wantError)
			} else if err != nil {
				t.Errorf("got error %v, want nil", err)
			}

			if got := sidecar.HasAgent(cluster.admit(nil, service, &loggedService)); got != wantAgent {
				t.Errorf("HasAgent: got %t, want %t", got, wantAgent)
			}
		})
	}
}

// With min-scale 2, a rollout runs four pods. They fit into a quota of 4100m only without their agents.
func TestCapacityCheckCountsMinScale(t *testing.T) {
	for minScale, wantAgent := range map[string]bool{"1": true, "2": false} {
		cluster := newTestCluster(t, "agent", nil)
		service := cluster.newService(t, `
metadata: {annotations: {autoscaling.knative.dev/min-scale: "`+minScale+`"}}
spec: {containers: [{image: model, resources: {requests: {cpu: 1}}}]}`)
		loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})
		loggedService.Limits = *fixture.FromYAML[sidecar.NamespaceLimits](
			`quotas: [{spec: {hard: {requests.cpu: 4100m}}}]`)

		if got := sidecar.HasAgent(cluster.admit(nil, service, &loggedService)); got != wantAgent {
			t.Errorf("HasAgent with min-scale %s: got %t, want %t", minScale, got, wantAgent)
		}
	}
}

// The model requests 1 CPU, and the agent 25m. Each quota has room for one more pod of 1025m or of 1200m, but no more.
func TestCapacityCheckFollowsQueueProxyAndScopes(t *testing.T) {
	const (
		exceeds, unknown = "would exceed", "could not judge"
		high             = "priorityClassName: high"
	)
	priority := func(operator string) string {
		return "cpu: 1030m}, scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: " + operator + "}]"
	}
	for name, test := range map[string]struct {
		quota, annotation, pod string
		hasDefaults            bool
		wantError, wantWarning string
	}{
		"default request":   {quota: "cpu: 1210m"},
		"annotation":        {quota: "cpu: 1210m", annotation: "cpu-resource-request: 200m", wantError: exceeds},
		"percentage":        {quota: "cpu: 1210m", annotation: "resource-percentage: '20'", wantWarning: unknown},
		"no memory":         {quota: "memory: 410Mi"},
		"resource defaults": {quota: "memory: 410Mi", hasDefaults: true, wantError: exceeds},
		"its class":         {quota: priority("In, values: [high]"), pod: high, wantError: exceeds},
		"another class":     {quota: priority("In, values: [low]"), pod: high},
		"not another class": {quota: priority("NotIn, values: [low]"), pod: high, wantError: exceeds},
		"not its class":     {quota: priority("NotIn, values: [high]"), pod: high},
		"any class":         {quota: priority("Exists"), pod: high, wantError: exceeds},
		"no class":          {quota: priority("DoesNotExist"), pod: high},
		"a default class":   {quota: priority("In, values: [high]"), wantWarning: unknown},
		"room in any class": {quota: strings.Replace(priority("Exists"), "1030m", "9", 1)},
		"only jobs":         {quota: strings.Replace(priority("Exists"), "PriorityClass", "Terminating", 1)},
		"all but jobs":      {quota: strings.Replace(priority("Exists"), "PriorityClass", "NotTerminating", 1), wantError: exceeds},
	} {
		features := map[string]string{"kubernetes.podspec-priorityclassname": "enabled"}
		if test.hasDefaults {
			features["queueproxy.resource-defaults"] = "enabled"
		}
		if test.annotation != "" {
			test.annotation = "queue.sidecar.serving.knative.dev/" + test.annotation
		}
		cluster := newTestCluster(t, "agent", features)
		service := cluster.newService(t, "{metadata: {annotations: {"+test.annotation+"}}, "+
			"spec: {containers: [{image: model, resources: {requests: {cpu: 1}}}], "+test.pod+"}}")
		loggedService := newLoggedService(service, &v1beta1.LoggerSpec{})
		loggedService.Limits = *fixture.FromYAML[sidecar.NamespaceLimits](
			"{hasRunningPods: true, quotas: [{spec: {hard: {" + test.quota + "}}}]}")

		err := cluster.checkInjectable(service, loggedService)
		if (err == nil) != (test.wantError == "") || !strings.Contains(fmt.Sprint(err), test.wantError) {
			t.Errorf("%s: got the error %v, want %q", name, err, test.wantError)
		}
		warning := sidecar.CapacityWarning(&service.Spec.Template, cluster.desiredAgent(loggedService))
		if (warning == "") != (test.wantWarning == "") || !strings.Contains(warning, test.wantWarning) {
			t.Errorf("%s: got the warning %q, want %q", name, warning, test.wantWarning)
		}
	}
}
