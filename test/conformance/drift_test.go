/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/test/lib/drifttest"
)

type recordingSink struct{ events []*cloudevents.Event }

func (s *recordingSink) Send(_ context.Context, event *cloudevents.Event) error {
	s.events = append(s.events, event)
	return nil
}

// TestDriftEventMatchesExample also checks that the table ignores the event, which its own Trigger brings back.
func TestDriftEventMatchesExample(t *testing.T) {
	examples := exampleEventPattern.FindAllString(readContract(t), -1)
	var want cloudevents.Event
	if err := json.Unmarshal([]byte(examples[len(examples)-1]), &want); err != nil {
		t.Fatal(err)
	}

	sink := new(recordingSink)
	tableServer, err := embedded.Open(embedded.Options{
		DB:      db.Options{Dir: t.TempDir(), Syncer: fsync.None{}, Now: want.Time},
		Options: server.Options{Sink: sink},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer tableServer.Close()
	ingestAndCheck := func(events []*cloudevents.Event) {
		for _, event := range events {
			if err := tableServer.Ingest.Ingest(t.Context(), event); err != nil {
				t.Fatal(err)
			}
		}
		tableServer.Drift.Check(t.Context())
		tableServer.Drift.Deliver(t.Context())
		if len(sink.events) != 1 {
			t.Fatalf("got the events %v, want one", sink.events)
		}
	}

	traffic := drifttest.Traffic{
		Namespace:   "default",
		Name:        "my-model",
		HistoryDays: 7,
		IsBroken:    true,
		Metadata:    func(int, int) map[string]string { return map[string]string{"team": "ai-platform"} },
	}.Events(want.Time().Add(-time.Hour))
	ingestAndCheck(traffic)
	got := sink.events[0]
	if diff := cmp.Diff(want.Context.String()+string(want.Data()), got.Context.String()+string(got.Data())); diff != "" {
		t.Errorf("event differs (-%s, +sent): %s", contractPath, diff)
	}

	ingestAndCheck(sink.events)
	families, err := tableServer.Metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	counts := make(map[string]int)
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			counts[family.GetName()] += int(metric.GetCounter().GetValue())
		}
	}
	for outcome, want := range map[string]int{"accepted": len(traffic), "ignored": 1, "invalid": 0, "rejected": 0} {
		if got := counts["sidenote_table_events_"+outcome+"_total"]; got != want {
			t.Errorf("got %d %s events, want %d", got, outcome, want)
		}
	}
}
