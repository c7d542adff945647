/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerTriggerRoutes() {
	s.handle("GET /trigger", s.handleTrigger)
}

type triggerView struct {
	ListURL, YAML string
	// Dropped names the conditions of the filter that a Trigger cannot express.
	Dropped string
}

// triggerFilter is an expression of Knative's new Trigger filters.
type triggerFilter struct {
	Exact  map[string]string `json:"exact,omitempty"`
	Prefix map[string]string `json:"prefix,omitempty"`
	Any    []triggerFilter   `json:"any,omitempty"`
}

// triggerManifest spares this package the dependency on Knative Eventing's types.
type triggerManifest struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name      string `json:"name"`
		Namespace string `json:"namespace"`
	} `json:"metadata"`
	Spec struct {
		Broker     string          `json:"broker"`
		Filters    []triggerFilter `json:"filters,omitempty"`
		Subscriber struct {
			Ref map[string]string `json:"ref"`
		} `json:"subscriber"`
	} `json:"spec"`
}

// handleTrigger shows the filter as a Trigger that delivers the same events to a subscriber.
func (s *Server) handleTrigger(w http.ResponseWriter, r *request) error {
	filters, dropped := convertFilter(r.filter.Filter)

	manifest := triggerManifest{APIVersion: "eventing.knative.dev/v1", Kind: "Trigger"}
	manifest.Metadata.Name = "my-trigger"
	manifest.Metadata.Namespace = cmp.Or(r.filter.Where["namespace"], "default")
	manifest.Spec.Broker = "default"
	manifest.Spec.Filters = filters
	manifest.Spec.Subscriber.Ref = map[string]string{"apiVersion": "v1", "kind": "Service", "name": "my-subscriber"}
	text, err := yaml.Marshal(manifest)
	if err != nil {
		return fmt.Errorf("encode Trigger: %w", err)
	}

	view := triggerView{ListURL: r.filter.url("/"), YAML: string(text), Dropped: strings.Join(dropped, ", ")}
	s.render(w, http.StatusOK, "trigger.html", view)
	return nil
}

// convertFilter returns a filter as Trigger filters, and the names of the conditions that have no event attribute.
func convertFilter(filter table.Filter) (filters []triggerFilter, dropped []string) {
	exact := make(map[string]string)
	parameters := filter.Values()
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		attribute, value := eventAttribute(name), parameters.Get(name)
		switch {
		case attribute == "":
			dropped = append(dropped, name)
		case name == "service":
			// A plain Knative Service has no InferenceService, and is named by the source of its events.
			filters = append(filters, triggerFilter{Any: []triggerFilter{
				{Exact: map[string]string{attribute: value}},
				{Exact: map[string]string{"source": value}},
			}})
		case name == "failed" && value == "true":
			exact[attribute] = "io.kubeflow.serving.inference.failure"
		case name == "failed":
			exact[attribute] = "io.kubeflow.serving.inference.response"
		case name == "status" && strings.HasSuffix(value, "xx"):
			class := strings.TrimSuffix(value, "xx")
			filters = append(filters, triggerFilter{Prefix: map[string]string{attribute: class}})
		default:
			exact[attribute] = value
		}
	}
	if len(exact) > 0 {
		filters = append(filters, triggerFilter{Exact: exact})
	}
	return filters, dropped
}

// eventAttribute returns the event attribute that a parameter of a filter compares, or "" if there is none.
func eventAttribute(parameter string) string {
	field := table.ParseField(parameter)
	switch {
	case !table.IsFieldParameter(parameter) || len(field.Columns) > 1:
		return ""
	case field.IsMetadata():
		return field.MetadataKey
	default:
		return field.Columns[0].Attribute
	}
}
