/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

// These tests check the generated CRDs that are committed to the repository.
const (
	inferenceServiceCRDFile = "../../config/300-inferenceservice.yaml"
	loggerBindingCRDFile    = "../../config/300-loggerbinding.yaml"
)

// maxCRDBytes leaves a margin below the 256 KiB limit on annotations. Client-side apply stores the whole object as JSON
// in an annotation.
const maxCRDBytes = 200_000

// readCRD returns the content of a CRD file and the root schema of its only version.
func readCRD(t *testing.T, file string) (content []byte, root schema) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	var crd struct {
		Metadata struct{ Labels map[string]string }
		Spec     struct {
			Versions []struct {
				Subresources map[string]any
				Schema       struct{ OpenAPIV3Schema schema }
			}
		}
	}
	if err := yaml.Unmarshal(content, &crd); err != nil {
		t.Fatal(err)
	}

	if got := crd.Metadata.Labels["knative.dev/crd-install"]; got != "true" {
		t.Errorf("got label knative.dev/crd-install=%q, want true", got)
	}
	if got := len(crd.Spec.Versions); got != 1 {
		t.Fatalf("got %d versions, want 1", got)
	}
	version := crd.Spec.Versions[0]
	if version.Subresources["status"] == nil {
		t.Fatalf("got subresources %v, want status", version.Subresources)
	}
	return content, version.Schema.OpenAPIV3Schema
}

// mustLookup returns the schema of the nested property at path.
func mustLookup(t *testing.T, node schema, path ...string) schema {
	t.Helper()
	for _, name := range path {
		property, err := lookupProperty(node, name)
		if err != nil {
			t.Fatal(err)
		}
		node = property
	}
	return node
}

// assertDescribed checks that the field at path has a description for kubectl explain.
func assertDescribed(t *testing.T, path string, node schema) {
	t.Helper()
	// The description of a list or map covers its elements, and the API server describes metadata.
	if strings.HasSuffix(path, "[]") || strings.HasSuffix(path, "{}") || path == ".metadata" {
		return
	}
	if description, _ := node["description"].(string); description == "" {
		t.Errorf("%s has no description", path)
	}
}

// isWithinPodSpec reports whether path is in one of the PodSpec fields of a component.
func isWithinPodSpec(path string) bool {
	for _, component := range components {
		if fieldName, ok := strings.CutPrefix(path, ".spec."+component+"."); ok {
			if i := strings.IndexAny(fieldName, ".[{"); i >= 0 {
				fieldName = fieldName[:i]
			}
			return podSpecFields()[fieldName]
		}
	}
	return false
}

func TestInferenceServiceCRDSize(t *testing.T) {
	content, _ := readCRD(t, inferenceServiceCRDFile)
	crdJSON, err := yaml.YAMLToJSON(content)
	if err != nil {
		t.Fatal(err)
	}
	if len(crdJSON) > maxCRDBytes {
		t.Errorf("got %d bytes, want at most %d", len(crdJSON), maxCRDBytes)
	}
}

func TestLoggerBindingCRDSize(t *testing.T) {
	content, _ := readCRD(t, loggerBindingCRDFile)
	if len(content) > maxCRDBytes {
		t.Errorf("got %d bytes, want at most %d", len(content), maxCRDBytes)
	}
}

// kubectl ignores the namespace for a cluster-scoped resource. So "kubectl delete all --all -n scratch" would delete it
// for the whole cluster, and "kubectl get all" would fail for a user of one namespace.
func TestClusterScopedCRDsHaveNoCategory(t *testing.T) {
	files, _ := filepath.Glob("../../config/300-*.yaml")
	scopes := make(map[string]int)
	for _, file := range files {
		content, _ := readCRD(t, file)
		var crd struct {
			Spec struct {
				Scope string
				Names struct{ Categories []string }
			}
		}
		if err := yaml.Unmarshal(content, &crd); err != nil {
			t.Fatal(err)
		}
		scopes[crd.Spec.Scope]++
		categories := crd.Spec.Names.Categories
		if isNamespaced := crd.Spec.Scope == "Namespaced"; isNamespaced != (len(categories) > 0) {
			t.Errorf("%s: got the scope %s and the categories %q", file, crd.Spec.Scope, categories)
		}
	}
	if scopes["Cluster"] == 0 || scopes["Namespaced"] == 0 {
		t.Errorf("got the scopes %v, want both", scopes)
	}
}

// The webhook reports missing fields with better messages than the API server, and names are defaulted.
func TestInferenceServiceCRDHasNoRequiredFields(t *testing.T) {
	_, root := readCRD(t, inferenceServiceCRDFile)

	for _, path := range []string{"spec", "spec.predictor", "spec.transformer", "spec.explainer"} {
		if required, ok := mustLookup(t, root, strings.Split(path, ".")...)["required"]; ok {
			t.Errorf("%s: got required fields %v, want none", path, required)
		}
	}

	for _, listName := range []string{"containers", "initContainers", "volumes", "imagePullSecrets"} {
		items, _ := mustLookup(t, root, "spec", "predictor", listName)["items"].(schema)
		required, _ := items["required"].([]any)
		if slices.Contains(required, any("name")) {
			t.Errorf("%s[]: got required fields %v, want name to be optional", listName, required)
		}
	}
}

func TestInferenceServiceCRDHasNoDefaultsOrListKeys(t *testing.T) {
	_, root := readCRD(t, inferenceServiceCRDFile)

	fieldCount := 0
	walkSchema("spec", mustLookup(t, root, "spec"), func(path string, node schema) {
		fieldCount++
		if node["x-kubernetes-list-map-keys"] != nil || node["x-kubernetes-list-type"] == "map" {
			t.Errorf("%s: got a list with merge keys, want none", path)
		}
		if node["default"] != nil {
			t.Errorf("%s: got default %v, want none", path, node["default"])
		}
	})
	if fieldCount < 500 {
		t.Errorf("got %d fields, want at least 500 with the PodSpec", fieldCount)
	}
}

func TestPodSpecDescriptionsAreReplaced(t *testing.T) {
	_, root := readCRD(t, inferenceServiceCRDFile)
	podFields := podSpecFields()

	podFieldCount, otherFieldCount := 0, 0
	for name, property := range mustLookup(t, root, "spec", "predictor")["properties"].(schema) {
		if !podFields[name] {
			otherFieldCount++
			continue
		}
		podFieldCount++

		field := property.(schema)
		if description, _ := field["description"].(string); !strings.Contains(description, "pod.spec."+name) {
			t.Errorf("predictor.%s: got description %q, want a reference to pod.spec.%s", name, description, name)
		}
		walkSchema(name, field, func(path string, node schema) {
			if path != name && node["description"] != nil {
				t.Errorf("predictor.%s: got description %q, want none", path, node["description"])
			}
		})
	}
	if podFieldCount == 0 {
		t.Error("got no predictor field from the PodSpec")
	}
	if otherFieldCount < 7 {
		t.Errorf("got %d predictor fields that are not from the PodSpec, want at least 7", otherFieldCount)
	}
}

func TestInferenceServiceFieldsHaveDescriptions(t *testing.T) {
	_, root := readCRD(t, inferenceServiceCRDFile)
	walkSchema("", root, func(path string, node schema) {
		if !isWithinPodSpec(path) {
			assertDescribed(t, path, node)
		}
	})
}

func TestLoggerBindingFieldsHaveDescriptions(t *testing.T) {
	_, root := readCRD(t, loggerBindingCRDFile)
	walkSchema("", root, func(path string, node schema) {
		assertDescribed(t, path, node)
	})
}

func TestLoggerDescriptionsMatchAcrossCRDs(t *testing.T) {
	collectDescriptions := func(logger schema) map[string]string {
		descriptions := make(map[string]string)
		walkSchema("logger", logger, func(path string, node schema) {
			// The descriptions of the logger itself and of a sink's default namespace depend on the kind.
			if path != "logger" && !strings.HasSuffix(path, "ref.namespace") {
				descriptions[path], _ = node["description"].(string)
			}
		})
		return descriptions
	}
	_, inferenceServiceRoot := readCRD(t, inferenceServiceCRDFile)
	_, bindingRoot := readCRD(t, loggerBindingCRDFile)

	want := collectDescriptions(mustLookup(t, inferenceServiceRoot, "spec", "predictor", "logger"))
	got := collectDescriptions(mustLookup(t, bindingRoot, "spec", "logger"))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("logger descriptions differ (-InferenceService, +LoggerBinding): %s", diff)
	}
}
