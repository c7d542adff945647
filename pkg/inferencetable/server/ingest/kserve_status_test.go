/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// With logAllResponses, only the status in a sidecar's event tells a failure from a response.
func TestKServeResponseWithErrorStatusFails(t *testing.T) {
	for _, test := range []struct {
		attribute, value string
		want             bool
	}{
		{"statuscode", "200", false},
		{"statuscode", "299", false},
		{"statuscode", "300", true},
		{"statuscode", "503", true},
		{"grpcstatus", "0", false},
		{"grpcstatus", "14", true},
	} {
		event := newKServeEvent(table.KindResponse, "b1c6", `{}`, `null`)
		event.SetExtension(cloudevent.AgentInstance, "agent-1")
		event.SetExtension(cloudevent.AgentSequence, "1")
		event.SetExtension(test.attribute, test.value)
		if x := newFixture(t, PipelineOptions{}).row(event); x.Failed == nil || *x.Failed != test.want {
			t.Errorf("%s %s: want failed = %t in the row %+v", test.attribute, test.value, test.want, x)
		}
	}
}
