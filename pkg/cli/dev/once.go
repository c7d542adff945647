/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/manifest"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// eventLineWidth is the column at which formatEvent wraps the attributes.
const eventLineWidth = 100

// noTrigger is the name under which a deliveryLog has all events of the Brokers.
const noTrigger = ""

// sendSamplePredictions implements --once. It sends one prediction to each sample model, through its agent.
func (p *pipeline) sendSamplePredictions(ctx context.Context) error {
	hasSampleModel := false
	for _, m := range p.topology.models {
		if !m.isSample {
			continue
		}
		hasSampleModel = true
		if err := sendPrediction(ctx, p.options.infoWriter(), m); err != nil {
			return fmt.Errorf("send a prediction to %s: %w", m.Name, err)
		}
	}
	if !hasSampleModel {
		return errors.New("--once requires the sample model: remove --target")
	}
	return nil
}

// sendPrediction calls a sample model, and prints the equivalent curl command and the response.
func sendPrediction(ctx context.Context, w io.Writer, m *model) error {
	predictURL := m.samplePredictURL()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, predictURL, strings.NewReader(samplemodel.Request))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}

	fmt.Fprintf(w, "%s\n%s\n", curlCommand(predictURL, samplemodel.Request), bytes.TrimSpace(body))
	return nil
}

// deliveryLog records the events that were delivered for each Trigger. The zero value is ready to use, and it is safe
// for concurrent use.
type deliveryLog struct {
	mu              sync.Mutex
	eventsByTrigger map[string][]*cloudevents.Event
}

func (l *deliveryLog) record(triggerName string, event *cloudevents.Event) {
	// Skip the agent's final report, which arrives during the shutdown and is not part of the prediction.
	if eventKind(event) == cloudevent.KindReport {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.eventsByTrigger == nil {
		l.eventsByTrigger = make(map[string][]*cloudevents.Event)
	}
	l.eventsByTrigger[triggerName] = append(l.eventsByTrigger[triggerName], event)
}

// print writes the events that each Trigger received. For a Trigger that received none, it writes the filters.
// Without Triggers, it writes all events.
func (l *deliveryLog) print(w io.Writer, triggers []manifest.Trigger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if events := l.eventsByTrigger[noTrigger]; len(triggers) == 0 && len(events) > 0 {
		printEvents(w, "The Broker", events)
	}
	for _, trigger := range triggers {
		events := l.eventsByTrigger[trigger.Name]
		if len(events) == 0 {
			fmt.Fprintf(w, "\nTrigger %s received no events. Its filters: %s\n", trigger.Name, trigger.FiltersJSON)
			continue
		}
		printEvents(w, "Trigger "+trigger.Name, events)
	}
}

func printEvents(w io.Writer, receiver string, events []*cloudevents.Event) {
	// Delivery is unordered, but readers expect the request before the response.
	slices.SortStableFunc(events, func(a, b *cloudevents.Event) int { return a.Time().Compare(b.Time()) })
	fmt.Fprintf(w, "\n%s received %s:\n", receiver, strutil.Count(len(events), "event"))
	for _, event := range events {
		fmt.Fprintln(w, formatEvent(event))
	}
}

// formatEvent returns an event as JSON, with the attributes wrapped at eventLineWidth and the data on the last line.
func formatEvent(event *cloudevents.Event) string {
	attributes, data := splitEventJSON(event)

	var lines []string
	line := "{"
	for _, attribute := range attributes {
		if len(line)+len(attribute) > eventLineWidth {
			lines = append(lines, strings.TrimSuffix(line, " "))
			line = " "
		}
		line += attribute + ", "
	}

	if data == "" {
		lines = append(lines, strings.TrimSuffix(line, ", ")+"}")
	} else {
		lines = append(lines, strings.TrimSuffix(line, " "), " "+data+"}")
	}
	return strings.Join(lines, "\n")
}

// splitEventJSON returns the fields of an event's JSON form as `"name": value` strings. The attributes keep the order
// in which the SDK writes them. data is empty for an event without data.
func splitEventJSON(event *cloudevents.Event) (attributes []string, data string) {
	encoded, _ := marshalReadable(event)
	for name, value := range gjson.ParseBytes(encoded).ForEach {
		field := name.Raw + ": " + value.Raw
		if name.Str == "data" || name.Str == "data_base64" {
			data = field
		} else {
			attributes = append(attributes, field)
		}
	}
	return attributes, data
}
