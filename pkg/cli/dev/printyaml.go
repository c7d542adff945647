/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"
)

const yamlHeader = `# Set spec.subject.name to your Knative Service, and spec.subscriber to your subscriber.
# The Knative Service of a KServe InferenceService is named NAME-predictor.
`

// PrintYAML converts the options to the equivalent LoggerBinding and Trigger, and writes them to options.Stdout. It
// returns an error if options.Files is set, because those manifests can be applied as they are, and for
// options.Redact, which they cannot express.
func PrintYAML(options Options) error {
	if len(options.Files) > 0 {
		return errors.New("--print-yaml cannot be combined with -f: apply those files with kubectl apply -f")
	}
	if options.Redact.IsEnabled() {
		return errors.New("--print-yaml cannot be combined with the flags for redaction: " +
			"no manifest of a model has them, so give them to the table server")
	}
	topology, err := newTopology(options)
	if err != nil {
		return err
	}

	m := topology.models[0]
	binding, err := yaml.Marshal(newLoggerBindingObject(m))
	if err != nil {
		return fmt.Errorf("encode LoggerBinding: %w", err)
	}
	trigger, err := yaml.Marshal(newTriggerObject(m))
	if err != nil {
		return fmt.Errorf("encode Trigger: %w", err)
	}
	_, err = fmt.Fprintf(options.Stdout, "%s%s---\n%s", yamlHeader, binding, trigger)
	return err
}

// newLoggerBindingObject returns a LoggerBinding that adds the model's metadata to its events.
func newLoggerBindingObject(m *model) map[string]any {
	attributes := []any{}
	for _, name := range slices.Sorted(maps.Keys(m.Settings.Metadata)) {
		attributes = append(attributes, map[string]string{"attribute": name, "value": m.Settings.Metadata[name]})
	}
	return map[string]any{
		"apiVersion": "bindings.sidenote.dev/v1alpha1",
		"kind":       "LoggerBinding",
		"metadata":   map[string]any{"name": m.Name},
		"spec": map[string]any{
			"subject": map[string]string{"apiVersion": "serving.knative.dev/v1", "kind": "Service", "name": m.Service},
			"logger":  map[string]any{"metadata": attributes},
		},
	}
}

// newTriggerObject returns a Trigger that filters on the model's metadata. It uses spec.filter, because the RabbitMQ
// Broker ignores spec.filters.
func newTriggerObject(m *model) map[string]any {
	return map[string]any{
		"apiVersion": "eventing.knative.dev/v1",
		"kind":       "Trigger",
		"metadata":   map[string]any{"name": m.Name},
		"spec": map[string]any{
			"broker": "default",
			"filter": map[string]any{"attributes": m.Settings.Metadata},
			"subscriber": map[string]any{
				"ref": map[string]string{"apiVersion": "v1", "kind": "Service", "name": "my-subscriber"},
			},
		},
	}
}
