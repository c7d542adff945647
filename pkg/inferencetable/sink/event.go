/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sink

import (
	"maps"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	sourceAttribute    = "source"
	namespaceAttribute = "namespace"

	// fallbackSource replaces a stored source that is not valid in an outgoing event.
	fallbackSource = "sidenote-table"
)

// ModelAttributes returns the attributes that identify the model of an exchange, its source included.
func ModelAttributes(x *table.Exchange) map[string]string {
	identity := map[string]string{
		sourceAttribute:    x.Source,
		namespaceAttribute: x.Namespace,
		"component":        x.Component,
		"revision":         x.Revision,
	}
	// Name an InferenceService only if there is one. For a plain Knative Service, x.Service just repeats the source.
	if x.Service != x.Source || x.Component != "" {
		identity[cloudevent.InferenceServiceName] = x.Service
	}
	return identity
}

// NewEvent returns an event with JSON data, which still needs an ID, a type and a time. It skips the attributes whose
// values are empty or invalid.
func NewEvent(attributes map[string]string, data []byte) *cloudevents.Event {
	attributes = maps.Clone(attributes)
	maps.DeleteFunc(attributes, func(_, value string) bool { return value == "" || metadata.ValidateValue(value) != nil })

	event := cloudevents.New()
	event.SetDataContentType(cloudevents.ApplicationJSON)
	// Like the sidecar, use data_base64 in structured mode.
	event.DataEncoded = data
	event.DataBase64 = true

	source := attributes[sourceAttribute]
	if types.ParseURIRef(source) == nil || !metadata.IsHeaderSafe(source) {
		source = fallbackSource
	}
	event.SetSource(source)

	unsafeValues := make(map[string]string)
	for name, value := range attributes {
		if name == sourceAttribute {
			continue
		}
		event.SetExtension(name, value)
		if !metadata.IsHeaderSafe(value) {
			unsafeValues[name] = value
		}
	}
	if len(unsafeValues) > 0 {
		event.SetExtension(cloudevent.EncodedAttributes, metadata.EncodeAttributes(unsafeValues))
	}
	return &event
}
