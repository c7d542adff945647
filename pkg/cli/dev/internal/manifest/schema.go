/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/config"
)

// triggerCRD is the Trigger CRD of Knative Eventing 1.23. hack/update-codegen.sh copies it from Eventing's module.
//
//go:embed trigger.yaml
var triggerCRD []byte

// The CRD schemas are compiled on first use, because most runs of the CLI do not need them.
var (
	inferenceServiceSchema = sync.OnceValue(func() *schema { return mustCompileCRD(config.InferenceService) })
	loggerBindingSchema    = sync.OnceValue(func() *schema { return mustCompileCRD(config.LoggerBinding) })
	triggerSchema          = sync.OnceValue(func() *schema { return mustCompileCRD(triggerCRD) })
)

// baseObjectSchema covers the fields that objects of all kinds have.
var baseObjectSchema = mustCompileSchema(map[string]any{
	"type":     "object",
	"required": []any{"apiVersion", "kind"},
	"properties": map[string]any{
		"apiVersion": stringSchema,
		"kind":       stringSchema,
		"metadata": map[string]any{
			"type": "object",
			"properties": map[string]any{
				"name":        stringSchema,
				"namespace":   stringSchema,
				"annotations": stringMapSchema,
				"labels":      stringMapSchema,
			},
		},
	},
})

var (
	stringSchema    = map[string]any{"type": "string"}
	stringMapSchema = map[string]any{"type": "object", "additionalProperties": stringSchema}
)

// schema validates objects as the API server would.
type schema struct {
	// definition is the JSON Schema, which is kept to list the valid fields in errors.
	definition map[string]any
	validator  *jsonschema.Schema
}

// mustCompileCRD compiles the schema of the last version in an embedded CRD.
func mustCompileCRD(crdYAML []byte) *schema {
	var crd struct {
		Spec struct {
			Versions []struct {
				Schema struct {
					OpenAPIV3Schema map[string]any `json:"openAPIV3Schema"`
				} `json:"schema"`
			} `json:"versions"`
		} `json:"spec"`
	}
	if err := yaml.Unmarshal(crdYAML, &crd); err != nil {
		panic(err)
	}
	versions := crd.Spec.Versions
	definition := versions[len(versions)-1].Schema.OpenAPIV3Schema

	// baseObjectSchema has validated these fields already.
	properties := definition["properties"].(map[string]any)
	for _, name := range []string{"apiVersion", "kind", "metadata"} {
		properties[name] = map[string]any{}
	}
	disallowUnknownFields(definition)
	return mustCompileSchema(definition)
}

// disallowUnknownFields sets additionalProperties to false on every object that lists its properties. The API server
// would preserve or prune unknown fields, but the admission webhooks and kubectl reject them.
func disallowUnknownFields(definition map[string]any) {
	if items, isList := definition["items"].(map[string]any); isList {
		disallowUnknownFields(items)
	}
	properties, hasProperties := definition["properties"].(map[string]any)
	if !hasProperties {
		return
	}

	definition["additionalProperties"] = false
	for name, value := range properties {
		property := value.(map[string]any)
		if name == "delivery" {
			// Eventing's Go type has these two fields, but its CRD does not list them.
			deliveryFields := property["properties"].(map[string]any)
			deliveryFields["timeout"] = map[string]any{}
			deliveryFields["retryAfterMax"] = map[string]any{}
		}
		disallowUnknownFields(property)
	}
}

func mustCompileSchema(definition map[string]any) *schema {
	const resourceName = "schema.json"
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource(resourceName, definition); err != nil {
		panic(err)
	}
	return &schema{definition: definition, validator: compiler.MustCompile(resourceName)}
}

// validate returns an error with one line for each invalid field, or nil.
func (s *schema) validate(obj *object) error {
	pruneNulls(obj.unstructured)

	var validationErr *jsonschema.ValidationError
	if !errors.As(s.validator.Validate(obj.unstructured), &validationErr) {
		return nil
	}
	return errors.Join(s.fieldErrors(obj, validationErr)...)
}

// fieldErrors flattens a tree of validation errors into one error per field.
func (s *schema) fieldErrors(obj *object, validationErr *jsonschema.ValidationError) []error {
	var errs []error
	if len(validationErr.Causes) > 0 {
		for _, cause := range validationErr.Causes {
			errs = append(errs, s.fieldErrors(obj, cause)...)
		}
		return errs
	}

	path := validationErr.InstanceLocation
	if unknownFields, ok := validationErr.ErrorKind.(*kind.AdditionalProperties); ok {
		err := fmt.Errorf("unknown field: must be one of %s", strings.Join(s.fieldNames(path), ", "))
		for _, name := range unknownFields.Properties {
			errs = append(errs, obj.fieldError(append(slices.Clone(path), name), err))
		}
		return errs
	}

	description := validationErr.ErrorKind.LocalizedString(message.NewPrinter(language.English))
	if typeErr, ok := validationErr.ErrorKind.(*kind.Type); ok && slices.Contains(typeErr.Want, "string") {
		description += ": put the value in quotes"
	}
	return []error{obj.fieldError(path, errors.New(description))}
}

// fieldNames returns the sorted names of the fields that are allowed in the object at path.
func (s *schema) fieldNames(path []string) []string {
	definition := s.definition
	for _, element := range path {
		if items, isList := definition["items"].(map[string]any); isList {
			definition = items
		} else {
			definition = definition["properties"].(map[string]any)[element].(map[string]any)
		}
	}
	return slices.Sorted(maps.Keys(definition["properties"].(map[string]any)))
}

// pruneNulls recursively deletes the fields whose value is null, as the API server does before validation.
func pruneNulls(value any) {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, field any) bool { return field == nil })
		for _, field := range value {
			pruneNulls(field)
		}
	case []any:
		for _, item := range value {
			pruneNulls(item)
		}
	}
}
