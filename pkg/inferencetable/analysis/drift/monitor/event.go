/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package monitor

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// EventType is the type of the event that says that a feature has started to drift.
const EventType = cloudevent.TypeDrift

// maxNameBytes bounds the names in EventData, which clients choose.
const maxNameBytes = 256

// EventData is the data of a drift event. It must never contain a feature's values, so it omits the sentence, the
// condition and the histogram of a finding.
type EventData struct {
	// Feature is the name of the feature, or of the output if Output is true. It is cut to 256 bytes.
	Feature string `json:"feature"`
	Output  bool   `json:"output"`
	// Model distinguishes the models of one service. It is cut to 256 bytes, and is empty if the exchanges name no model.
	Model  string       `json:"model"`
	Reason drift.Reason `json:"reason"`
	// Day is the UTC day that was evaluated, such as 2026-12-26.
	Day string `json:"day"`
	// VariationKnown is false with fewer than seven days of history.
	VariationKnown bool `json:"variationKnown"`
}

// eventID derives the ID from the service, the column and the day, so that every round and every table server agree.
func eventID(result *drift.Result, column drift.Column) string {
	service := result.Service
	parts := []string{
		service.Namespace, service.Team, service.Name, service.Component, service.Model,
		column.Name, strconv.FormatBool(column.Output), result.Period.Since.Format(time.DateOnly),
	}
	// Quoting makes the boundaries between the parts unambiguous, whatever the parts contain.
	return fmt.Sprintf("%x-drift", table.NewDigest(fmt.Sprintf("%q", parts)))
}

// newEvent returns the drift event for a finding. attributes is the result of modelAttributes.
func newEvent(
	result *drift.Result, finding drift.Finding, attributes map[string]string, now time.Time,
) (*cloudevents.Event, error) {
	data, err := json.Marshal(EventData{
		Feature:        strutil.Clip(finding.Name, maxNameBytes),
		Output:         finding.Output,
		Model:          strutil.Clip(result.Service.Model, maxNameBytes),
		Reason:         finding.Reason,
		Day:            result.Period.Since.Format(time.DateOnly),
		VariationKnown: result.VariationKnown,
	})
	if err != nil {
		return nil, fmt.Errorf("encode the data of an event: %w", err)
	}

	event := sink.NewEvent(attributes, data)
	event.SetID(eventID(result, finding.Column))
	event.SetType(EventType)
	event.SetTime(now.UTC())
	return event, nil
}
