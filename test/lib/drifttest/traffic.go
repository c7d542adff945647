/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package drifttest makes the events of a predictive model over several days, for tests of the drift monitor.
package drifttest

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

const (
	requestsPerDay = 4
	rowsPerRequest = 250
)

// Traffic describes the exchanges of an InferenceService with the features age and income. All days are alike.
type Traffic struct {
	Namespace, Name string
	// HistoryDays is the number of days before the last.
	HistoryDays int
	// IsBroken makes income stuck at 0 on the last day.
	IsBroken bool
	// Metadata optionally returns the attributes of a request. Both numbers start at 0.
	Metadata func(daysAgo, request int) map[string]string
}

// Events returns request and response events. The requests of the last day take four microseconds from start. The
// requests of the other days have the same time of day.
func (t Traffic) Events(start time.Time) []*cloudevents.Event {
	var events []*cloudevents.Event
	for daysAgo := t.HistoryDays; daysAgo >= 0; daysAgo-- {
		for request := range requestsPerDay {
			correlationID := rand.Text()
			for _, kind := range []string{"request", "response"} {
				event := t.newEvent(kind, correlationID)
				event.SetTime(start.AddDate(0, 0, -daysAgo).Add(time.Duration(request) * time.Microsecond))
				if t.Metadata != nil {
					for name, value := range t.Metadata(daysAgo, request) {
						event.SetExtension(name, value)
					}
				}
				if kind == "request" {
					event.DataEncoded = requestBody(t.IsBroken && daysAgo == 0)
				} else {
					event.DataEncoded = []byte(`{"predictions":[` + strings.Repeat("0,1,", rowsPerRequest/2-1) + `0,1]}`)
					event.SetExtension("statuscode", "200")
				}
				events = append(events, event)
			}
		}
	}
	return events
}

func (t Traffic) newEvent(kind, correlationID string) *cloudevents.Event {
	event := cloudevents.New()
	event.SetID(correlationID + "-" + kind)
	event.SetType("io.kubeflow.serving.inference." + kind)
	event.SetSource(t.Name + "-predictor-default")
	event.SetSubject("/v1/models/" + t.Name + ":predict")
	event.SetDataContentType(cloudevents.ApplicationJSON)
	event.SetExtension("correlationid", correlationID)
	event.SetExtension("namespace", t.Namespace)
	event.SetExtension("inferenceservicename", t.Name)
	event.SetExtension("component", "predictor")
	event.SetExtension("revision", t.Name+"-predictor-default-00001")
	return &event
}

func requestBody(isBroken bool) []byte {
	rows := make([]string, rowsPerRequest)
	for i := range rows {
		income := i - rowsPerRequest/2
		if isBroken {
			income = 0
		}
		rows[i] = fmt.Sprintf(`{"age":%d,"income":%d}`, 20+i%50, income)
	}
	return []byte(`{"instances":[` + strings.Join(rows, ",") + `]}`)
}
