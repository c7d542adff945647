/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

const oneDay = 24 * time.Hour

// addRequests adds requests of the team risk that took 40 ms, of which the first have failed.
func (s *memoryStore) addRequests(service string, age time.Duration, count, failures int) []*table.Exchange {
	for i := range count {
		x := newChat(len(s.rows), service, "ok")
		x.Time, x.DurationMS, x.Failed = table.NewTimestamp(now.Add(-age)), new(int64(40)), new(i < failures)
		x.Service, x.Metadata = service, map[string]string{"team": "risk"}
		s.rows = append(s.rows, x)
	}
	return s.rows[len(s.rows)-count:]
}

// modelRows returns the text of each row, with a bar between its cells, and without its annotations and analyses.
func (p page) modelRows() []string {
	var rows []string
	for _, row := range p.findAll(`<th scope="row">(.*?)<td>(?:<a[^>]*>(?:Features|Revisions)</a> ?)*</td>\s*</tr>`) {
		row = regexp.MustCompile(`<p class="annotations">.*?</p>`).ReplaceAllString(row, "")
		text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(strings.ReplaceAll(row, "<td>", " | "), " ")
		rows = append(rows, strings.Join(strings.Fields(text), " "))
	}
	return rows
}

func newModelsStore() *memoryStore {
	store := newStore()
	store.addRequests("a-well", time.Hour, 21, 1)
	store.addRequests("failing", time.Hour, 40, 2)
	store.addRequests("just-broken", 5*time.Hour, 96, 0)
	store.addRequests("just-broken", 2*time.Hour, 1, 1)
	store.addRequests("just-broken", time.Minute, 3, 2)
	store.addRequests("recovered", 5*time.Hour, 2, 2)
	store.addRequests("recovered", time.Minute, 98, 0)
	store.addRequests("since-yesterday", 30*time.Hour, 1, 0)
	store.addRequests("since-weeks", 21*oneDay, 1, 0)
	store.addRequests("deleted", 40*oneDay, 1, 0)
	store.addRequests("two-hops", time.Hour, 1, 0)[0].Component = "transformer"
	store.addRequests("two-hops", time.Hour, 1, 0)[0].Component = "predictor"
	// Another team shares a service, and has one of its own.
	store.addRequests("a-well", time.Minute, 1, 0)[0].Metadata["team"] = "sales"
	store.addRequests("secret", 21*oneDay, 1, 0)[0].Metadata["team"] = "sales"

	today := now.UTC().Truncate(oneDay)
	store.summaries = []completeness.Summary{{Day: today, Namespace: "default", Service: "no-rows", Missing: 76}}
	for _, x := range store.rows {
		store.summaries = append(store.summaries, completeness.Summary{
			Day: x.Time.Time().Truncate(oneDay), Namespace: x.Namespace, Service: x.Service, LastEvent: x.Time.Time(),
			CountedUntil: now.Add(-completeness.WatermarkDelay),
		})
	}
	return store
}

func TestModelsHaveProblemsFirst(t *testing.T) {
	const silent = " Silent No request in this time range | "

	assertEqual(t, "rows", newClient(t, newModelsStore()).get("/models").modelRows(), []string{
		"failing default Failing 5 % of 40 requests failed | 21 Dec 11:10 UTC | 40 | 5 % | 0 % | 40 ms | unknown | 0",
		"just-broken default Failing 3 of the last 4 requests failed | 21 Dec 12:09 UTC | " +
			"100 | 3 % | 0 % | 40 ms | unknown | 0",
		"no-rows default Incomplete 76 events missing" + silent + "unknown | 0 | | | | | 76",
		"secret default" + silent + "30 Nov 12:10 UTC | 0 | | | | | unknown",
		"since-weeks default" + silent + "30 Nov 12:10 UTC | 0 | | | | | unknown",
		"since-yesterday default" + silent + "20 Dec 06:10 UTC | 0 | | | | | 0",
		"a-well default | 21 Dec 12:09 UTC | 22 | 4.5 % | 0 % | 40 ms | unknown | 0",
		"recovered default | 21 Dec 12:09 UTC | 100 | 2 % | 0 % | 40 ms | unknown | 0",
		"two-hops default | 21 Dec 11:10 UTC | predictor 1 transformer 1 | 0 % 0 % | 0 % 0 % | " +
			"40 ms 40 ms | unknown unknown | 0",
	})
}

func TestOneFailureDoesNotMakeAModelFail(t *testing.T) {
	for failures, want := range map[int]bool{1: false, 2: true} {
		store := newStore()
		store.addRequests("shop", time.Hour, 15, failures)
		assertEqual(t, "failing", strings.Contains(newClient(t, store).get("/models").modelRows()[0], "Failing"), want)
	}
}

func TestModelsOfATeam(t *testing.T) {
	p := newTeamClient(t, newModelsStore(), web.TeamOptions{Proxy: testProxy, TeamBy: "team"}, "sales").get("/models")
	assertEqual(t, "rows", p.modelRows(), []string{
		"secret default Silent No request in this time range | 30 Nov 12:10 UTC | 0 | | | |",
		"a-well default | 21 Dec 12:09 UTC | 1 | 0 % | 0 % | 40 ms | unknown",
	})
	p.assertLacks("Missing events", "/models/losses")
}

// annotations returns the labels below the name of a service.
func (p page) annotations(service string) []string {
	p.body = p.find(`>` + service + `</a> <small>\w*</small>\s*<p class="annotations">(.*?)</p>`)
	return p.findAll(`>([^<]*)</a>`)
}

func TestModelsShowAnnotationsThatFilter(t *testing.T) {
	store := newStore()
	for _, x := range store.addRequests("busy", 50*time.Minute, 2000, 0) {
		x.Metadata["team"] = "sales"
	}
	store.addRequests("by-header", 3*time.Hour, 40, 0)
	for _, x := range store.addRequests("by-header", time.Minute, 20, 0) {
		x.Metadata["team"] = "support"
	}
	for i, x := range store.addRequests("busy", time.Minute, 600, 0) {
		x.Metadata = map[string]string{"team": "sales", "tenant": fmt.Sprint(i)}
	}
	store.addRequests("quiet", 5*time.Minute, 1, 0)[0].Metadata = map[string]string{
		"team": "risk", "owner": "ML & Co", "userid": "42", "genaitool": "pay", "header.x_tenant": "acme",
	}
	store.addRequests("quiet", 2*time.Hour, 1, 0)[0].Metadata["owner"] = "previous"
	store.addRequests("weekly", 5*oneDay, 1, 0)[0].Metadata = map[string]string{"owner": "ML & Co"}
	store.addRequests("shared", time.Minute, 2, 0)[0].Metadata = map[string]string{"team": "sales", "site": "berlin"}
	store.addRequests("silent", 9*oneDay, 1, 0)
	c := newClient(t, store)

	p := c.get("/models?since=7d")
	for service, want := range map[string][]string{
		"busy": {"team=sales"}, "quiet": {"team=risk"}, "weekly": {"owner=ML & Co"},
		"shared": nil, "silent": nil, "by-header": nil,
	} {
		assertEqual(t, service, p.annotations(service), want)
	}
	var read time.Duration
	for _, query := range store.queries {
		read += query.Filter.Until.Sub(query.Filter.Since)
	}
	if read > 6*time.Hour {
		t.Errorf("the page has read the rows of %s, want only the hours before the last requests", read)
	}
	assertEqual(t, "link", c.get(p.find(`href="([^"]*)">owner=ML`)).rowInputs(), []string{"quiet", "weekly"})

	ofTeam := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy, TeamBy: "team"}, "risk").get("/models")
	assertEqual(t, "a team's view", ofTeam.annotations("shared"), []string{"team=risk"})
	ofTeam.assertLacks("sales", "berlin")
}

func TestModelsLeadToTheirDetails(t *testing.T) {
	c := newClient(t, newModelsStore())
	p := c.get("/models?since=7d")

	assertEqual(t, "failures", c.get(p.find(`href="([^"]*)">5 % of`)).rowInputs(), []string{"failing", "failing"})
	assertEqual(t, "silent", c.get(p.find(`href="([^"]*)">since-weeks`)).rowInputs(), []string{"since-weeks"})
	c.get(p.find(`href="([^"]*)">76<`)).assertContains("Missing events of no-rows", "76 missing")
	c.get(p.find(`href="([^"]*)">no-rows`)).assertContains("Missing events of no-rows")
	c.get("/models?since=all").assertContains("deleted", "76 events missing")
}

func TestModelsLeadToTheRequestsThatTheyCount(t *testing.T) {
	store := newStore()
	store.addRequests("", time.Hour, 7, 0)
	store.addRequests("mixed", 5*time.Hour, 9, 1)
	store.addRequests("mixed", time.Minute, 3, 2)
	for _, x := range store.addRequests("mixed", time.Minute, 4, 2) {
		x.Component = "transformer"
	}
	for _, x := range store.addRequests("shed", time.Minute, 4, 2) {
		x.SampledRate = new(int64(10))
	}
	c := newClient(t, store)
	p := c.get("/models")

	for label, want := range map[string]int{
		"Unknown service":                       7,
		"2 of the last 3 requests failed":       2,
		"50 % of 4 transformer requests failed": 2,
		"25 % of 12 requests failed":            3,
		"50 % of ~40 requests failed":           2,
	} {
		assertEqual(t, label, len(c.get(p.find(`href="([^"]*)">`+label)).rowInputs()), want)
	}
	c.get(p.find(`href="([^"]*)">12<`)).assertContains("Requests <b>12</b>")
}

func TestModelsClaimNoMissingEventsOnlyWithProof(t *testing.T) {
	for want, summaries := range map[string][]completeness.Summary{
		"0":        {{Limit: completeness.LimitRunning}, {Losses: completeness.Losses{completeness.LossSize: 1}}},
		"0 so far": {{Limit: completeness.LimitOtherServers}, {InFlight: 2, Limit: completeness.LimitInFlight}, {InFlight: 2}},
		"unknown":  {{Unnumbered: true}, {MissingAtStart: 3}, {Limit: completeness.LimitSilent}, {Limit: completeness.LimitVolume}},
	} {
		for _, summary := range summaries {
			store := newStore()
			summary.Day, summary.CountedUntil = now.UTC().Truncate(oneDay), now.Add(-completeness.WatermarkDelay)
			store.summaries = []completeness.Summary{summary}
			assertEqual(t, summary.String(), newClient(t, store).get("/models").find(`<td><a href="/models[^>]*>([^<]*)`), want)
		}
	}
}

func TestModelsSayUpToWhenTheyCounted(t *testing.T) {
	store := newStore()
	watermark := now.Add(-completeness.WatermarkDelay)
	store.summaries = []completeness.Summary{{
		Day: now.UTC().Truncate(oneDay), Service: "chat", CountedUntil: watermark,
		InFlight: 7, ProvenUntil: watermark, Limit: completeness.LimitInFlight,
	}}
	c := newClient(t, store)

	models := c.get("/models")
	assertEqual(t, "watermark", models.find(`UTC</a>, up to <time[^>]*>([^<]*)`), "21 Dec 12:00 UTC")
	models.assertLacks("Incomplete")
	losses := c.get("/models/losses")
	losses.assertContains("counted up to 21 Dec 12:00:30", "complete up to 12:00:30", "not counted yet: 7")

	// Another server has never published its flush watermark.
	store.summaries[0].CountedUntil = time.Time{}
	models = c.get("/models")
	assertEqual(t, "count", models.find(`<td><a href="/models[^>]*>([^<]*)`), "unknown")
	models.assertLacks(", up to")
}

func TestModelsLinkOnlyToAnalysesThatHaveSomethingToShow(t *testing.T) {
	store := newStore(newPrediction(`{"instances":[[1]]}`, `{"predictions":[1]}`, "age"))
	store.addRequests("one-revision", time.Hour, 2, 0)[0].Revision = "one-1"
	for i, x := range store.addRequests("canary", time.Hour, 2, 0) {
		x.Revision = fmt.Sprint("canary-", i+1)
	}
	for i, x := range store.addRequests("two-hops", time.Hour, 2, 0) {
		x.Component, x.Revision = fmt.Sprint("hop", i), fmt.Sprint("hop", i, "-1")
	}
	c := newClient(t, store)

	p := c.get("/models?since=7d")
	p.body = p.body[strings.Index(p.body, "<tbody>"):]
	assertEqual(t, "links", p.findAll(`>(canary|my-model|one-revision|two-hops|Features|Revisions)</a>`),
		[]string{"canary", "Revisions", "my-model", "Features", "one-revision", "two-hops"})
	c.get(p.find(`href="([^"]*)">Revisions`)).assertContains("canary-2", `class="card" open`, "Last 7 days")
	c.get(p.find(`href="([^"]*)">Features`)).assertContains("has 1 row in this period", "Last 7 days")
}

func TestModelsMarkDriftOnlyForTheTeamOfTheVerdict(t *testing.T) {
	store := newModelsStore()
	var summaries []monitor.Check
	latest := func() []monitor.Check { return summaries }
	operator := client{t: t, handler: web.New(web.Options{Store: store, TeamBy: "team", Drift: latest, Now: fixedClock})}
	options := web.TeamOptions{Proxy: testProxy, TeamBy: "team", Drift: latest}
	operator.get("/models").assertLacks("Drifted")

	today := drift.Today(now.UTC())
	summaries = []monitor.Check{
		{Service: drift.Service{Namespace: "default", Team: "risk", Name: "a-well"}, Period: today, Drifted: 2},
		{Service: drift.Service{Namespace: "default", Team: "risk", Name: "recovered"}, Period: today},
	}
	p := operator.get("/models")
	assertEqual(t, "order", p.findAll(`class="name"[^>]*>([^<]*)`)[:4],
		[]string{"failing", "just-broken", "a-well", "no-rows"})
	assertEqual(t, "labels", p.findAll(`Drifted</span>\s*<a[^>]*>([^<]*)`), []string{"2 features or outputs, as of "})
	week := operator.get("/models?since=7d")
	assertEqual(t, "link", week.find(`href="([^"]*)">Features</a> `), "/features?namespace=default&service=a-well&since=7d")
	assertEqual(t, "start of the label's link", week.find(`Drifted</span>\s*<a href="[^"]*;since=([^&]*)`),
		"2026-12-21T00%3A00%3A00Z")
	operator.get("/models?since=2026-12-19&until=2026-12-20").assertLacks("Drifted")
	newTeamClient(t, store, options, "risk").get("/models").assertContains("Drifted")
	// This team uses the same service.
	newTeamClient(t, store, options, "sales").get("/models").assertLacks("Drifted", "service=a-well\">Features")
}

func TestModelsCallNoSingleFailureAnOutage(t *testing.T) {
	store := newStore()
	store.addRequests("broken", 5*time.Hour, 200, 80)
	store.addRequests("broken", time.Minute, 1, 1)
	store.addRequests("healthy", 5*time.Hour, 200, 0)
	store.addRequests("healthy", time.Minute, 1, 1)
	c := newClient(t, store)

	p := c.get("/models")
	assertEqual(t, "labels", p.findAll(`Failing</span>\s*<a[^>]*>([^<]*)`), []string{"40 % of 201 requests failed"})
	target := p.find(`href="([^"]*)">40 % of`)
	assertEqual(t, "link of the rate", p.find(`href="([^"]*)">40 %<`), target)
	c.get(strings.Replace(target, "/?", "/usage?", 1)).assertContains("Requests <b>81</b>")
}

func TestRatesNameTheirDenominator(t *testing.T) {
	store := newStore()
	for _, x := range store.addRequests("chat", time.Hour, 100, 10)[50:] {
		x.Failed, x.Cancelled = new(true), cloudevent.BeforeOutput
	}
	c := newClient(t, store)

	const rate = "20 % <small>of 50 answered</small>"
	c.get("/models").assertContains(rate, "20 % of 50 answered requests failed", "50 % of 100 requests got cancelled")
	c.get("/usage").assertContains("<td>"+rate+"</td><td>50 %</td>", "Failure rate <b>"+rate)
}

func TestModelsRefuseARangeThatEndsFirst(t *testing.T) {
	for _, query := range []string{"since=1h&until=2h", "since=2030-01-01", "since=soon"} {
		p := newClient(t, newModelsStore()).do(http.MethodGet, "/models?"+query, nil)
		p.assertStatus(http.StatusBadRequest)
		p.assertLacks("Silent", "Bad Request")
	}
}

func TestModelsCountEmptyBodiesAsUsageDoes(t *testing.T) {
	store := newStore()
	store.addRequests("polled", time.Hour, 10, 4)
	for _, x := range slices.Concat(
		store.addRequests("polled", time.Hour, 200, 1), store.addRequests("by-url", time.Hour, 20, 3),
	) {
		x.RequestBytes = new(int64(0))
	}
	c := newClient(t, store)
	p := c.get("/models")

	assertEqual(t, "notes", p.findAll(`</svg> <small class="empty-bodies">([^<]*)`),
		[]string{"with an empty body", "and 200 with an empty body"})
	for label, want := range map[string]int{"40 % of 10 requests failed": 4, "15 % of 20 requests failed": 3} {
		assertEqual(t, label, len(c.get(p.find(`href="([^"]*)">`+label)).rowInputs()), want)
	}
	for _, count := range []string{"10", "20"} {
		c.get(p.find(`href="([^"]*)">` + count + `<`)).assertContains("Requests <b>" + count + "</b>")
	}
}
