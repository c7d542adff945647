/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package example gives tests objects as people write them: in YAML, and changed as by kubectl patch --type=merge.
package example

import (
	"encoding/json"
	"fmt"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// InferenceService returns the example of the README after some patches. No webhook has seen it.
func InferenceService(patches ...string) *v1beta1.InferenceService {
	return Patched(Read[v1beta1.InferenceService](`
metadata: {name: my-model, namespace: models, uid: my-model, generation: 1, annotations: {team: ai-platform, owner: ml-ops, version: v2.1.0}}
spec: {predictor: {containers: [{image: model:v1}], logger: {mode: all, metadataAnnotations: [team, owner]}}}`), patches...)
}

// Annotations returns a patch of annotations.
func Annotations(entries string) string { return "metadata: {annotations: {" + entries + "}}" }

// Predictor returns a patch of fields of the predictor.
func Predictor(fields string) string { return "spec: {predictor: {" + fields + "}}" }

// Logger returns a patch of fields of the predictor's logger.
func Logger(fields string) string { return Predictor("logger: {" + fields + "}") }

// Model returns a patch that gives the predictor one container, with these fields.
func Model(fields string) string { return Predictor("containers: [{" + fields + "}]") }

// Broker returns a Destination that is a Broker. The name may be followed by more fields of the ref.
func Broker(name string) string {
	return "{ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: " + name + "}}"
}

// Read returns a value that is written in YAML, in parts that Patched merges.
func Read[T any](parts ...string) *T { return Patched(new(T), parts...) }

// Patched returns a copy of a value after some patches in YAML (RFC 7386). It panics if one is invalid, or has a field
// that the type lacks.
func Patched[T any](value *T, patches ...string) *T {
	text, result := must(json.Marshal(value)), new(T)
	for _, patch := range patches {
		if patch != "" {
			text = must(jsonpatch.MergePatch(text, must(yaml.YAMLToJSONStrict([]byte(patch)))))
		}
	}
	if err := yaml.UnmarshalStrict(text, result); err != nil {
		panic(fmt.Sprintf("%q: %v", patches, err))
	}
	return result
}

func must(text []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return text
}
