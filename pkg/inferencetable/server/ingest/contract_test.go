/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// ignoredAttributes says why the table does not store an attribute of the event contract.
var ignoredAttributes = map[string]string{
	cloudevent.AgentHops:      "it only lets sidecars detect a loop",
	cloudevent.AgentChain:     "it only lets sidecars detect a loop",
	cloudevent.EndedBy:        "the column cancelled is NULL unless the client has ended the exchange",
	cloudevent.EmptyBody:      "it only tells an event from an echo, and the body's size is stored",
	cloudevent.Partial:        "the row has failed, and its response_type is application/octet-stream",
	cloudevent.Merged:         "the body shows whether a stream was merged",
	cloudevent.GenAIOperation: "it follows from the path and the bodies",
	cloudevent.UsageSequence:  "only usage events have it, which have no row",
	cloudevent.Unconfirmed:    "only usage events have it, which have no row",
	cloudevent.Tokens:         "only usage events have it, which have no row",
	cloudevent.Auxiliary:      "only usage events have it, which have no row",
	cloudevent.RecordedTime:   "it is a copy of time",
}

// columnsFromBodies are the columns of an exchange that no attribute fills. Other tests cover them.
var columnsFromBodies = []string{"reasoning", "request_binary", "response_binary"}

// probeValues has a valid value for each form of attribute.
var probeValues = []string{
	"true", "7", "team=%C3%BC", "sessionid=user", "text/json", "2026-12-21T11:00:00Z",
	`{"X-Tenant":["a"]}`, `{"owner":"a"}`, "00-aa4148e9cc651050305149022643e945-1123566d87cbc270-01",
	cloudevent.TypeFailure, cloudevent.RedactedData,
}

// The name of an attribute in the contract is reserved, so it is missing from the metadata unless ingest stores it.
func TestEveryAttributeIsStoredOrIgnoredByName(t *testing.T) {
	for name := range cloudevent.Attributes() {
		isStored := len(storedChanges(t, name)) > 0
		if _, isIgnored := ignoredAttributes[name]; isStored == isIgnored {
			t.Errorf("attribute %s: stored is %t, and ignored is %t; store it in event.go, or list it in ignoredAttributes",
				name, isStored, isIgnored)
		}
	}
	for name := range ignoredAttributes {
		if _, isDefined := cloudevent.Lookup(name); !isDefined {
			t.Errorf("the ignored attribute %s is not in the contract", name)
		}
	}
}

func TestEveryColumnIsFilled(t *testing.T) {
	isFilled := make(map[*table.Column]bool)
	for name := range cloudevent.Attributes() {
		for _, event := range storedChanges(t, name) {
			for _, column := range table.Columns {
				if !column.IsDefaulted(&event.Exchange) {
					column.Values(&event.Exchange, func(table.Value) { isFilled[column] = true })
				}
			}
		}
	}
	for _, column := range table.RequestFile.Columns() {
		if isListed := slices.Contains(columnsFromBodies, column.Name); isFilled[column] == isListed {
			t.Errorf("column %s: filled is %t, and listed is %t; fill it in event.go, or list it in columnsFromBodies",
				column.Name, isFilled[column], isListed)
		}
	}
}

// storedChanges gives an attribute each of probeValues, in the events of a sidecar and of KServe's logger. It returns
// the stored events that differ from those without the change.
func storedChanges(t *testing.T, name string) (changes []*table.Event) {
	t.Helper()
	properties, _ := cloudevent.Lookup(name)
	for _, kind := range properties.Kinds {
		for _, event := range []*cloudevents.Event{
			newEvent(table.EventKind(kind), 1, predictPath, "[1]", cloudevent.SessionID, "s"),
			newKServeEvent(table.EventKind(kind), "1", "[1]", "{}"),
			newEvent(table.EventKind(kind), 1, predictPath, "[1]",
				cloudevent.BodyAttributes, "sidenotebodyuser=user&sidenotebodysession=session"),
		} {
			event.SetDataContentType("application/json")
			unchanged := ingestWith(t, event, cloudevent.ID, event.ID())
			for _, value := range probeValues {
				if changed := ingestWith(t, event, name, value); changed != nil && !reflect.DeepEqual(changed, unchanged) {
					changes = append(changes, changed)
				}
			}
		}
	}
	return changes
}

// ingestWith returns what a new table server stores of an event in which one attribute is replaced. It returns nil if
// the attribute cannot have that value.
func ingestWith(t *testing.T, event *cloudevents.Event, name, value string) *table.Event {
	t.Helper()
	var attributes map[string]any
	encoded, _ := json.Marshal(event)
	if err := json.Unmarshal(encoded, &attributes); err != nil {
		t.Fatal(err)
	}
	attributes[name] = value
	encoded, _ = json.Marshal(attributes)

	var changed cloudevents.Event
	f := newFixture(t, PipelineOptions{})
	if json.Unmarshal(encoded, &changed) != nil || f.Ingest(t.Context(), &changed) != nil || len(f.appender.events) == 0 {
		return nil
	}
	stored := f.takeEvent()
	f.pipeline.FinalizeRow(&stored.Exchange)
	return stored
}
