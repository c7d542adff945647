/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"
)

// podFieldPrefix starts the description that hack/schema gives to the fields of a PodSpec.
const podFieldPrefix = "See kubectl explain pod.spec."

func renderInferenceServiceFields(out *bytes.Buffer) error {
	out.WriteString("# InferenceService and logger fields\n\n" +
		"This page describes Sidenote's InferenceService, not KServe's. A binding's `logger` has the same fields. " +
		"`kubectl explain inferenceservice.spec.predictor.logger` shows the same descriptions. " +
		"`spec.predictor` also accepts the Pod fields that Knative Serving supports.\n\n")
	return renderCRD(out, "config/300-inferenceservice.yaml", "spec.transformer", "spec.explainer")
}

func renderBindingFields(out *bytes.Buffer) error {
	out.WriteString("# LoggerBinding and ClusterLoggerBinding fields\n\n" +
		"`kubectl explain loggerbinding.spec` shows the same descriptions. " +
		"`spec.logger` has the fields of [a Sidenote InferenceService's logger](fields.md). " +
		"See also the [status conditions](conditions.md).\n\n" +
		"## LoggerBinding\n\n")
	if err := renderCRD(out, "config/300-loggerbinding.yaml", "spec.logger"); err != nil {
		return err
	}

	out.WriteString("\n## ClusterLoggerBinding\n\nThe status has the same fields as a LoggerBinding's.\n\n")
	return renderCRD(out, "config/300-clusterloggerbinding.yaml", "spec.logger", "status")
}

// renderCRD writes a table of the spec and status fields of a CRD. The children of collapsedPaths are omitted,
// because they are documented elsewhere.
func renderCRD(out *bytes.Buffer, filename string, collapsedPaths ...string) error {
	content, err := os.ReadFile(filename)
	if err != nil {
		return err
	}
	var crd apiextensionsv1.CustomResourceDefinition
	if err := yaml.Unmarshal(content, &crd); err != nil {
		return fmt.Errorf("parse %s: %w", filename, err)
	}
	if len(crd.Spec.Versions) != 1 {
		return fmt.Errorf("%s has %d versions, want 1", filename, len(crd.Spec.Versions))
	}

	root := crd.Spec.Versions[0].Schema.OpenAPIV3Schema
	rows := markdownTable{{"Field", "Type", "Description"}}
	for _, name := range []string{"spec", "status"} {
		rows = append(rows, fieldRows(name, root.Properties[name], collapsedPaths)...)
	}
	rows.writeTo(out)
	return nil
}

// fieldRows returns one row for each field below a schema, depth first and sorted by name.
func fieldRows(parentPath string, parent apiextensionsv1.JSONSchemaProps, collapsedPaths []string) markdownTable {
	if slices.Contains(collapsedPaths, parentPath) {
		return nil
	}

	var rows markdownTable
	for _, name := range slices.Sorted(maps.Keys(parent.Properties)) {
		field := parent.Properties[name]
		if strings.HasPrefix(field.Description, podFieldPrefix) {
			continue
		}
		path := parentPath + "." + name
		fieldType := field.Type
		if field.XIntOrString {
			fieldType = "quantity"
		}
		rows = append(rows, []string{code(path), fieldType, escapeMarkup(field.Description)})
		rows = append(rows, fieldRows(path, field, collapsedPaths)...)
		if field.Items != nil && field.Items.Schema != nil {
			rows = append(rows, fieldRows(path+"[]", *field.Items.Schema, collapsedPaths)...)
		}
		if field.AdditionalProperties != nil && field.AdditionalProperties.Schema != nil {
			rows = append(rows, fieldRows(path+"{}", *field.AdditionalProperties.Schema, collapsedPaths)...)
		}
	}
	return rows
}
