/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const (
	installed = "../../config/inferenceservice/300-inferenceservice.yaml"
	binding   = "../../config/300-loggerbinding.yaml"
)

// The whole object goes as JSON into an annotation of a client-side apply, which
// takes 256 KiB.
const maxBytes = 200_000

type schema = map[string]any

func readInstalled(t *testing.T, file string) (content []byte, whole schema) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var definition struct {
		Metadata struct{ Labels map[string]string }
		Spec     struct {
			Versions []struct {
				Subresources map[string]any
				Schema       struct{ OpenAPIV3Schema schema }
			}
		}
	}
	if err := yaml.Unmarshal(content, &definition); err != nil {
		t.Fatal(err)
	}
	if got := definition.Metadata.Labels["knative.dev/crd-install"]; got != "true" {
		t.Errorf("the label knative.dev/crd-install is %q", got)
	}
	if len(definition.Spec.Versions) != 1 || definition.Spec.Versions[0].Subresources["status"] == nil {
		t.Fatalf("versions: %+v", definition.Spec.Versions)
	}
	return content, definition.Spec.Versions[0].Schema.OpenAPIV3Schema
}

// at walks down properties.
func at(t *testing.T, from schema, path ...string) schema {
	t.Helper()
	for _, name := range path {
		properties, _ := from["properties"].(schema)
		next, found := properties[name].(schema)
		if !found {
			t.Fatalf("the schema has no %s", name)
		}
		from = next
	}
	return from
}

func TestTheInstalledDefinitionCanBeApplied(t *testing.T) {
	content, _ := readInstalled(t, installed)
	applied, err := yaml.YAMLToJSON(content)
	if err != nil {
		t.Fatal(err)
	}
	if len(applied) > maxBytes {
		t.Errorf("it has %d bytes, more than %d", len(applied), maxBytes)
	}
}

func TestTheInstalledSchemaLeavesToTheWebhookWhatItSaysBetter(t *testing.T) {
	_, whole := readInstalled(t, installed)
	spec := at(t, whole, "spec")
	predictor := at(t, spec, "predictor")
	for path, kept := range map[string]schema{"spec": spec, "predictor": predictor, "transformer": at(t, spec, "transformer"), "explainer": at(t, spec, "explainer")} {
		if _, found := kept["required"]; found {
			t.Errorf("%s has required fields: %v", path, kept["required"])
		}
	}
	for _, list := range []string{"containers", "initContainers", "volumes", "imagePullSecrets"} {
		items, _ := at(t, predictor, list)["items"].(schema)
		required, _ := items["required"].([]any)
		if slices.Contains(required, any("name")) {
			t.Errorf("%s[] require a name, which the webhook gives", list)
		}
	}
	visited := 0
	walk("spec", spec, func(path string, at schema) {
		visited++
		if at["x-kubernetes-list-map-keys"] != nil || at["x-kubernetes-list-type"] == "map" {
			t.Errorf("%s is merged by keys, which an element may lack", path)
		}
		if at["default"] != nil {
			t.Errorf("%s has the default %v, which is Knative Serving's to set", path, at["default"])
		}
	})
	if visited < 500 {
		t.Errorf("walked over %d fields only: is this the predictor's Pod?", visited)
	}
}

// TestEveryFieldOfOursHasADescription: kubectl explain shows it. Fields of the
// inlined Pod refer to the Pod's own description instead.
func TestEveryFieldOfOursHasADescription(t *testing.T) {
	_, whole := readInstalled(t, installed)
	predictor := at(t, whole, "spec", "predictor")
	ours := 0
	for name, field := range predictor["properties"].(schema) {
		if !podFields()[name] {
			ours++
			continue
		}
		description, _ := field.(schema)["description"].(string)
		if !strings.Contains(description, "pod.spec."+name) {
			t.Errorf("predictor.%s doesn't refer to the Pod's field: %q", name, description)
		}
		walk(name, field.(schema), func(path string, at schema) {
			if path != name && at["description"] != nil {
				t.Errorf("predictor.%s has a description, and the definition has no room for those of a Pod", path)
			}
		})
	}
	if ours < 7 {
		t.Errorf("the predictor has only %d fields of its own", ours)
	}
	walk("", whole, func(path string, at schema) {
		// Elements of lists and maps are described by their list or map, and the
		// API server describes metadata.
		if strings.HasSuffix(path, "[]") || strings.HasSuffix(path, "{}") || path == ".metadata" {
			return
		}
		for _, component := range components {
			rest, isWithin := strings.CutPrefix(path, ".spec."+component+".")
			if name, _, _ := strings.Cut(strings.NewReplacer("[]", ".", "{}", ".").Replace(rest), "."); isWithin && podFields()[name] {
				return
			}
		}
		if description, _ := at["description"].(string); description == "" {
			t.Errorf("%s has no description", path)
		}
	})
}

func TestTheInstalledLoggerBinding(t *testing.T) {
	content, whole := readInstalled(t, binding)
	if len(content) > maxBytes {
		t.Errorf("it has %d bytes, more than %d", len(content), maxBytes)
	}
	spec := at(t, whole, "spec")
	walk("", whole, func(path string, at schema) {
		description, _ := at["description"].(string)
		if description == "" && !strings.HasSuffix(path, "[]") && !strings.HasSuffix(path, "{}") && path != ".metadata" {
			t.Errorf("%s has no description", path)
		}
	})
	// One type, one documentation.
	_, other := readInstalled(t, installed)
	ours, theirs := make(map[string]string), make(map[string]string)
	for into, logger := range map[*map[string]string]schema{&ours: at(t, spec, "logger"), &theirs: at(t, other, "spec", "predictor", "logger")} {
		walk("logger", logger, func(path string, at schema) {
			if path != "logger" && !strings.HasSuffix(path, "ref.namespace") {
				(*into)[path], _ = at["description"].(string)
			}
		})
	}
	if !maps.Equal(ours, theirs) {
		t.Errorf("the loggers of the kinds differ: %v and %v", ours, theirs)
	}
}
