/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package chart verifies that the Helm charts render the same objects as the manifests in config/, and that their
// values take effect.
package chart

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	helmchart "helm.sh/helm/v4/pkg/chart"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	"sigs.k8s.io/yaml"
)

// releaseRegistry has a port, whose colon does not begin a tag.
const releaseRegistry = "registry.example.com:5000/sidenote"

// imageVersion is the tag and digest that every image has in these tests.
const imageVersion = "v0.1.0@sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

var (
	// koImagePattern matches a ko:// reference and captures the last element of its import path.
	koImagePattern    = regexp.MustCompile(`ko://[^\s]+/([^\s]+)`)
	documentSeparator = regexp.MustCompile(`(?m)^---$`)
)

// releaseDirs has the directories of each file that hack/release/manifests.sh writes.
var releaseDirs = map[string][]string{
	"release":              {"config"},
	"inferenceservice":     {"config"},
	"monitoring":           {"config/monitoring"},
	"table-volume":         {"config/table-volume"},
	"table-server":         {"config/table"},
	"table-server-direct":  {"config/table", "config/table-direct"},
	"sample-table-trigger": {"samples/table"},
}

// releaseManifests concatenates the manifests of some release files, such as "table-server", and resolves their images,
// as hack/release/manifests.sh does.
func releaseManifests(t *testing.T, names ...string) string {
	t.Helper()
	var files []string
	for _, name := range names {
		for _, dir := range releaseDirs[name] {
			inDir, err := filepath.Glob(filepath.Join("../../..", dir, "*.yaml"))
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, slices.DeleteFunc(inDir, func(file string) bool {
				return strings.Contains(file, "inferenceservice") != (name == "inferenceservice")
			})...)
		}
	}

	var manifests strings.Builder
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		manifests.Write(content)
		// ko also writes a separator after the last file, so the charts must handle an empty document.
		manifests.WriteString("---\n")
	}
	return koImagePattern.ReplaceAllString(manifests.String(), releaseRegistry+"/$1:"+imageVersion)
}

// objectSet holds Kubernetes objects, keyed by "Kind namespace/name".
type objectSet map[string]map[string]any

// parseManifests decodes multi-document YAML. Duplicate objects fail the test.
func parseManifests(t *testing.T, manifests string) objectSet {
	t.Helper()
	objects := make(objectSet)
	for _, document := range documentSeparator.Split(manifests, -1) {
		var object map[string]any
		if err := yaml.Unmarshal([]byte(document), &object); err != nil {
			t.Fatalf("decode YAML: %v\n%s", err, document)
		}
		if object == nil {
			content := strings.TrimSpace(document)
			if content != "" && !strings.HasPrefix(content, "#") {
				t.Errorf("got document %q, want an object, a comment or nothing", document)
			}
			continue
		}

		namespace, _ := nestedField(object, "metadata", "namespace").(string)
		name := nestedField(object, "metadata", "name").(string)
		key := fmt.Sprintf("%s %s/%s", object["kind"].(string), namespace, name)
		if objects[key] != nil {
			t.Errorf("duplicate object %s", key)
		}
		objects[key] = object
	}
	return objects
}

// nestedField returns the value at a path of map keys, or nil if there is none.
func nestedField(value any, path ...string) any {
	for _, key := range path {
		fields, _ := value.(map[string]any)
		value = fields[key]
	}
	return value
}

// renderChart renders charts/<name> with the files that a release packages into it. It returns an error if the
// chart's schema or templates reject the values.
func renderChart(t *testing.T, name, namespace, valuesYAML string) (string, error) {
	t.Helper()
	return renderWith(t, engine.Render, name, namespace, valuesYAML)
}

type renderFunc func(helmchart.Charter, common.Values) (map[string]string, error)

func renderWith(t *testing.T, render renderFunc, name, namespace, valuesYAML string) (string, error) {
	t.Helper()
	chart, err := loader.Load("../../../charts/" + name)
	if err != nil {
		t.Fatalf("load chart %s: %v", name, err)
	}

	for _, file := range []string{"release", "inferenceservice"} {
		data := []byte(releaseManifests(t, file))
		chart.Files = append(chart.Files, &common.File{Name: "manifests/" + file + ".yaml", Data: data})
	}
	tableImage := []byte(releaseRegistry + "/sidenote-table:" + imageVersion + "\n")
	chart.Files = append(chart.Files, &common.File{Name: "image.txt", Data: tableImage})

	userValues, err := common.ReadValues([]byte(valuesYAML))
	if err != nil {
		t.Fatalf("parse values: %v", err)
	}
	release := common.ReleaseOptions{Name: "sidenote", Namespace: namespace}
	capabilities := &common.Capabilities{KubeVersion: common.KubeVersion{Version: "v1.35.6"}}
	values, err := util.ToRenderValues(chart, userValues, release, capabilities)
	if err != nil {
		return "", err
	}

	files, err := render(chart, values)
	return strings.Join(slices.Collect(maps.Values(files)), "\n---\n"), err
}

// renderControlPlane renders the chart "sidenote", which must accept the values.
func renderControlPlane(t *testing.T, namespace, valuesYAML string) string {
	t.Helper()
	manifests, err := renderChart(t, "sidenote", namespace, valuesYAML)
	if err != nil {
		t.Fatalf("render chart: %v", err)
	}
	return manifests
}

// assertField compares the value at a dot-separated path in an object.
func assertField(t *testing.T, object any, path string, want any) {
	t.Helper()
	if diff := cmp.Diff(want, nestedField(object, strings.Split(path, ".")...)); diff != "" {
		t.Errorf("%s (-want, +got): %s", path, diff)
	}
}

func TestChartMatchesRelease(t *testing.T) {
	tests := []struct {
		name          string
		values        string
		wantManifests string
	}{
		{
			name:          "default values",
			wantManifests: releaseManifests(t, "release"),
		},
		{
			name:          "with InferenceService",
			values:        "inferenceService: true",
			wantManifests: releaseManifests(t, "release") + "\n---\n" + releaseManifests(t, "inferenceservice"),
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			// The chart does not create the namespace, and it keeps the CRDs on uninstall.
			want := parseManifests(t, tc.wantManifests)
			delete(want, "Namespace /sidenote-system")
			for _, object := range want {
				if object["kind"] == "CustomResourceDefinition" {
					nestedField(object, "metadata", "annotations").(map[string]any)["helm.sh/resource-policy"] = "keep"
				}
			}

			got := parseManifests(t, renderControlPlane(t, "sidenote-system", tc.values))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("objects differ (-release, +chart): %s", diff)
			}
		})
	}
}

func TestCustomNamespace(t *testing.T) {
	manifests := renderControlPlane(t, "ml-events", "inferenceService: true")

	for line := range strings.Lines(manifests) {
		if strings.Contains(line, "sidenote-system") {
			t.Errorf("got line %q, want no reference to the default namespace", line)
		}
	}
	if parseManifests(t, manifests)["Deployment ml-events/controller"] == nil {
		t.Error("Deployment ml-events/controller is missing")
	}
}

func TestValues(t *testing.T) {
	objects := parseManifests(t, renderControlPlane(t, "sidenote-system", `
image: {registry: your.registry/copies}
imagePullSecrets: [{name: my-secret}]
logger: {payload: None, redact: "{values: [email]}"}
agent: {memory-limit: 256Mi}
resources:
  controller: {limits: {memory: 1Gi}}
nodeSelector: {pool: infra}
tolerations: [{key: infra, operator: Exists}]
priorityClassName: system-cluster-critical
affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: []}}
replicas: {webhook: 3, controller: 4, inferenceservice-controller: 4}
inferenceService: true
`))
	deployment := func(name string) any { return objects["Deployment sidenote-system/"+name] }
	podSpec := func(name string) any { return nestedField(deployment(name), "spec", "template", "spec") }
	container := func(name string) any { return nestedField(podSpec(name), "containers").([]any)[0] }

	wantReplicas := map[string]float64{"controller": 4, "webhook": 3, "inferenceservice-controller": 4}
	for name, replicas := range wantReplicas {
		t.Run("scheduling/"+name, func(t *testing.T) {
			assertField(t, deployment(name), "spec.replicas", replicas)
			pod := podSpec(name)
			assertField(t, pod, "nodeSelector", map[string]any{"pool": "infra"})
			assertField(t, pod, "tolerations", []any{map[string]any{"key": "infra", "operator": "Exists"}})
			assertField(t, pod, "priorityClassName", "system-cluster-critical")
			assertField(t, pod, "affinity.nodeAffinity",
				map[string]any{"preferredDuringSchedulingIgnoredDuringExecution": []any{}})
		})
	}

	t.Run("controller has anti-affinity", func(t *testing.T) {
		if nestedField(podSpec("controller"), "affinity", "podAntiAffinity") == nil {
			t.Error("got no podAntiAffinity, want replicas to be spread over nodes")
		}
	})

	wantMemoryLimits := map[string]string{"controller": "1Gi", "webhook": "512Mi"}
	for name, memoryLimit := range wantMemoryLimits {
		t.Run("container/"+name, func(t *testing.T) {
			assertField(t, container(name), "image", "your.registry/copies/"+name+":"+imageVersion)
			assertField(t, container(name), "resources.limits", map[string]any{"cpu": "1", "memory": memoryLimit})
			assertField(t, podSpec(name), "imagePullSecrets", []any{map[string]any{"name": "my-secret"}})
		})
	}

	t.Run("GOMEMLIMIT follows the memory limit", func(t *testing.T) {
		const want = "819MiB" // 80% of 1Gi
		env := nestedField(container("controller"), "env").([]any)
		found := slices.ContainsFunc(env, func(envVar any) bool {
			return nestedField(envVar, "name") == "GOMEMLIMIT" && nestedField(envVar, "value") == want
		})
		if !found {
			t.Errorf("got env %v, want GOMEMLIMIT=%s", env, want)
		}
	})

	t.Run("ConfigMaps", func(t *testing.T) {
		agentConfig := objects["ConfigMap sidenote-system/config-agent"]
		assertField(t, agentConfig, "data.image", "your.registry/copies/agent:"+imageVersion)
		assertField(t, agentConfig, "data.memory-limit", "256Mi")
		assertField(t, objects["ConfigMap sidenote-system/config-logger"], "data.payload", "None")
		assertField(t, objects["ConfigMap sidenote-system/config-logger"], "data.redact", "{values: [email]}")
	})
}
