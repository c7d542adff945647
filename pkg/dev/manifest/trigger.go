/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/dev/filter"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// Trigger is a Trigger of Knative.
type Trigger struct {
	Name, Namespace string
	// Broker is the name of a Broker in the Trigger's namespace.
	Broker     string
	Subscriber loggerspec.Destination
	// Filters must all match. Without any, every event passes.
	Filters []*filter.Filter
	// FiltersText has the filters as they were written, in JSON. It is empty without
	// any.
	FiltersText string
}

func (m *Manifests) addTrigger(o *object) error {
	if err := checkTrigger()(o); err != nil {
		return err
	}
	var spec struct {
		Broker    string `json:"broker"`
		BrokerRef struct {
			Name string `json:"name"`
		} `json:"brokerRef"`
		Filter struct {
			Attributes map[string]string `json:"attributes"`
		} `json:"filter"`
		Filters    []json.RawMessage      `json:"filters"`
		Subscriber loggerspec.Destination `json:"subscriber"`
	}
	if err := json.Unmarshal(o.Spec, &spec); err != nil {
		return o.errorAt([]string{"spec"}, err)
	}
	trigger := Trigger{
		Name: o.Metadata.Name, Namespace: o.Metadata.Namespace,
		Broker: cmp.Or(spec.Broker, spec.BrokerRef.Name), Subscriber: spec.Subscriber,
	}
	switch {
	case trigger.Broker == "":
		return o.errorAt([]string{"spec", "broker"}, errors.New("missing: write the name of a Broker, such as default"))
	case trigger.Subscriber.Ref == nil && trigger.Subscriber.URI == "":
		return o.errorAt([]string{"spec", "subscriber"}, errors.New("missing: write a ref or a uri"))
	}
	path := []string{"spec", "filters"}
	if len(spec.Filters) == 0 && len(spec.Filter.Attributes) > 0 {
		// The older form, which Eventing ignores beside the newer one. An empty value
		// stands for any.
		path = []string{"spec", "filter"}
		for _, name := range slices.Sorted(maps.Keys(spec.Filter.Attributes)) {
			filter := map[string]any{"exact": map[string]string{name: spec.Filter.Attributes[name]}}
			if spec.Filter.Attributes[name] == "" {
				filter = map[string]any{"cesql": "EXISTS " + name}
			}
			text, _ := json.Marshal(filter)
			spec.Filters = append(spec.Filters, text)
		}
	}
	for i, text := range spec.Filters {
		compiled, err := filter.Compile(string(text))
		if err != nil {
			return o.errorAt(append(path, strconv.Itoa(i)), err)
		}
		trigger.Filters = append(trigger.Filters, compiled)
	}
	if len(spec.Filters) > 0 {
		text, _ := json.Marshal(spec.Filters)
		trigger.FiltersText = string(text)
	}
	m.Triggers = append(m.Triggers, trigger)
	return nil
}
