/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"fmt"
	"net/http"

	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerTriggerRoutes() {
	s.handle("GET /trigger", s.handleTrigger)
}

type triggerView struct {
	ListURL, YAML string
	// Refusal says why no Trigger can deliver the matching events. YAML is then empty.
	Refusal string
	// HasPeriod is true if the filter has a period, which does not apply to future events.
	HasPeriod bool
	// Derived is a field of the filter whose value the table also takes from bodies, or empty.
	Derived string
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

// handleTrigger shows the filter as a Trigger that delivers the same events to a subscriber, or says why there is
// none.
func (s *Server) handleTrigger(w http.ResponseWriter, r *request) error {
	if err := table.CheckNegations(r.Context(), r.querier, r.filter.Filter); err != nil {
		return err
	}
	view := triggerView{ListURL: r.filter.url("/"), HasPeriod: !r.filter.Since.IsZero() || !r.filter.Until.IsZero()}
	filters, err := convertFilter(r.filter.Filter)
	if err != nil {
		view.Refusal = err.Error()
		s.render(w, http.StatusOK, "trigger.html", view)
		return nil
	}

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

	view.YAML = string(text)
	view.Derived = findField(listConditions(r.filter.Filter), derivedFields)
	s.render(w, http.StatusOK, "trigger.html", view)
	return nil
}
