/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Trigger is a Knative Trigger with compiled filters.
type Trigger struct {
	Name      string
	Namespace string
	// Broker is the name of a Broker in the Trigger's namespace.
	Broker     string
	Subscriber loggerspec.Destination
	// FiltersJSON is spec.filters as a JSON array, for display. It is empty if there are no filters.
	FiltersJSON string

	filters []*triggerfilter.Filter
}

// Matches reports whether an event matches all filters of the Trigger. Without filters, every event matches.
func (t Trigger) Matches(event *cloudevents.Event) bool {
	for _, f := range t.filters {
		if !f.Matches(event) {
			return false
		}
	}
	return true
}

// triggerSpec is the subset of Eventing's TriggerSpec that applies without a cluster.
type triggerSpec struct {
	Broker    string `json:"broker"`
	BrokerRef struct {
		Name string `json:"name"`
	} `json:"brokerRef"`
	// Filter is the older, attribute-only form of Filters. Eventing's Broker ignores it if Filters is set.
	Filter struct {
		Attributes map[string]string `json:"attributes"`
	} `json:"filter"`
	Filters    []json.RawMessage      `json:"filters"`
	Subscriber loggerspec.Destination `json:"subscriber"`
}

func (m *Manifests) addTrigger(obj *object) error {
	var spec triggerSpec
	if err := obj.decodeStrict("spec", obj.Spec, &spec, "brokerRef", "subscriber", "delivery"); err != nil {
		return err
	}

	trigger := Trigger{
		Name:       obj.Metadata.Name,
		Namespace:  obj.Metadata.Namespace,
		Broker:     cmp.Or(spec.Broker, spec.BrokerRef.Name),
		Subscriber: spec.Subscriber,
	}
	if trigger.Broker == "" {
		return obj.fieldError("spec.broker", errors.New("must be the name of a Broker, such as default"))
	}
	if trigger.Subscriber.Ref == nil && trigger.Subscriber.URI == "" {
		return obj.fieldError("spec.subscriber", errors.New("must have a ref or a uri"))
	}

	filters := spec.Filters
	filtersField := "filters"
	if len(filters) == 0 {
		filters = triggerfilter.FromAttributes(spec.Filter.Attributes)
		filtersField = "filter"
	}
	for i, filterJSON := range filters {
		compiled, err := triggerfilter.Compile(string(filterJSON))
		if err != nil {
			return obj.fieldError(fmt.Sprintf("spec.%s[%d]", filtersField, i), err)
		}
		trigger.filters = append(trigger.filters, compiled)
	}
	if len(filters) > 0 {
		filtersJSON, _ := json.Marshal(filters) // They have been parsed as JSON already.
		trigger.FiltersJSON = string(filtersJSON)
	}

	m.Triggers = append(m.Triggers, trigger)
	return nil
}
