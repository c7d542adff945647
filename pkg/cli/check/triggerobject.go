/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
)

// Trigger is a Trigger of Knative Eventing.
type Trigger struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              triggerfilter.TriggerSpec `json:"spec"`
	Status            struct {
		duckv1.Status
		SubscriberURI string `json:"subscriberUri"`
	} `json:"status"`

	// compiled and compileErr cache the result of filter.
	compiled   *triggerfilter.Filter
	compileErr error
}

// filter compiles the Trigger's filter as a Broker of the given class would apply it.
func (t *Trigger) filter(class string) (*triggerfilter.Filter, error) {
	if t.compiled == nil && t.compileErr == nil {
		t.compiled, t.compileErr = triggerfilter.Compile(t.effectiveFilters(class)...)
	}
	return t.compiled, t.compileErr
}

// effectiveFilters returns the filters that a Broker of a class actually applies, in the format of spec.filters. An
// unknown class is taken to behave as Eventing's own Broker (filterEvent in its pkg/broker/filter).
func (t *Trigger) effectiveFilters(class string) []json.RawMessage {
	attributes := maps.Clone(t.Spec.Filter.Attributes)
	switch {
	case class == classRabbitMQ:
		// The RabbitMQ Broker applies only spec.filter, by matching message headers (reconcileBinding in
		// eventing-rabbitmq). An empty value is no wildcard there, and datacontenttype has another name, so a filter with
		// either never matches.
		for name, value := range attributes {
			if value == "" || name == "datacontenttype" {
				return []json.RawMessage{json.RawMessage(`{"cesql": "FALSE"}`)}
			}
		}
	case t.filtersMatchAll():
		return nil
	case len(t.Spec.Filters) > 0:
		return t.Spec.Filters
	case class == classKafka, class == classKafkaNamespaced:
		// Kafka ignores a filter attribute with an empty value (AttributesFilter.java in eventing-kafka-broker).
		maps.DeleteFunc(attributes, func(_, value string) bool { return value == "" })
	}
	return triggerfilter.FromAttributes(attributes)
}

// filtersMatchAll reports whether spec.filters is the one with which a single table server gets every event.
func (t *Trigger) filtersMatchAll() bool {
	encoded, _ := json.Marshal(t.Spec.Filters) // They were decoded from JSON.
	return string(encoded) == `[{"cesql":"EXISTS type"}]`
}

func (t *Trigger) broker() destination {
	if ref := t.Spec.BrokerRef; ref != nil {
		return destination{kind: kindBroker, namespace: cmp.Or(ref.Namespace, t.Namespace), name: ref.Name}
	}
	return destination{kind: kindBroker, namespace: t.Namespace, name: t.Spec.Broker}
}

func (t *Trigger) subscribesTo(broker destination) bool {
	own := t.broker()
	return broker.kind == kindBroker && own.namespace == broker.namespace && own.name == broker.name
}

func (t *Trigger) subscriber() destination {
	subscriber := t.Spec.Subscriber
	if subscriber.Ref == nil {
		// The Broker's pods resolve an unqualified host in their own namespace, not in the Trigger's.
		d := parseDestination(subscriber.URI, "")
		if d.namespace == "" {
			return destination{origin: d.origin}
		}
		d.isAmbiguous = d.isAmbiguous && d.namespace != t.Namespace
		return d
	}
	return newDestination(subscriber.Ref, t.Status.SubscriberURI, t.Namespace)
}

// visibleTriggers returns all Triggers in the Broker's namespace and the models' namespace, whichever Broker they use.
func (s *Snapshot) visibleTriggers(broker destination) []*Trigger {
	var triggers []*Trigger
	for _, namespace := range slices.Compact([]string{broker.namespace, s.Namespace}) {
		items := s.objectsIn(namespace).Triggers.Items
		for i := range items {
			triggers = append(triggers, &items[i])
		}
	}
	return triggers
}

// triggersFor returns the Triggers of a sink. There are none unless it is a Broker.
func (s *Snapshot) triggersFor(sink destination) []*Trigger {
	return slices.DeleteFunc(s.visibleTriggers(sink), func(t *Trigger) bool { return !t.subscribesTo(sink) })
}
