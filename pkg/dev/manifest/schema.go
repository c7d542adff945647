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

// trigger is the CustomResourceDefinition of Eventing 0.50. hack/update-codegen.sh
// copies it from Eventing's module.
//
//go:embed trigger.yaml
var trigger []byte

// The checks of a kind against its CustomResourceDefinition.
var (
	checkInferenceService = sync.OnceValue(func() check { return definition(config.InferenceService) })
	checkLoggerBinding    = sync.OnceValue(func() check { return definition(config.LoggerBinding) })
	checkTrigger          = sync.OnceValue(func() check { return definition(trigger) })
	// checkMetadata is the check of every object.
	checkMetadata = compile(map[string]any{
		"type": "object",
		"properties": map[string]any{
			"apiVersion": map[string]any{"type": "string"},
			"kind":       map[string]any{"type": "string"},
			"metadata": map[string]any{
				"type": "object",
				"properties": map[string]any{
					"name":        map[string]any{"type": "string"},
					"namespace":   map[string]any{"type": "string"},
					"annotations": map[string]any{"type": "object", "additionalProperties": map[string]any{"type": "string"}},
					"labels":      map[string]any{"type": "object", "additionalProperties": map[string]any{"type": "string"}},
				},
			},
		},
		"required": []any{"apiVersion", "kind"},
	})
)

// check returns an error for each field that the API server would refuse.
type check func(*object) error

// definition returns the check of the newest version of a CustomResourceDefinition.
func definition(text []byte) check {
	var crd struct {
		Spec struct {
			Versions []struct {
				Schema struct {
					OpenAPIV3Schema map[string]any `json:"openAPIV3Schema"`
				} `json:"schema"`
			} `json:"versions"`
		} `json:"spec"`
	}
	if err := yaml.Unmarshal(text, &crd); err != nil {
		panic(err)
	}
	schema := crd.Spec.Versions[len(crd.Spec.Versions)-1].Schema.OpenAPIV3Schema
	properties := schema["properties"].(map[string]any)
	for _, name := range []string{"apiVersion", "kind", "metadata"} {
		properties[name] = map[string]any{}
	}
	refuseUnknownFields(schema)
	return compile(schema)
}

// refuseUnknownFields closes each object whose fields the schema lists. The API
// server would keep or drop other fields, and the webhooks and kubectl refuse them.
func refuseUnknownFields(schema map[string]any) {
	if properties, found := schema["properties"].(map[string]any); found {
		schema["additionalProperties"] = false
		for name, property := range properties {
			property := property.(map[string]any)
			if name == "delivery" {
				// Eventing's schema lacks two fields that its type has.
				maps.Copy(property["properties"].(map[string]any), map[string]any{"timeout": map[string]any{}, "retryAfterMax": map[string]any{}})
			}
			refuseUnknownFields(property)
		}
	}
	if items, found := schema["items"].(map[string]any); found {
		refuseUnknownFields(items)
	}
}

func compile(schema map[string]any) check {
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", schema); err != nil {
		panic(err)
	}
	compiled := compiler.MustCompile("schema.json")
	return func(o *object) error {
		var invalid *jsonschema.ValidationError
		if !errors.As(compiled.Validate(withoutNulls(o.content)), &invalid) {
			return nil
		}
		return errors.Join(problems(o, schema, invalid)...)
	}
}

// problems returns an error for each field that is wrong.
func problems(o *object, schema map[string]any, invalid *jsonschema.ValidationError) (errs []error) {
	if len(invalid.Causes) > 0 {
		for _, cause := range invalid.Causes {
			errs = append(errs, problems(o, schema, cause)...)
		}
		return errs
	}
	at := invalid.InstanceLocation
	if unknown, is := invalid.ErrorKind.(*kind.AdditionalProperties); is {
		for _, name := range unknown.Properties {
			errs = append(errs, o.errorAt(append(slices.Clone(at), name), fmt.Errorf("unknown field: write one of %s", known(schema, at))))
		}
		return errs
	}
	text := invalid.ErrorKind.LocalizedString(message.NewPrinter(language.English))
	if got, is := invalid.ErrorKind.(*kind.Type); is && slices.Contains(got.Want, "string") {
		text += ": write the value in quotes"
	}
	return []error{o.errorAt(at, errors.New(text))}
}

// known lists the fields that an object may have.
func known(schema map[string]any, at []string) string {
	for _, part := range at {
		if items, isList := schema["items"].(map[string]any); isList {
			schema = items
			continue
		}
		schema = schema["properties"].(map[string]any)[part].(map[string]any)
	}
	return strings.Join(slices.Sorted(maps.Keys(schema["properties"].(map[string]any))), ", ")
}

// withoutNulls leaves out members that are null, as the API server does.
func withoutNulls(value any) any {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, member any) bool { return member == nil })
		for _, member := range value {
			withoutNulls(member)
		}
	case []any:
		for _, element := range value {
			withoutNulls(element)
		}
	}
	return value
}
