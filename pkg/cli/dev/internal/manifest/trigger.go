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
	"net/url"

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
	// Filter matches the events that all filters match. Without filters, that is every event.
	*triggerfilter.Filter
}

func (m *Manifests) addTrigger(obj *object) error {
	var spec triggerfilter.TriggerSpec
	if err := obj.decodeStrict("spec", obj.Spec, &spec, "brokerRef", "subscriber", "delivery"); err != nil {
		return err
	}

	trigger := Trigger{
		Name:       obj.Metadata.Name,
		Namespace:  obj.Metadata.Namespace,
		Broker:     cmp.Or(spec.Broker, cmp.Or(spec.BrokerRef, new(loggerspec.ObjectReference)).Name),
		Subscriber: spec.Subscriber,
	}
	if trigger.Broker == "" {
		return obj.fieldError("spec.broker", errors.New("must be the name of a Broker, such as default"))
	}
	if trigger.Subscriber.Ref == nil && trigger.Subscriber.URI == "" {
		return obj.fieldError("spec.subscriber", errors.New("must have a ref or a uri"))
	}
	// As in Knative, a uri can be relative only beside a ref.
	uri, err := url.Parse(trigger.Subscriber.URI)
	if trigger.Subscriber.Ref == nil && (err != nil || !uri.IsAbs() || uri.Host == "") {
		return obj.fieldError("spec.subscriber.uri", errors.New("must be an absolute URL, such as http://localhost:8081"))
	}

	filters := spec.Filters
	filtersField := "filters"
	if len(filters) == 0 {
		filters = triggerfilter.FromAttributes(spec.Filter.Attributes)
		filtersField = "filter"
	}
	for i, filterJSON := range filters {
		if _, err := triggerfilter.Compile(filterJSON); err != nil {
			return obj.fieldError(fmt.Sprintf("spec.%s[%d]", filtersField, i), err)
		}
	}
	trigger.Filter, _ = triggerfilter.Compile(filters...) // Each of them has compiled.
	if len(filters) > 0 {
		filtersJSON, _ := json.Marshal(filters) // They have been parsed as JSON already.
		trigger.FiltersJSON = string(filtersJSON)
	}

	m.Triggers = append(m.Triggers, trigger)
	return nil
}
