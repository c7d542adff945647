/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchangeevent

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Type is the type of the event whose data is a [table.Exchange].
const Type = cloudevent.TypeExchange

const (
	// maxDataBytes limits an event's data. It equals the sidecar's default, and fits Kafka's 1 MiB even in base64.
	maxDataBytes = 700 << 10
	omittedSize  = "size"
)

// row is a copy of an exchange on its way into an event. It shares the strings, bodies and metadata of the original.
type row struct {
	table.Exchange
	// hasOmissions is true once a body or a text has been omitted.
	hasOmissions bool
}

// newRow copies an exchange, and drops its largest texts until it fits an event, so that they use no queue memory.
func newRow(x *table.Exchange) *row {
	r := &row{Exchange: *x}
	r.SearchText = ""
	for r.SizeBytes() > maxDataBytes {
		if !r.omitLargest() {
			break
		}
	}
	return r
}

// omitLargest omits the largest body or text, and returns false if none is left. On a tie, it omits the body.
func (r *row) omitLargest() bool {
	requestBytes := len(r.Request) + len(r.RequestBinary)
	responseBytes := len(r.Response) + len(r.ResponseBinary)
	switch max(requestBytes, responseBytes, len(r.Reasoning), len(r.Input), len(r.Output)) {
	case 0:
		return false
	case requestBytes:
		r.SetRequestBody(nil)
		r.RequestOmitted = omittedSize
	case responseBytes:
		r.SetResponseBody(nil)
		r.ResponseOmitted = omittedSize
	case len(r.Reasoning):
		r.Reasoning = ""
	case len(r.Input):
		r.Input = ""
	default:
		r.Output = ""
	}
	r.hasOmissions = true
	return true
}

// encode returns the row as JSON. It omits further columns if escapes and base64 push the row over the limit.
func (r *row) encode() ([]byte, error) {
	for {
		var data bytes.Buffer
		encoder := json.NewEncoder(&data)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(&r.Exchange); err != nil {
			return nil, fmt.Errorf("encode the data of an event: %w", err)
		}
		if data.Len() <= maxDataBytes || !r.omitLargest() {
			return data.Bytes(), nil
		}
	}
}

// newEvent returns the event as docs/table/api.md specifies it.
func (r *row) newEvent(teamBy string) (*cloudevents.Event, error) {
	data, err := r.encode()
	if err != nil {
		return nil, err
	}

	// Attributes are limited in number and size, so add the team first. Metadata that is rejected as an attribute
	// still appears in the event's data.
	attributes := make(metadata.Set)
	for _, name := range append([]string{teamBy}, slices.Sorted(maps.Keys(r.Metadata))...) {
		_ = attributes.Add(name, r.Metadata[name])
	}
	maps.Copy(attributes, sink.ModelAttributes(&r.Exchange))
	attributes[cloudevent.CorrelationID] = r.CorrelationID
	// The Helm chart's Triggers choose a table server by this attribute. If a subscriber copies it into its reply, such
	// as a score, the reply reaches the server that stores the exchange.
	attributes[cloudevent.AgentInstance] = r.AgentInstance
	attributes[cloudevent.OmittedAttributes] = r.Metadata[cloudevent.OmittedAttributes]
	if r.Status != 0 {
		attributes[cloudevent.StatusCode] = strconv.FormatInt(r.Status, 10)
	}
	if r.hasOmissions {
		attributes[cloudevent.Omitted] = omittedSize
	}

	event := sink.NewEvent(attributes, data)
	// Include the time in the event ID, because with KServe's logger many exchanges can share a correlation ID.
	id := table.NewDigest(r.Namespace, r.Team(teamBy), r.CorrelationID, strconv.FormatInt(r.Time.Time().UnixMicro(), 10))
	event.SetID(fmt.Sprintf("%x-exchange", id))
	event.SetType(Type)
	event.SetTime(r.Time.Time().UTC())
	return event, nil
}
