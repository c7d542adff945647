/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package embedded_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/test/lib/drifttest"
)

var noon = time.Date(2026, 12, 26, 12, 0, 0, 0, time.UTC)

// fixture is a monitor of a real table, with a clock and a sink.
type fixture struct {
	*monitor.Monitor
	t        *testing.T
	table    *embedded.Server
	registry *prometheus.Registry
	options  monitor.Options
	now      time.Time

	// mu guards the fields of the sink.
	mu sync.Mutex
	// received has the accepted events, and paths where they were posted.
	received []*cloudevents.Event
	paths    []string
	// downPath gets the status 503.
	downPath string
}

func newFixture(t *testing.T, teamBy string) *fixture {
	f := &fixture{t: t, now: noon}
	broker := httptest.NewServer(http.HandlerFunc(f.receive))
	t.Cleanup(broker.Close)
	httpSink, err := sink.NewHTTP(broker.URL + "/{namespace}/default")
	if err != nil {
		t.Fatal(err)
	}
	storage := db.Options{Dir: t.TempDir(), Syncer: fsync.None{}, TeamBy: teamBy, Now: func() time.Time { return noon }}
	f.table, err = embedded.Open(embedded.Options{Options: server.Options{Sink: httpSink}, DB: storage})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.table.Close() })

	f.options = monitor.Options{
		Querier: f.table.DB,
		TeamBy:  teamBy,
		Sink:    httpSink,
		Now:     func() time.Time { return f.now },
	}
	f.restart()
	return f
}

func (f *fixture) restart() {
	f.registry = prometheus.NewPedanticRegistry()
	f.options.Registerer = f.registry
	f.Monitor = monitor.New(f.options)
}

func (f *fixture) receive(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.URL.Path == f.downPath {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	event, err := cehttp.NewEventFromHTTPRequest(r)
	if err != nil {
		f.t.Errorf("invalid event: %v", err)
		return
	}
	f.received = append(f.received, event)
	f.paths = append(f.paths, r.URL.Path)
}

func (f *fixture) setDownPath(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.downPath = path
}

func (f *fixture) store(traffic drifttest.Traffic) {
	f.t.Helper()
	for _, event := range traffic.Events(noon.Add(-time.Hour)) {
		if err := f.table.Ingest.Ingest(f.t.Context(), event); err != nil {
			f.t.Fatal(err)
		}
	}
}

// deliver returns the events that the sink accepts, and checks their paths.
func (f *fixture) deliver(wantPaths ...string) []*cloudevents.Event {
	f.t.Helper()
	f.Deliver(f.t.Context())

	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.paths, wantPaths) {
		f.t.Fatalf("got events at %v, want %v: %v", f.paths, wantPaths, f.received)
	}
	events := f.received
	f.received, f.paths = nil, nil
	return events
}

// expectMetric checks all series of a metric, each as its label values in the order of their names, and its value.
func (f *fixture) expectMetric(name string, want ...string) {
	f.t.Helper()
	families, err := f.registry.Gather()
	if err != nil {
		f.t.Fatal(err)
	}
	var got []string
	for _, family := range families {
		if family.GetName() != "sidenote_table_drift_"+name {
			continue
		}
		for _, metric := range family.GetMetric() {
			var series string
			for _, label := range metric.GetLabel() {
				series += label.GetValue() + " "
			}
			got = append(got, fmt.Sprint(series, metric.GetGauge().GetValue()+metric.GetCounter().GetValue()))
		}
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

// model returns the traffic of a model with a week of history.
func model(namespace, name string, isBroken bool) drifttest.Traffic {
	return drifttest.Traffic{Namespace: namespace, Name: name, HistoryDays: 7, IsBroken: isBroken}
}

func TestEventOfDriftingFeature(t *testing.T) {
	f := newFixture(t, "")
	traffic := model("shop", "churn", true)
	traffic.Metadata = func(daysAgo, request int) map[string]string {
		attributes := map[string]string{
			"team":     "risk",
			"site":     "東京",
			"owner":    fmt.Sprint("changed-", daysAgo < 3),
			"oncall":   fmt.Sprint("changed-", daysAgo == 0 && request >= 2),
			"userid":   "the-only-user",
			"customer": fmt.Sprint(request % 2),
			"batchjob": fmt.Sprint(daysAgo),
		}
		if request > 0 {
			attributes["coupon"] = "optional"
		}
		return attributes
	}
	f.store(traffic)
	f.store(model("other", "churn", false))

	f.Check(t.Context())
	f.expectMetric("features", "other churn 0", "shop churn 1")
	f.expectMetric("models", "other compared churn 1", "shop compared churn 1")
	event := f.deliver("/shop/default")[0]

	// Comparing all of the event also shows that it has no value of a feature.
	got := maps.Clone(event.Extensions())
	got["id"], got["type"], got["source"], got["time"] = event.ID(), event.Type(), event.Source(), event.Time()
	got["subject"], got["data"] = event.Subject(), string(event.Data())
	want := map[string]any{
		"id":                   "25964796fab8af18f8de7cbb02bad233-drift",
		"type":                 "io.kubeflow.serving.inference.drift",
		"source":               "churn-predictor-default",
		"time":                 noon,
		"subject":              "",
		"namespace":            "shop",
		"inferenceservicename": "churn",
		"component":            "predictor",
		"revision":             "churn-predictor-default-00001",
		"team":                 "risk",
		"owner":                "changed-true",
		"oncall":               "changed-true",
		"site":                 "東京",
		"encodedattributes":    "site=%E6%9D%B1%E4%BA%AC",
		"data": `{"feature":"income","output":false,"model":"churn","reason":"stuck",` +
			`"day":"2026-12-26","variationKnown":true}`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("event differs (-want, +got): %s", diff)
	}

	f.now = noon.Add(time.Hour)
	f.Check(t.Context())
	f.deliver()
	f.expectMetric("events_sent_total", "1")

	f.restart()
	f.Check(t.Context())
	if repeat := f.deliver("/shop/default")[0]; repeat.ID() != event.ID() || repeat.Source() != event.Source() {
		t.Errorf("after a restart: got %v, want a duplicate of %v", repeat, event)
	}

	f.now = noon.AddDate(0, 0, 1)
	f.Check(t.Context())
	f.expectMetric("features")
	f.expectMetric("models")
}

func TestTeamsOfOneServiceStayApart(t *testing.T) {
	f := newFixture(t, "team")
	for team, isBroken := range map[string]bool{"ads": true, "risk": true, "search": false} {
		traffic := model("shop", "churn", isBroken)
		traffic.Metadata = func(int, int) map[string]string { return map[string]string{"team": team, team: "own"} }
		f.store(traffic)
	}

	f.Check(t.Context())
	f.expectMetric("features", "shop churn 2")
	events := f.deliver("/shop/default", "/shop/default")
	if events[0].ID() == events[1].ID() {
		t.Errorf("got the ID %s for both teams", events[0].ID())
	}
	for i, team := range []string{"ads", "risk"} {
		attributes := events[i].Extensions()
		for _, name := range []string{"ads", "risk", "search"} {
			if _, has := attributes[name]; has != (name == team) || attributes["team"] != team {
				t.Errorf("got the attributes %v, want only those of the team %s", attributes, team)
			}
		}
	}
}

// faultyQuerier lets the rows of some services fail, once they are listed.
type faultyQuerier struct {
	table.Querier
	isDown bool
}

func (q *faultyQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	count, err := q.Querier.Aggregate(ctx, query)
	if len(query.GroupBy) > 0 && query.GroupBy[0] != "sampled_rate" {
		return count, err
	}
	switch service := query.Filter.Only("service"); {
	case q.isDown, service == "failing":
		return table.Aggregation{}, errors.New("the bucket is unavailable")
	case service == "harmful":
		panic("a bug")
	case service == "corrupt":
		count.Unreadable = []*table.UnreadableError{{File: "a.parquet"}}
	}
	return count, err
}

func (q *faultyQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for x, err := range q.Querier.Select(ctx, query) {
			if err == nil && x.Service == "opaque" {
				x.Request = ""
			}
			if err == nil && x.Namespace == "wide" {
				x.Request = strings.ReplaceAll(x.Request, "age", strings.Repeat("a", 300))
			}
			if !yield(x, err) {
				return
			}
		}
	}
}

func TestImpossibleCheckIsNotZero(t *testing.T) {
	f := newFixture(t, "")
	querier := &faultyQuerier{Querier: f.table.DB}
	f.options.Querier = querier
	f.restart()
	for _, name := range []string{"corrupt", "failing", "harmful", "opaque", "young"} {
		f.store(drifttest.Traffic{Namespace: "a", Name: name, HistoryDays: 1, IsBroken: name == "young"})
	}
	f.store(drifttest.Traffic{Namespace: "a", Name: "new"})

	f.Check(t.Context())
	f.expectMetric("features", "a young 1")
	f.expectMetric("models", "a failed failing 1", "a failed harmful 1", "a no_rows opaque 1",
		"a short_history young 1", "a too_few_rows new 1", "a unreadable corrupt 1")
	f.expectMetric("incomplete", "0")
	var data monitor.EventData
	if err := json.Unmarshal(f.deliver("/a/default")[0].Data(), &data); err != nil || data.VariationKnown {
		t.Errorf("got %+v and the error %v, want an unknown variation", data, err)
	}

	querier.isDown = true
	f.Check(t.Context())
	f.expectMetric("features")
	f.expectMetric("incomplete", "1")
}

func TestOmittedColumnIsNotCompared(t *testing.T) {
	f := newFixture(t, "")
	f.options.Querier = &faultyQuerier{Querier: f.table.DB}
	f.restart()
	f.store(model("wide", "broken", true))
	f.store(model("wide", "usual", false))
	f.store(drifttest.Traffic{Namespace: "wide", Name: "young", HistoryDays: 1})

	f.Check(t.Context())
	f.expectMetric("models", "wide partial broken 1", "wide partial usual 1", "wide short_history young 1")
	f.expectMetric("features", "wide broken 1")
}

func TestComparedModelDoesNotVouchForAnother(t *testing.T) {
	f := newFixture(t, "team")
	for team, days := range map[string]int{"old": 1, "new": 0} {
		metadata := func(int, int) map[string]string { return map[string]string{"team": team} }
		f.store(drifttest.Traffic{Namespace: "a", Name: "churn", HistoryDays: days, Metadata: metadata})
	}

	f.Check(t.Context())
	f.expectMetric("models", "a short_history churn 1", "a too_few_rows churn 1")
	f.expectMetric("features")
}

func TestEventIsRetriedUntilDelivered(t *testing.T) {
	f := newFixture(t, "")
	f.store(model("a", "churn", true))
	f.store(model("b", "churn", true))
	f.setDownPath("/a/default")

	f.Check(t.Context())
	f.deliver("/b/default")
	f.deliver()
	f.expectMetric("send_failures_total", "1")

	// The event outlasts its day, and the drift.
	for range 30 {
		f.now = f.now.Add(time.Hour)
		f.deliver()
	}
	f.Check(t.Context())
	f.expectMetric("send_failures_total", "31")
	f.expectMetric("events_pending", "1")

	f.setDownPath("")
	f.now = f.now.Add(5 * time.Minute)
	f.deliver("/a/default")
	f.expectMetric("events_pending", "0")
	f.expectMetric("events_sent_total", "2")
}

func TestErasureDropsUndeliveredEvents(t *testing.T) {
	f := newFixture(t, "")
	// Only the server's own monitor learns of erasures.
	f.Monitor, f.registry = f.table.Drift, f.table.Metrics
	f.store(model("a", "churn", true))
	f.store(model("b", "churn", true))
	f.Check(t.Context())

	request := erasure.Request{Filter: table.Filter{Where: map[string][]string{"namespace": {"a"}}}}
	if _, err := f.table.DB.Erase(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	f.deliver()
	f.expectMetric("events_dropped_total", "erasure 2", "limit 0")

	f.Check(t.Context())
	f.deliver("/b/default")
}

func TestLagLeavesOutYoungRows(t *testing.T) {
	f := newFixture(t, "")
	f.options.Lag = 2 * time.Hour
	f.restart()
	f.store(model("a", "churn", true))

	f.Check(t.Context())
	f.expectMetric("models")

	f.now = noon.Add(f.options.Lag)
	f.Check(t.Context())
	f.expectMetric("features", "a churn 1")
}

func TestNamespaceCannotSteerTheURL(t *testing.T) {
	f := newFixture(t, "")
	f.store(model("a/../b", "churn", true))

	f.Check(t.Context())
	f.deliver()
	f.expectMetric("send_failures_total", "1")
}

func TestSinkFollowsNoRedirectAndHidesItsURL(t *testing.T) {
	redirecting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/secret" {
			http.Redirect(w, r, "/login", http.StatusFound)
		}
	}))
	defer redirecting.Close()
	httpSink, err := sink.NewHTTP(redirecting.URL + "/secret")
	if err != nil {
		t.Fatal(err)
	}
	event := model("a", "churn", false).Events(noon)[0]

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, ctx := range []context.Context{t.Context(), canceled} {
		if err := httpSink.Send(ctx, event); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("got the error %v, want one without the URL", err)
		}
	}
}
