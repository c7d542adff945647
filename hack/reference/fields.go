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
	"reflect"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"
)

// podFieldPrefix starts the description that hack/schema gives to the fields of a PodSpec.
const podFieldPrefix = "See kubectl explain pod.spec."

// loggerPath is where an InferenceService has the logger that both kinds of binding share.
const loggerPath = "spec.predictor.logger"

// standardTypes names the types that Knative and Kubernetes document, by the path of a field that has one.
var standardTypes = map[string]string{
	"resources":                   "Kubernetes ResourceRequirements",
	"sink.ref":                    "a Knative KReference",
	"spec.subject.selector":       "a Kubernetes LabelSelector",
	"status.address":              "a Knative Addressable",
	"status.components{}.traffic": "a Knative TrafficTarget",
	"status.conditions":           "a Knative Condition",
	"status.sink":                 "a Knative Addressable",
}

// knativeDescriptions replaces the comments of the fields that Knative's Status contributes.
var knativeDescriptions = map[string]string{
	"status.annotations": "The controller's own state.",
	"status.conditions":  "See [the conditions](conditions.md).",
}

func renderInferenceServiceFields(out *bytes.Buffer) error {
	out.WriteString("# Logger and InferenceService fields\n\n" +
		"[A binding](loggerbinding.md) has the logger in `spec.logger`, and Sidenote's InferenceService in `" +
		loggerPath + "`. `kubectl explain` says more about the status. " +
		"`sink.ref.namespace` defaults to the model's namespace.\n\n")
	fields, err := readFields("config/300-inferenceservice.yaml")
	if err != nil {
		return err
	}

	var loggerFields []field
	for _, f := range fields {
		if name, ok := strings.CutPrefix(f.path, loggerPath+"."); ok {
			loggerFields = append(loggerFields, field{path: name, schema: f.schema})
		}
	}
	out.WriteString("## Logger\n\n")
	fieldTable(loggerFields).writeTo(out)

	out.WriteString("\n## InferenceService\n\n" +
		"In Sidenote's InferenceService, `spec.predictor` also accepts the Pod fields that Knative Serving supports.\n\n")
	fieldTable(withoutChildren(fields, loggerPath, "spec.transformer", "spec.explainer")).writeTo(out)
	return nil
}

func renderBindingFields(out *bytes.Buffer) error {
	out.WriteString("# LoggerBinding and ClusterLoggerBinding fields\n\n" +
		"`kubectl explain loggerbinding.status` says more about the status. " +
		"See also the fields of [`spec.logger`](fields.md#logger) and " +
		"[`problems`](fields.md#inferenceservice).\n\n" +
		"## LoggerBinding\n\n")
	fields, err := readFields("config/300-loggerbinding.yaml")
	if err != nil {
		return err
	}
	fieldTable(withoutChildren(fields, "spec.logger", "status.problems[]")).writeTo(out)

	out.WriteString("\n## ClusterLoggerBinding\n\n" +
		"It has the fields of a LoggerBinding, with two label selectors in place of `spec.subject`.\n\n")
	clusterFields, err := readFields("config/300-clusterloggerbinding.yaml")
	if err != nil {
		return err
	}
	clusterFields = slices.DeleteFunc(clusterFields, func(f field) bool {
		return slices.ContainsFunc(fields, func(other field) bool { return other.path == f.path })
	})
	fieldTable(withoutChildren(clusterFields, "spec.selector", "spec.namespaceSelector")).writeTo(out)
	return nil
}

// field is one field of a CRD.
type field struct {
	path   string
	schema apiextensionsv1.JSONSchemaProps
}

// description returns the field's doc comment without the Go name with which it begins. Nobody sets a field of the
// status, so its first sentence is enough.
func (f field) description() string {
	if text, ok := knativeDescriptions[f.path]; ok {
		return text
	}
	text := f.schema.Description
	name := f.path[strings.LastIndex(f.path, ".")+1:]
	if first, rest, _ := strings.Cut(text, " "); strings.EqualFold(first, name) {
		text = capitalize(strings.TrimPrefix(strings.TrimPrefix(rest, "is "), "are "))
	}
	if first, _, hasMore := strings.Cut(text, ". "); hasMore && strings.HasPrefix(f.path, "status.") {
		return first + "."
	}
	return text
}

// children returns the fields of an object, or of each object in a list or a map, and the path that precedes them.
func (f field) children() (prefix string, properties map[string]apiextensionsv1.JSONSchemaProps) {
	switch schema := f.schema; {
	case schema.Items != nil && schema.Items.Schema != nil:
		return f.path + "[].", schema.Items.Schema.Properties
	case schema.AdditionalProperties != nil && schema.AdditionalProperties.Schema != nil:
		return f.path + "{}.", schema.AdditionalProperties.Schema.Properties
	default:
		return f.path + ".", schema.Properties
	}
}

// descendants returns all fields below f, depth first and sorted by name.
func (f field) descendants() []field {
	var fields []field
	prefix, properties := f.children()
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		child := field{path: prefix + name, schema: properties[name]}
		if !strings.HasPrefix(child.schema.Description, podFieldPrefix) {
			fields = append(append(fields, child), child.descendants()...)
		}
	}
	return fields
}

// readFields returns the fields in the spec and the status of a CRD.
func readFields(filename string) ([]field, error) {
	content, err := os.ReadFile(filename)
	if err != nil {
		return nil, err
	}
	var crd apiextensionsv1.CustomResourceDefinition
	if err := yaml.Unmarshal(content, &crd); err != nil {
		return nil, fmt.Errorf("parse %s: %w", filename, err)
	}
	if len(crd.Spec.Versions) != 1 {
		return nil, fmt.Errorf("%s has %d versions, want 1", filename, len(crd.Spec.Versions))
	}

	var fields []field
	for _, name := range []string{"spec", "status"} {
		root := field{path: name, schema: crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties[name]}
		fields = append(fields, root.descendants()...)
	}
	return fields, nil
}

// withoutChildren omits the fields below the objects at some paths, which are documented elsewhere.
func withoutChildren(fields []field, paths ...string) []field {
	return slices.DeleteFunc(slices.Clone(fields), func(f field) bool {
		return slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(f.path, path+".") })
	})
}

// fieldTable has a row for each field. If several fields have the same children, it lists those only once. It only
// names the children of a standard type.
func fieldTable(fields []field) markdownTable {
	rows := markdownTable{{"Field", "Type", "Description"}}
	var omittedPrefixes []string
	for _, f := range fields {
		if slices.ContainsFunc(omittedPrefixes, func(prefix string) bool { return strings.HasPrefix(f.path, prefix) }) {
			continue
		}
		fieldType := f.schema.Type
		if f.schema.XIntOrString {
			fieldType = "quantity"
		}
		description := escapeMarkup(f.description())
		prefix, properties := f.children()
		if standardType, ok := standardTypes[f.path]; ok {
			names := strings.Join(slices.Sorted(maps.Keys(properties)), "`, `")
			description += " Its fields are those of " + standardType + ": " + code(names) + "."
			omittedPrefixes = append(omittedPrefixes, prefix)
		} else if twin := shortestTwin(fields, f); twin != f.path {
			description += " It has the same fields as " + code(twin) + "."
			omittedPrefixes = append(omittedPrefixes, prefix)
		}
		rows = append(rows, []string{code(f.path), fieldType, description})
	}
	return rows
}

// shortestTwin returns the shortest path of the fields that have the same children as f, which is one of them.
func shortestTwin(fields []field, f field) string {
	prefix, properties := f.children()
	if !slices.ContainsFunc(fields, func(other field) bool { return strings.HasPrefix(other.path, prefix) }) {
		return f.path
	}
	twins := slices.DeleteFunc(slices.Clone(fields), func(other field) bool {
		_, otherProperties := other.children()
		return !reflect.DeepEqual(otherProperties, properties)
	})
	return slices.MinFunc(twins, func(a, b field) int { return len(a.path) - len(b.path) }).path
}
