/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package chart

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/Masterminds/semver/v3"
	helmchart "helm.sh/helm/v4/pkg/chart"
	"helm.sh/helm/v4/pkg/chart/common"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/engine"
)

// onKubernetes renders a chart as "helm install" does on a cluster of the given version.
func onKubernetes(version string) renderFunc {
	return func(chart helmchart.Charter, values common.Values) (map[string]string, error) {
		constraint, err := semver.NewConstraint(cmp.Or(chart.(*chartv2.Chart).Metadata.KubeVersion, "*"))
		if err != nil {
			return nil, err
		}
		if !constraint.Check(semver.MustParse(version)) {
			return nil, fmt.Errorf("chart requires kubeVersion %s", constraint)
		}
		values["Capabilities"] = &common.Capabilities{KubeVersion: common.KubeVersion{Version: version}}
		return engine.Render(chart, values)
	}
}

func TestKubernetesVersions(t *testing.T) {
	tests := []struct {
		chart, version, values string
		// wantErr is a part of the error, or empty if the chart installs.
		wantErr string
	}{
		{chart: "sidenote-table", version: "v1.29.0"},
		{chart: "sidenote", version: "v1.34.0-eks-113cf36"},
		{chart: "sidenote", version: "v1.33.5", wantErr: "set kubernetesMinVersion"},
		{chart: "sidenote", version: "v1.33.5", values: "kubernetesMinVersion: 1.33.0"},
		{chart: "sidenote", version: "v1.30.0-gke.1", values: "kubernetesMinVersion: v1.30.0"},
		{chart: "sidenote", version: "v1.32.0", values: "kubernetesMinVersion: 1.33.0", wantErr: "older than 1.33.0"},
		{chart: "sidenote", version: "v1.29.0", values: "kubernetesMinVersion: 1.29.0", wantErr: "kubeVersion"},
		// Knative cannot parse a version without its patch number.
		{chart: "sidenote", version: "v1.33.5", values: "kubernetesMinVersion: '1.33'", wantErr: "pattern"},
	}
	for _, tc := range tests {
		t.Run(tc.chart+" "+tc.version+" "+tc.values, func(t *testing.T) {
			_, err := renderWith(t, onKubernetes(tc.version), tc.chart, "sidenote-system", tc.values)
			if tc.wantErr == "" && err != nil {
				t.Errorf("got error %v, want none", err)
			}
			if tc.wantErr != "" && (err == nil || !strings.Contains(err.Error(), tc.wantErr)) {
				t.Errorf("got error %v, want one with %q", err, tc.wantErr)
			}
		})
	}
}

func TestKubernetesMinVersionReachesEveryDeployment(t *testing.T) {
	const values = "{kubernetesMinVersion: 1.33.0, inferenceService: true}"
	objects := parseManifests(t, renderControlPlane(t, "sidenote-system", values))
	for _, name := range []string{"controller", "webhook", "inferenceservice-controller"} {
		containers := nestedField(objects["Deployment sidenote-system/"+name], "spec", "template", "spec", "containers")
		var got any
		for _, variable := range nestedField(containers.([]any)[0], "env").([]any) {
			if nestedField(variable, "name") == "KUBERNETES_MIN_VERSION" {
				got = nestedField(variable, "value")
			}
		}
		if got != "1.33.0" {
			t.Errorf("%s: got KUBERNETES_MIN_VERSION=%v, want 1.33.0", name, got)
		}
	}
}
