/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// object is one of Kubernetes, in the order in which people write its members.
type object struct {
	APIVersion string         `json:"apiVersion"`
	Kind       string         `json:"kind"`
	Metadata   map[string]any `json:"metadata"`
	Spec       map[string]any `json:"spec"`
}

// PrintYAML prints the LoggerBinding and the Trigger that do on a cluster what the
// options do here.
func PrintYAML(o Options) error {
	if len(o.Files) > 0 {
		return errors.New("--print-yaml: the files of -f do the same on a cluster: kubectl apply -f")
	}
	p, err := planOf(o)
	if err != nil {
		return err
	}
	m := p.models[0]
	values, filters := []any{}, []any{}
	for _, name := range slices.Sorted(maps.Keys(m.Settings.Metadata)) {
		value := m.Settings.Metadata[name]
		values = append(values, map[string]string{"attribute": name, "value": value})
		filters = append(filters, map[string]any{"exact": map[string]string{name: value}})
	}
	binding := object{"bindings.sidenote.dev/v1alpha1", "LoggerBinding", map[string]any{"name": m.Name}, map[string]any{
		"subject": map[string]string{"apiVersion": "serving.knative.dev/v1", "kind": "Service", "name": m.Service},
		"logger":  map[string]any{"metadata": values},
	}}
	trigger := object{"eventing.knative.dev/v1", "Trigger", map[string]any{"name": m.Name}, map[string]any{
		"broker":     "default",
		"filters":    filters,
		"subscriber": map[string]any{"ref": map[string]string{"apiVersion": "v1", "kind": "Service", "name": "my-subscriber"}},
	}}
	texts := []string{"# Write the name of your Knative Service in spec.subject, and that of your\n# subscriber in spec.subscriber. KServe makes a Knative Service NAME-predictor.\n"}
	for _, o := range []object{binding, trigger} {
		text, err := yaml.Marshal(o)
		if err != nil {
			return err
		}
		texts = append(texts, string(text))
	}
	_, err = o.Stdout.Write([]byte(texts[0] + strings.Join(texts[1:], "---\n")))
	return err
}
