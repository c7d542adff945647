/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchangeevent_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/exchangeevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// fixture is a Publisher with its sink, which fails for the namespace "down", and waits for release for "slow…".
type fixture struct {
	*exchangeevent.Publisher
	registry *prometheus.Registry
	erasures atomic.Uint64
	release  chan struct{}

	mu       sync.Mutex
	attempts []*cloudevents.Event
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{registry: prometheus.NewRegistry(), release: make(chan struct{})}
	f.Publisher = exchangeevent.New(exchangeevent.Options{
		Sink:       f,
		TeamBy:     "team",
		Erasures:   f.erasures.Load,
		Logger:     zap.NewNop(),
		Registerer: f.registry,
	})
	t.Cleanup(f.Close)
	return f
}

func (f *fixture) Send(ctx context.Context, event *cloudevents.Event) error {
	f.mu.Lock()
	f.attempts = append(f.attempts, event)
	f.mu.Unlock()

	switch namespace, _ := event.Extensions()["namespace"].(string); {
	case namespace == "down":
		return errors.New("unavailable")
	case strings.HasPrefix(namespace, "slow"):
		select {
		case <-f.release:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return event.Validate()
}

func (f *fixture) publish(count int, x table.Exchange) {
	for range count {
		f.Publish(&x)
	}
	synctest.Wait()
}

// expect compares the counters that are not zero, by reason or as "sent".
func (f *fixture) expect(t *testing.T, want map[string]int) {
	t.Helper()
	synctest.Wait()
	families, err := f.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]int)
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			name := "sent"
			for _, label := range metric.GetLabel() {
				name = label.GetValue()
			}
			got[name] = int(metric.GetCounter().GetValue())
		}
	}
	maps.DeleteFunc(got, func(_ string, count int) bool { return count == 0 })
	if !maps.Equal(got, want) {
		t.Errorf("got the counts %v, want %v", got, want)
	}
}

func TestDelivery(t *testing.T) {
	tests := map[string]func(*testing.T, *fixture){
		"a failure is not retried": func(t *testing.T, f *fixture) {
			f.publish(3, table.Exchange{Namespace: "down"})
			time.Sleep(time.Hour)
			f.expect(t, map[string]int{"sink": 3})
			if len(f.attempts) != 3 {
				t.Errorf("got %d attempts, want 3", len(f.attempts))
			}
		},
		"a request times out": func(t *testing.T, f *fixture) {
			f.publish(1, table.Exchange{Namespace: "slow"})
			time.Sleep(time.Minute)
			f.expect(t, map[string]int{"sink": 1})
		},
		"a slow namespace leaves room for others": func(t *testing.T, f *fixture) {
			large := strings.Repeat("a", 500<<10)
			f.publish(100, table.Exchange{Namespace: "slow", Request: large})
			f.publish(1, table.Exchange{Namespace: "other", Request: large})
			f.expect(t, map[string]int{"memory": 68, "sent": 1})
			close(f.release)
			f.expect(t, map[string]int{"memory": 68, "sent": 33})
			f.publish(1, table.Exchange{Namespace: "slow", Request: large})
			f.expect(t, map[string]int{"memory": 68, "sent": 34})
		},
		"all namespaces together are bounded": func(t *testing.T, f *fixture) {
			for i := range 8 {
				f.publish(1000, table.Exchange{Namespace: "slow" + strings.Repeat("w", i)})
			}
			f.expect(t, map[string]int{"memory": 290})
			if len(f.attempts) != 64 {
				t.Errorf("got %d requests in flight, want 64", len(f.attempts))
			}
		},
		"an erasure drops the rows that wait": func(t *testing.T, f *fixture) {
			f.publish(20, table.Exchange{Namespace: "slow"})
			f.erasures.Add(1)
			f.publish(1, table.Exchange{Namespace: "slow"})
			close(f.release)
			f.expect(t, map[string]int{"erasure": 4, "sent": 17})
		},
		"a shutdown waits, and then gives up": func(t *testing.T, f *fixture) {
			f.publish(20, table.Exchange{Namespace: "slow"})
			time.AfterFunc(time.Second, func() { f.release <- struct{}{} })
			f.Close()
			f.publish(1, table.Exchange{})
			f.expect(t, map[string]int{"shutdown": 20, "sent": 1})
			if got := f.Stats(); got != (exchangeevent.Stats{Lost: 20}) {
				t.Errorf("got %+v, want 20 lost events", got)
			}
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newFixture(t)) })
		})
	}
}

func publishOne(t *testing.T, x table.Exchange) (event *cloudevents.Event, data table.Exchange) {
	t.Helper()
	f := newFixture(t)
	f.Publish(&x)
	f.Close()
	if len(f.attempts) != 1 || f.Stats().Lost > 0 {
		t.Fatalf("got %d events and %+v, want one valid event", len(f.attempts), f.Stats())
	}
	if err := json.Unmarshal(f.attempts[0].Data(), &data); err != nil {
		t.Fatal(err)
	}
	return f.attempts[0], data
}

func TestEvent(t *testing.T) {
	want := table.Exchange{
		Time:      table.NewTimestamp(time.Date(2026, 12, 26, 9, 0, 0, 0, time.UTC)),
		Namespace: "shop", Service: "chat", Source: "chat-predictor", Component: "predictor", Revision: "chat-00001",
		CorrelationID: "c1", AgentInstance: "a1", Status: 200,
		Request: `{"q":"<b>"}`, Response: `{}`, Input: "in", Output: "out",
		Metadata: map[string]string{"team": "東京", "header.x_tenant": "acme", "namespace": "other", "omittedattributes": "a,b"},
	}
	x := want
	x.SearchText = "decoded"
	event, data := publishOne(t, x)

	if diff := cmp.Diff(want, data); diff != "" {
		t.Errorf("the data differs (-want, +got): %s", diff)
	}
	wantAttributes := map[string]any{
		"namespace": "shop", "inferenceservicename": "chat", "component": "predictor", "revision": "chat-00001",
		"correlationid": "c1", "agentinstance": "a1", "statuscode": "200", "omittedattributes": "a,b",
		"team": "東京", "encodedattributes": "team=%E6%9D%B1%E4%BA%AC",
	}
	if diff := cmp.Diff(wantAttributes, event.Extensions()); diff != "" {
		t.Errorf("the attributes differ (-want, +got): %s", diff)
	}
	if event.Type() != exchangeevent.Type || event.Source() != x.Source || !event.Time().Equal(x.Time.Time()) {
		t.Errorf("got the context %v, want the type, and the source and the time of the exchange", event.Context)
	}

	x.Time++
	if later, _ := publishOne(t, x); later.ID() == event.ID() {
		t.Error("two exchanges with one correlation ID got the same event ID")
	}
}

func TestLargestPartsAreOmitted(t *testing.T) {
	kib := func(size int, text string) string { return strings.Repeat(text, size<<10) }
	tests := map[string]struct{ row, want table.Exchange }{
		"two bodies that fit only apart": {
			row:  table.Exchange{Request: kib(300, "a"), Response: kib(500, "a"), Output: "out"},
			want: table.Exchange{Request: kib(300, "a"), ResponseOmitted: "size", Output: "out"},
		},
		"escapes": {
			row:  table.Exchange{Request: kib(400, `"`), Response: "{}"},
			want: table.Exchange{RequestOmitted: "size", Response: "{}"},
		},
		"base64": {
			row:  table.Exchange{RequestBinary: []byte(kib(600, "a"))},
			want: table.Exchange{RequestOmitted: "size"},
		},
		"a text": {
			row:  table.Exchange{Request: kib(900, "a"), Input: kib(800, "a"), Output: "out"},
			want: table.Exchange{RequestOmitted: "size", Output: "out"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			event, data := publishOne(t, test.row)
			if !cmp.Equal(test.want, data) || event.Extensions()["omitted"] != "size" {
				t.Errorf("got the attributes %v and the data %.300s", event.Extensions(), event.Data())
			}
		})
	}
}
