/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package frozen

import (
	"cmp"
	"encoding/json"
	"slices"
	"testing"

	"sigs.k8s.io/yaml"
)

type crdSpec struct {
	Group, Scope string
	Names        struct {
		Kind, Plural           string
		ShortNames, Categories []string
	}
	Versions []struct {
		Name   string
		Served bool
		Schema struct{ OpenAPIV3Schema schema }
	}
}

// schema is a node of an OpenAPI v3 schema.
type schema struct {
	Type                 string
	Enum                 []any
	Required             []string
	Properties           map[string]*schema
	Items                *schema
	AdditionalProperties *schema

	Minimum, MinLength, MinItems, MinProperties json.Number
	Maximum, MaxLength, MaxItems, MaxProperties json.Number
	Pattern                                     string
}

// crdField is a field in one API version of a CRD.
type crdField struct {
	*schema
	kind, path, presence string
}

func readCRDs(t *testing.T) []crdSpec {
	var specs []crdSpec
	for _, file := range glob(t, "config/300-*.yaml") {
		var crd struct{ Spec crdSpec }
		check(t, yaml.Unmarshal([]byte(readFile(t, file)), &crd))
		specs = append(specs, crd.Spec)
	}
	return specs
}

func (s *crdSpec) fields() []crdField {
	var fields []crdField
	var visit func(kind, path string, node *schema)
	add := func(kind, path, presence string, node *schema) {
		if node != nil {
			fields = append(fields, crdField{node, kind, path, presence})
			visit(kind, path, node)
		}
	}
	visit = func(kind, path string, node *schema) {
		for name, child := range node.Properties {
			presence := "optional"
			if slices.Contains(node.Required, name) {
				presence = "required"
			}
			add(kind, path+"."+name, presence, child)
		}
		add(kind, path+"[]", "element", node.Items)
		add(kind, path+"{}", "element", node.AdditionalProperties)
	}
	for _, version := range s.Versions {
		visit(s.Names.Kind+"/"+version.Name, "", &version.Schema.OpenAPIV3Schema)
	}
	return fields
}

func (d description) addCRDs(t *testing.T) {
	for _, spec := range readCRDs(t) {
		for _, version := range spec.Versions {
			if version.Served {
				d.add("resource %s/%s %s.%s %s", spec.Names.Kind, version.Name, spec.Names.Plural, spec.Group, spec.Scope)
			}
		}
		for _, field := range spec.fields() {
			fieldType := cmp.Or(field.Type, "integer-or-string")
			if len(field.Enum) > 0 {
				fieldType = "enum"
			}
			d.add("field %s %s %s %s", field.kind, field.path, fieldType, field.presence)
			// Each value has its own line, so that a release can add a value.
			for _, value := range field.Enum {
				d.add("value %s %s %v", field.kind, field.path, value)
			}
		}
	}
	for _, name := range findAll(t, "pkg/apis/*/v1beta1/*.go", `apis\.ConditionType = "(\w+)"`) {
		d.add("condition %s", name)
	}
}

// addCRDDetails adds the names by which kubectl finds a resource, and the limits of the fields.
func (d description) addCRDDetails(t *testing.T) {
	for _, spec := range readCRDs(t) {
		for _, name := range slices.Concat(spec.Names.ShortNames, spec.Names.Categories) {
			d.add("kubectl-name %s %s", spec.Names.Kind, name)
		}
		for _, f := range spec.fields() {
			for keyword, limit := range map[string]json.Number{
				"minimum": f.Minimum, "minLength": f.MinLength, "minItems": f.MinItems, "minProperties": f.MinProperties,
				"maximum": f.Maximum, "maxLength": f.MaxLength, "maxItems": f.MaxItems, "maxProperties": f.MaxProperties,
				"pattern": json.Number(f.Pattern),
			} {
				if limit != "" {
					d.add("limit %s %s %s %s", f.kind, f.path, keyword, limit)
				}
			}
		}
	}
}
