/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func parseResources(t *testing.T, resourcesYAML string) *corev1.ResourceRequirements {
	t.Helper()
	resources := new(corev1.ResourceRequirements)
	if err := yaml.UnmarshalStrict([]byte(resourcesYAML), resources); err != nil {
		t.Fatal(err)
	}
	return resources
}

func TestWithResources(t *testing.T) {
	tests := map[string]struct {
		configData map[string]string
		overrides  string
		want       string
	}{
		"no overrides": {
			overrides: `{}`,
			want:      `{limits: {memory: 512Mi}, requests: {cpu: 25m, memory: 64Mi}}`,
		},
		"CPU limit": {
			overrides: `{limits: {cpu: 800m}}`,
			want:      `{limits: {cpu: 800m, memory: 512Mi}, requests: {cpu: 25m, memory: 64Mi}}`,
		},
		"CPU limit below the default request": {
			overrides: `{limits: {cpu: 10m}}`,
			want:      `{limits: {cpu: 10m, memory: 512Mi}, requests: {cpu: 10m, memory: 64Mi}}`,
		},
		"CPU above the cluster's default limit": {
			configData: map[string]string{"cpu-limit": "1"},
			overrides:  `{requests: {cpu: 2}, limits: {cpu: 4}}`,
			want:       `{limits: {cpu: 4, memory: 512Mi}, requests: {cpu: 2, memory: 64Mi}}`,
		},
		"higher memory limit": {
			overrides: `{limits: {memory: 1Gi}}`,
			want:      `{limits: {memory: 1Gi}, requests: {cpu: 25m, memory: 64Mi}}`,
		},
		"memory limit below the default request": {
			overrides: `{limits: {memory: 32Mi}}`,
			want:      `{limits: {memory: 32Mi}, requests: {cpu: 25m, memory: 32Mi}}`,
		},
		"ephemeral storage": {
			overrides: `{requests: {ephemeral-storage: 1Gi}, limits: {ephemeral-storage: 2Gi}}`,
			want: `{limits: {ephemeral-storage: 2Gi, memory: 512Mi},
				requests: {cpu: 25m, ephemeral-storage: 1Gi, memory: 64Mi}}`,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			defaults := mustParseAgent(t, test.configData)
			originalResources := defaults.Resources.DeepCopy()

			agent, errs := defaults.WithResources(parseResources(t, test.overrides))
			if errs != nil {
				t.Fatal(errs)
			}

			if diff := cmp.Diff(parseResources(t, test.want), &agent.Resources); diff != "" {
				t.Errorf("unexpected resources (-want, +got): %s", diff)
			}
			if diff := cmp.Diff(originalResources, &defaults.Resources); diff != "" {
				t.Errorf("the receiver was modified (-want, +got): %s", diff)
			}
		})
	}
}

func TestWithResourcesNil(t *testing.T) {
	agent, errs := defaultAgent().WithResources(nil)
	if errs != nil {
		t.Fatal(errs)
	}
	if got, want := agent.PayloadBytesLimit(), int64(64*mebibyte); got != want {
		t.Errorf("got payload limit %d, want %d", got, want)
	}
}

func TestWithResourcesErrors(t *testing.T) {
	tests := map[string]struct {
		configData map[string]string
		overrides  string
		wantPath   string
		wantErr    string
	}{
		"GPU": {
			overrides: `{limits: {nvidia.com/gpu: 1}}`,
			wantPath:  "limits.nvidia.com/gpu",
			wantErr:   "must be cpu, memory or ephemeral-storage",
		},
		"resource claim": {
			overrides: `{claims: [{name: gpu}]}`,
			wantPath:  "claims",
			wantErr:   "must not set",
		},
		"zero CPU": {
			overrides: `{requests: {cpu: 0}}`,
			wantPath:  "requests.cpu",
			wantErr:   "must be greater than 0",
		},
		"negative memory": {
			overrides: `{limits: {memory: -1Gi}}`,
			wantPath:  "limits.memory",
			wantErr:   "must be greater than 0",
		},
		"memory limit too low": {
			overrides: `{limits: {memory: 31Mi}}`,
			wantPath:  "limits.memory",
			wantErr:   "must be at least 32Mi",
		},
		"memory limit too high": {
			overrides: `{limits: {memory: 2Ti}}`,
			wantPath:  "limits.memory",
			wantErr:   "must be at most 1Ti",
		},
		"request exceeds the overridden limit": {
			overrides: `{requests: {cpu: 2}, limits: {cpu: 1}}`,
			wantPath:  "requests.cpu",
			wantErr:   "must not exceed the limit 1",
		},
		"request exceeds the default limit": {
			overrides: `{requests: {memory: 1Gi}}`,
			wantPath:  "requests.memory",
			wantErr:   "must not exceed the limit 512Mi: lower the request or raise limits.memory",
		},
		"memory limit too low for the payload size": {
			configData: map[string]string{"max-payload-bytes": "4000000"},
			overrides:  `{limits: {memory: 32Mi}}`,
			wantPath:   "limits.memory",
			wantErr:    "max-payload-bytes 4000000 is too large",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, errs := mustParseAgent(t, test.configData).WithResources(parseResources(t, test.overrides))
			if errs == nil {
				t.Fatal("got nil, want an error")
			}
			assertErrorContains(t, errs, ": "+test.wantPath)
			assertErrorContains(t, errs, test.wantErr)
		})
	}
}
