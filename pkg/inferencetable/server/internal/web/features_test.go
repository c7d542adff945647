/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const batchRows = 20

// newPredictions returns batches that are sent a second apart. If they are broken, 3 of 5 rows lack their income.
func newPredictions(age time.Duration, batches int, isBroken bool) []*table.Exchange {
	var exchanges []*table.Exchange
	for batch := range batches {
		var instances, predictions []string
		for row := range batchRows {
			income := fmt.Sprint(1000 + 100*row)
			if isBroken && row%5 >= 2 {
				income = "null"
			}
			plan := []string{"basic", "<i>plus"}[row%2]
			instances = append(instances, fmt.Sprintf(`{"age":%d,"plan":%q,"income":%s}`, 20+row, plan, income))
			predictions = append(predictions, fmt.Sprint(row%2))
		}
		x := newBatch(age-time.Duration(batch)*time.Second, instances, predictions)
		exchanges = append(exchanges, x)
	}
	return exchanges
}

func newBatch(age time.Duration, instances, predictions []string) *table.Exchange {
	x := newExchange(0, "/v1/models/my-model:predict",
		`{"instances":[`+strings.Join(instances, ",")+`]}`, `{"predictions":[`+strings.Join(predictions, ",")+`]}`)
	x.Time = table.NewTimestamp(now.Add(-age))
	x.CorrelationID = fmt.Sprint("age-", age)
	return x
}

// newFirstTry has a single test request, normal traffic from 11:50:30, and less of broken traffic from 11:53:30.
func newFirstTry() *memoryStore {
	store := newStore(newPredictions(time.Hour, 1, false)...)
	store.rows = append(store.rows, newPredictions(20*time.Minute, 59, false)...)
	store.rows = append(store.rows, newPredictions(17*time.Minute, 30, true)...)
	return store
}

func (p page) featureNames() []string {
	return p.findAll(`<p><a href="/features/requests[^"]*">(.*?)</a>`)
}

func (p page) featureURLs() []string {
	return p.findAll(`<p><a href="(/features/requests[^"]*)"`)
}

func (p page) verdict() string {
	return p.find(`id="verdict">(.*?)<`)
}

func (p page) sampleText() string {
	return strings.Join(strings.Fields(p.find(`id="sample">(.*?)</p>`)), " ")
}

func TestFeaturesNameTheTimeOfALateFault(t *testing.T) {
	const interval = 6 * time.Minute
	store := newStore()
	for age := interval; age < 9*oneDay; age += interval {
		n := int(age / interval)
		income := 1000 + n*37%500
		if age <= 14*time.Hour {
			income *= 100
		}
		row := fmt.Sprintf(`{"age":%d,"income":%d}`, 20+n%40, income)
		store.rows = append(store.rows, newBatch(age, []string{row}, []string{fmt.Sprint(n % 2)}))
	}
	c := newClient(t, store)

	p := c.get("/features?since=7d")
	assertEqual(t, "verdict", p.verdict(), "1 feature drifted")
	p.assertContains("20 Dec 12:10:30 UTC</time> to ", "in 58 % of rows")
	c.get(p.featureURLs()[0]).assertContains("Found in 140 of 240 requests")

	lastHour := c.get("/features?since=1h")
	lastHour.assertContains("fewer than 7 earlier days have 30 rows in these hours")
	lastHour.assertLacks("without 7 days of history")
}

func TestFeaturesDivideAFirstTryAtItsPause(t *testing.T) {
	p := newClient(t, newFirstTry()).get("/features")
	assertEqual(t, "verdict", p.verdict(), "1 feature drifted")
	assertEqual(t, "lines", p.featureNames(), []string{"income", "age", "plan", "prediction"})
	assertEqual(t, "sample", p.sampleText(),
		"600 rows from 30 requests, compared with 1,200 rows. The requests are divided at their longest pause.")
	p.assertContains("missing in 60 % of rows, usually 0 %", "Ordinary variation is unknown", ">missing</text>")
	p.assertContains(">21 Dec 11:53:30 UTC</time> to ")
	p.assertLacks("<i>plus", "NaN")
	assertEqual(t, "command", p.find(`id="command"[^>]*>(.*?)</pre>`), "sidenote drift --from http://example.com "+
		"--where model=my-model --where namespace=default --where service=my-model "+
		"--since 2026-12-21T11:53:30Z --until 2026-12-21T12:10:31Z "+
		"--reference-since 2026-12-21T11:10:30Z --reference-until 2026-12-21T11:53:30Z")
}

func TestFeatureWithFewRowsSaysSoOnce(t *testing.T) {
	store := newStore(slices.Concat(newPredictions(20*time.Minute, 1, false), newPredictions(time.Minute, 1, false))...)
	p := newClient(t, store).get("/features")
	lines := p.find(`<ol class="features">(.*?)</ol>`)
	assertEqual(t, "features", len(p.featureNames()), 4)
	assertEqual(t, "mentions", strings.Count(lines, "too few rows"), 4)
}

func TestFeaturePeriods(t *testing.T) {
	const day = 24 * time.Hour
	withHistory := newFirstTry()
	for i := range 7 {
		withHistory.rows = append(withHistory.rows, newPredictions(time.Duration(i+1)*day+time.Hour, 30, false)...)
	}

	tests := []struct {
		name        string
		store       *memoryStore
		query       string
		wantVerdict string
		wantSample  string
	}{
		{"history", withHistory, "", "1 feature drifted",
			"1,800 rows from 90 requests, compared with 4,200 rows of 7 earlier days."},
		{"history that is not wanted", withHistory, "?_usual=split", "1 feature drifted",
			"600 rows from 30 requests, compared with 1,200 rows. The requests are divided at their longest pause."},
		{"a start", newFirstTry(), "?since=18m", "1 feature drifted",
			"600 rows from 30 requests, compared with 1,200 rows."},
		{"two windows", newFirstTry(), "?since=19m30s&until=18m&_usual_since=20m", "No drift in 3 features and 1 output",
			"580 rows from 29 requests, compared with 600 rows."},
		{"no pause", newStore(newPredictions(time.Hour, 60, false)...), "", "No drift in 3 features and 1 output",
			"600 rows from 30 requests, compared with 600 rows. " +
				"The later half of the requests is compared with the earlier half."},
		{"an earlier day", newStore(append(newPredictions(2*day, 30, true), newPredictions(3*day, 30, false)...)...),
			"?since=49h&until=47h", "1 feature drifted", "600 rows from 30 requests, compared with 600 rows of 1 earlier day."},
		{"all time", newFirstTry(), "?since=all", "1 feature drifted",
			"600 rows from 30 requests, compared with 1,200 rows. The requests are divided at their longest pause."},
		{"two requests", newStore(newPredictions(time.Hour, 2, false)...), "", "Too few rows to rule out drift",
			"20 rows from 1 request, compared with 20 rows. " +
				"The later half of the requests is compared with the earlier half."},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			p := newClient(t, test.store).get("/features" + test.query)
			assertEqual(t, "verdict", p.verdict(), test.wantVerdict)
			assertEqual(t, "sample", p.sampleText(), test.wantSample)
			assertEqual(t, "unknown variation", strings.Contains(p.body, "variation is unknown"), test.name != "history")
		})
	}

	c := newClient(t, newFirstTry())
	for _, query := range []string{"_usual=x", "_usual_since=x", "since=18m&_usual_until=1m", "since=1m&until=2m"} {
		c.do(http.MethodGet, "/features?"+query, nil).assertStatus(http.StatusBadRequest)
	}
}

func TestFeatureListsItsRequests(t *testing.T) {
	const rowPattern = `<td>(\d+ of \d+</td>.*?)</td>`
	store := newFirstTry()
	latest := store.rows[len(store.rows)-1]
	c := newClient(t, store)
	links := c.get("/features").featureURLs()
	assertEqual(t, "lines", len(links), 4)

	// Traffic that arrives meanwhile does not change what a link compares.
	store.rows = append(store.rows, newPredictions(-time.Minute, 50, true)...)
	p := c.get(links[0])
	rows := p.findAll(rowPattern)
	if len(rows) != 30 {
		t.Fatalf("got %d requests, want 30", len(rows))
	}
	assertEqual(t, "first request", strings.Join(strings.Fields(rows[0]), " "),
		"12 of 20</td> <td> <mark><i>missing</i></mark> <small>in row 2</small>")
	assertEqual(t, "link", p.find(`<td><a href="(/exchange/[^"?]*)`), pathOf(latest))

	plan := c.get(links[2])
	bin := c.get(plan.find(`<td><a href="([^"]*)">&lt;i&gt;plus</a>`))
	bin.assertContains("<mark><bdi>&lt;i&gt;plus</bdi></mark>", "10 of 20")
	bin.assertLacks("<i>plus")

	c.do(http.MethodGet, "/features/requests?_feature=none", nil).assertStatus(http.StatusNotFound)
	store.rows = nil
	c.do(http.MethodGet, links[0], nil).assertStatus(http.StatusNotFound)
}

func TestFeaturesWithNothingToShow(t *testing.T) {
	// An image with a label has a row. This model answers with another image.
	image := newBatch(time.Hour, []string{"[[[1,2],[3,4]],[[5,6],[7,8]]]"}, []string{"[[0,1],[1,0]]"})
	tests := []struct {
		store *memoryStore
		query string
		want  string
	}{
		{newStore(), "", "No predictions yet"},
		{newStore(newChat(1, "Hello", "Hi")), "", "No predictions yet"},
		{newFirstTry(), "?user_id=none", "No predictions match"},
		{newFirstTry(), "?_service=gone", "This service has no recent requests"},
		{newFirstTry(), "?since=1m", "No requests in this time range"},
		{newStore(newPredictions(time.Hour, 1, false)...), "", "Nothing to compare with yet"},
		{newStore(image), "", "No rows could be read"},
	}
	for _, test := range tests {
		p := newClient(t, test.store).get("/features" + test.query)
		assertEqual(t, "title", p.find(`<div class="empty">\s*<h2>(.*?)</h2>`), test.want)
	}
	newClient(t, newStore(image)).get("/features").assertContains("tensor of high rank")
}

func TestFeaturesSayWhatCannotBeRead(t *testing.T) {
	store := newStore(newPredictions(time.Hour, 60, false)...)
	store.unreadable = []*table.UnreadableError{{File: "broken.parquet"}}
	p := newClient(t, store).get("/features")
	assertEqual(t, "verdict", p.verdict(), "Compared only in part, so drift is not ruled out")
	p.assertContains("broken.parquet")
}

func TestFeaturesNeverMixTeams(t *testing.T) {
	store := newStore()
	for team, isBroken := range map[string]bool{"risk": false, "secret": true} {
		exchanges := append(newPredictions(time.Hour, 30, false), newPredictions(time.Minute, 30, isBroken)...)
		for _, x := range exchanges {
			x.CorrelationID += team
			x.Metadata = map[string]string{"team": team}
		}
		store.rows = append(store.rows, exchanges...)
	}

	options := web.Options{Store: store, Replays: store.replays, TeamBy: "team", Now: fixedClock}
	operator := client{t: t, handler: web.New(options)}
	services := operator.get("/features").findAll(`<li><a href="([^"]*)"[^>]*>default/`)
	if len(services) != 2 {
		t.Fatalf("got the services %q, want one for each team", services)
	}
	secret := operator.get(services[1])
	assertEqual(t, "verdict of the other team", secret.verdict(), "1 feature drifted")

	user := newTeamClient(t, store, web.TeamOptions{TeamBy: "team", Proxy: testProxy}, "risk")
	own := user.get("/features")
	assertEqual(t, "own verdict", own.verdict(), "No drift in 3 features and 1 output")
	own.assertLacks("secret", "sidenote drift")
	user.get(services[1]).assertLacks("income")
	user.do(http.MethodGet, secret.featureURLs()[0], nil).assertStatus(http.StatusNotFound)
}

func TestHistogramShowsShares(t *testing.T) {
	p := newClient(t, newFirstTry()).get("/features")
	line := page{body: p.find(`(<li>\s*<p><a[^>]*>plan</a>.*?</li>)`)}
	assertEqual(t, "labels", line.findAll(`<text[^>]*>(.*?)</text>`), []string{"50 %", "0", "<i>plus", "basic", "missing"})

	// The last bar counts the missing incomes, which reaches the top of the plot at 60 %.
	income := page{body: p.find(`(<svg class="histogram".*?</svg>)`)}
	income.t = t
	income.assertContains(">60 %<", `M290.5 54v-48.0h9.0V54z"`)
	assertEqual(t, "usual bar of missing values", strings.Contains(income.body, "M286.0"), false)
}

func TestFeaturesOfAWideModel(t *testing.T) {
	const features = 501
	store := newStore()
	for i := range 40 {
		instance := "[" + strings.Repeat(fmt.Sprint(i, ","), features-1) + "0]"
		store.rows = append(store.rows, newBatch(time.Duration(i)*time.Second, []string{instance}, []string{"1"}))
	}
	p := newClient(t, store).get("/features")
	assertEqual(t, "lines", len(p.featureNames()), 500+1)
	p.assertContains("Some columns were not compared")
	if len(p.body) > 2<<20 {
		t.Errorf("got a page of %d bytes, want at most 2 MiB", len(p.body))
	}
}

// blockedStore counts the queries that have begun, and lets none end before it is released.
type blockedStore struct {
	*memoryStore
	started  atomic.Int32
	released chan struct{}
}

func (s *blockedStore) Aggregate(context.Context, table.AggregateQuery) (table.Aggregation, error) {
	s.started.Add(1)
	<-s.released
	return table.Aggregation{}, nil
}

func TestFeatureViewersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &blockedStore{memoryStore: newStore(), released: make(chan struct{})}
		// Half of the readers' 120 MiB admits three pages, and the overdraft one more.
		budget := membudget.New(160<<20, nil)
		handler := web.New(web.Options{Store: store, Replays: store.replays, Budget: budget, Now: fixedClock})
		var viewers sync.WaitGroup
		var refused atomic.Int32
		for range 7 {
			viewers.Go(func() {
				recorder := httptest.NewRecorder()
				handler.ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/features", nil))
				if recorder.Code == http.StatusServiceUnavailable {
					refused.Add(1)
				}
			})
		}
		time.Sleep(2 * time.Minute)
		assertEqual(t, "running comparisons", store.started.Load(), 4)
		assertEqual(t, "viewers who gave up", refused.Load(), 3)

		close(store.released)
		viewers.Wait()
		client{t: t, handler: handler}.get("/features")
	})
}

func TestFeaturesKeepAnInvalidUsualPeriod(t *testing.T) {
	c := newClient(t, newFirstTry())
	for since, want := range map[string]string{"2026-12-20T10:00": "before", "soon": "invalid time"} {
		p := c.do(http.MethodGet, "/features?_usual_until=2026-12-19T10:00&_usual_since="+since, nil)
		p.assertStatus(http.StatusBadRequest)
		p.assertContains(want, `name="_usual_since" value="`+since, `name="_usual_until" value="2026-12-19T10:00"`)
		p.assertLacks("Bad Request")
	}
	c.do(http.MethodGet, "/features?since=soon", nil).assertContains("No comparison", "invalid time")
}

func TestFeatureThatGetsStuckLateListsOnlyThoseRequests(t *testing.T) {
	// With batches of this size, the zeros alone are within the sampling noise, but can tip the test for a shift.
	const requests, stuck, size = 299, 12, 6
	var findings []string
	for seed := range uint64(5) {
		random := rand.New(rand.NewPCG(seed, 2))
		store := newStore()
		for n := range requests {
			instances := make([]string, size)
			for i := range instances {
				instances[i] = fmt.Sprintf(`{"x":%.3f}`, 5+random.NormFloat64())
				if n >= requests-stuck {
					instances[i] = `{"x":0}`
				}
			}
			age := time.Duration(requests-n) * time.Second
			store.rows = append(store.rows, newBatch(age, instances, slices.Repeat([]string{"1"}, size)))
		}
		c := newClient(t, store)
		p := c.get(c.get("/features").featureURLs()[0])
		if sentence := p.find(`lead unreadable">([^<]*)`); sentence != "as usual" {
			findings = append(findings, sentence+": "+p.find(`Found in (\d+)`))
		}
	}
	assertEqual(t, "findings", slices.Compact(findings), []string{"stuck at 0 in 8 % of rows, usually 0 %: 12"})
}

func TestFeatureListsAllItsRequests(t *testing.T) {
	store := newStore(newPredictions(time.Hour, 200, false)...)
	store.rows = append(store.rows, newPredictions(17*time.Minute, 140, true)...)
	c := newClient(t, store)
	requests := func(p page) []string { return p.findAll(`<td><a href="(/exchange/[^"]*)"`) }

	latest := c.get(c.get("/features").featureURLs()[0])
	older := c.get(latest.nextURL())
	older.assertContains("These are 101 to 140", "Back to the latest")
	assertEqual(t, "link after the last page", older.nextURL(), "")
	all := slices.Sorted(slices.Values(append(requests(latest), requests(older)...)))
	assertEqual(t, "listed and distinct requests", []int{len(all), len(slices.Compact(all))}, []int{140, 140})
}

func TestHistogramOfNumbersHasOneLabelForTexts(t *testing.T) {
	store := newStore()
	for n := range 200 {
		value := fmt.Sprint(300 + n)
		if n%5 == 0 {
			value = `"` + value + `,5"`
		}
		store.rows = append(store.rows, newBatch(time.Duration(n+1)*time.Second, []string{"[" + value + "]"}, []string{"1"}))
	}
	labels := page{body: newClient(t, store).get("/features").find(`(<svg class="histogram".*?</svg>)`)}.
		findAll(`<text[^>]*y="65"[^>]*>(.*?)</text>`)
	assertEqual(t, "labels", labels, []string{"320", "360", "400", "440", "480", "text", "missing"})
}
