/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	secretPrefix = "/0123456789abcdefghijkl"
	ownRoute     = secretPrefix + "1"
	sharedRoute  = secretPrefix + "2"
	openRoute    = secretPrefix + "3"
)

func withRoutes(t *testing.T) func(*Options) {
	routes, err := ParseRoutes(fmt.Sprintf("# A comment.\n\nown %s team-a\r\nshared %s team-a,team-b\nopen\t%s *",
		ownRoute, sharedRoute, openRoute))
	if err != nil {
		t.Fatal(err)
	}
	return func(o *Options) { o.Routes = routes }
}

func (f *fixture) post(path string, kind table.EventKind, attributes ...string) *httptest.ResponseRecorder {
	r := binaryRequest(f.t, newEvent(kind, 1, predictPath, "{}", attributes...))
	r.URL.Path = path
	return f.serve(r)
}

func TestRoutesCarryOnlyTheirNamespaces(t *testing.T) {
	tests := map[string]struct {
		path, claimed             string
		wantNamespace, wantReason string
	}{
		"own namespace":           {path: ownRoute, claimed: "team-a", wantNamespace: "team-a"},
		"another namespace":       {path: ownRoute, claimed: "team-b", wantReason: "namespace"},
		"longer name":             {path: ownRoute, claimed: "team-ab", wantReason: "namespace"},
		"wildcard":                {path: ownRoute, claimed: "*", wantReason: "namespace"},
		"no namespace":            {path: ownRoute, wantNamespace: "team-a"},
		"one of several":          {path: sharedRoute, claimed: "team-b", wantNamespace: "team-b"},
		"none of several":         {path: sharedRoute, claimed: "invented", wantReason: "namespace"},
		"no namespace of several": {path: sharedRoute, wantReason: "namespace"},
		"any namespace":           {path: openRoute, claimed: "invented", wantNamespace: "invented"},
		"no namespace of any":     {path: openRoute},
		"no route":                {path: "/", claimed: "team-a", wantReason: "route"},
		"prefix of a route":       {path: secretPrefix, claimed: "team-a", wantReason: "route"},
		"below a route":           {path: ownRoute + "/a", claimed: "team-a", wantReason: "route"},
	}
	for name, tc := range tests {
		for _, kind := range []table.EventKind{table.KindRequest, table.KindFailure, table.KindReport} {
			t.Run(name+"/"+string(kind), func(t *testing.T) {
				f := newFixture(t, PipelineOptions{}, withRoutes(t))
				w := f.post(tc.path, kind, "namespace", tc.claimed)
				if tc.wantReason == "" {
					if got := f.takeEvent().Exchange.Namespace; got != tc.wantNamespace {
						t.Errorf("namespace = %q, want %q", got, tc.wantNamespace)
					}
					return
				}
				if w.Code != http.StatusForbidden || len(f.appender.events) > 0 {
					t.Errorf("got status %d and %d events, want 403 and none", w.Code, len(f.appender.events))
				}
				f.requireCounts(map[string]int{"unauthorized/" + tc.wantReason: 1})
			})
		}
	}
}

func TestEncodedAttributesDoNotChangeTheNamespace(t *testing.T) {
	f := newFixture(t, PipelineOptions{}, withRoutes(t))
	f.post(ownRoute, table.KindRequest, "namespace", "team-a", cloudevent.EncodedAttributes, "namespace=team-b")
	if got := f.takeEvent().Exchange.Namespace; got != "team-a" {
		t.Errorf("namespace = %q, want team-a", got)
	}
}

func TestRefusalsAreLoggedOnceAMinute(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	now := noon
	f := newFixture(t, PipelineOptions{}, withRoutes(t), func(o *Options) {
		o.Logger = zap.New(core)
		o.Now = func() time.Time { return now }
	})

	for _, step := range []struct {
		wait                   time.Duration
		path, claimed, wantLog string
	}{
		{0, ownRoute, "team-b", "the route own may not carry the namespace team-b: if it should, add"},
		{0, ownRoute, "team-c", ""},
		{0, sharedRoute, "Secret Value", "the route shared may not carry"},
		{0, ownRoute + "x", "team-a", "with a path from --routes"},
		{59 * time.Second, ownRoute, "team-b", ""},
		{time.Second, ownRoute, "team-b", "the route own"},
	} {
		now = now.Add(step.wait)
		answer := f.post(step.path, table.KindRequest, "namespace", step.claimed).Body.String()
		var logged string
		for _, entry := range logs.TakeAll() {
			logged += fmt.Sprint(entry.Message, entry.ContextMap())
		}
		if !strings.Contains(logged, step.wantLog) || (logged == "") != (step.wantLog == "") {
			t.Errorf("%+v: logged %q", step, logged)
		}
		if output := logged + answer; strings.Contains(output, secretPrefix[1:]) || strings.Contains(output, "Value") {
			t.Errorf("%+v: got a secret in %q", step, output)
		}
	}
	f.requireCounts(map[string]int{"unauthorized/namespace": 5, "unauthorized/route": 1})
}

func TestInvalidRoutes(t *testing.T) {
	for text, wantError := range map[string]string{
		"# Nothing.\n":                               "no route",
		"a " + ownRoute:                              "line 1: must be NAME",
		ownRoute + " a team-a":                       "line 1: must be NAME",
		"a " + ownRoute + " team-a, team-b":          "line 1: must be NAME",
		"\na /short team-a":                          "line 2: the path",
		"a " + ownRoute + " team-*":                  "line 1: the namespaces",
		"a " + ownRoute + " team-a,":                 "line 1: the namespaces",
		"a " + ownRoute + " " + openRoute:            "line 1: the namespaces",
		"a " + ownRoute + " a\nb " + ownRoute + " b": "line 2: an earlier route",
	} {
		_, err := ParseRoutes(text)
		if err == nil || !strings.Contains(err.Error(), wantError) || strings.Contains(err.Error(), secretPrefix) {
			t.Errorf("%q: error = %v, want %q and no secret", text, err, wantError)
		}
	}
}

func TestLastEventTimestamps(t *testing.T) {
	now := noon
	f := newFixture(t, PipelineOptions{}, withRoutes(t), func(o *Options) { o.Now = func() time.Time { return now } })
	f.post(ownRoute, table.KindRequest, "namespace", "team-a")
	now = now.Add(time.Second)
	f.post("/", table.KindRequest)

	families, err := f.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if family.GetName() == "sidenote_table_last_event_timestamp_seconds" {
				got[metric.GetLabel()[0].GetValue()] = int64(metric.GetGauge().GetValue())
			}
		}
	}
	want := map[string]int64{"accepted": noon.Unix(), "rejected": 0, "unauthorized": now.Unix()}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEventsAreTakenOnlyAtRootOrRoutes(t *testing.T) {
	c := newCluster(t)
	withOIDC := c.newFixture()
	withRoutes(t)(&withOIDC.options)

	tests := map[string]struct {
		fixture *fixture
		path    string
		want    int
	}{
		"root":                   {newFixture(t, PipelineOptions{}), "/", http.StatusOK},
		"probe":                  {newFixture(t, PipelineOptions{}), "/healthz", http.StatusNotFound},
		"metrics":                {newFixture(t, PipelineOptions{}), "/metrics", http.StatusNotFound},
		"route that was removed": {newFixture(t, PipelineOptions{}), ownRoute, http.StatusNotFound},
		"metrics with routes":    {newFixture(t, PipelineOptions{}, withRoutes(t)), "/metrics", http.StatusForbidden},
		"metrics with OIDC":      {c.newFixture(), "/metrics", http.StatusNotFound},
		// The chart's Triggers keep their routes if --sender is added.
		"route with OIDC": {withOIDC, ownRoute, http.StatusOK},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			request := c.request(c.key, nil)
			request.URL.Path = test.path
			got := test.fixture.serve(request).Code
			if isStored := len(test.fixture.appender.events) > 0; got != test.want || isStored != (got == http.StatusOK) {
				t.Errorf("got status %d and a stored event: %t, want status %d", got, isStored, test.want)
			}
		})
	}
}
