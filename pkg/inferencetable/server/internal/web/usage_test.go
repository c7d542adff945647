/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const (
	usageRowPattern  = `<td><i [^>]*></i><a[^>]*>([^<]*)`
	usageLinkPattern = `<td><i [^>]*></i><a href="([^"]*)"`
	legendPattern    = `<li class="series[^>]*>([^<]+)`
	markPattern      = `<span><b>\d</b> <a [^>]*>([^<]*)`
)

// addUsage adds a request of the model llama, which costs 0.25 EUR.
func (s *memoryStore) addUsage(team string, age time.Duration) *table.Exchange {
	x := newTurn(len(s.rows), "", "input", "ok")
	x.Time = table.NewTimestamp(now.Add(-age))
	x.Model, x.ResponseModel, x.DurationMS = "llama", "llama", new(int64(50))
	if team != "" {
		x.Metadata = map[string]string{"team": team}
	}
	s.rows = append(s.rows, x)
	return x
}

func newPrices(t *testing.T) *usage.Prices {
	prices, err := usage.ParsePrices([]byte("{currency: EUR, models: [{model: llama, input: 20000, output: 50000}]}"))
	if err != nil {
		t.Fatal(err)
	}
	return prices
}

func newPricedClient(t *testing.T, store *memoryStore) client {
	options := web.Options{Store: store, Replays: store.replays, Prices: newPrices(t), Now: fixedClock}
	return client{t: t, handler: web.New(options)}
}

func TestUsageRowsLeadToTheirRequests(t *testing.T) {
	store := newStore()
	for _, team := range []string{"risk", "a&b", "a&b", "a&b", "", ""} {
		store.addUsage(team, time.Hour)
	}
	store.addUsage("risk", 31*24*time.Hour)
	c := newPricedClient(t, store)

	p := c.get("/usage")
	assertEqual(t, "rows", p.findAll(usageRowPattern), []string{"a&b", "(none)", "risk"})
	assertEqual(t, "totals", p.findAll(` <b>([^<]*)</b></a>`), []string{"6", "66", "1.50 EUR", "0 %", "50 ms"})
	var counts []int
	for _, target := range p.findAll(usageLinkPattern) {
		counts = append(counts, len(c.get(target).rowInputs()))
	}
	assertEqual(t, "requests of the rows", counts, []int{3, 2, 1})
	named := c.get("/usage?_compare=risk,a%26b").findAll(`<th scope="col"><a [^>]*>([^<]*)`)
	assertEqual(t, "baseline and candidate", named, []string{"risk", "a&b"})
	c.get("/usage?_compare=true").assertContains("The period is from ", now.Add(-time.Hour).UTC().Format("2 Jan 15:04:05 UTC"))
	c.get("/usage?_compare=true").assertContains("<td>Cost per successful request</td>\n          <td>0.25 EUR</td>")
	c.get(p.find(`href="([^"]*)">Download CSV`)).assertContains("team,requests,", "\na&b,3,0,0,30,", ",0.75,")

	// A menu leads back to the same view.
	values := c.get(c.get("/usage?_by=model&_measure=cost").find(`hx-get="(/usage/values/team[^"]*)"`))
	c.get(values.find(`href="([^"]*)">risk`)).assertContains("Cost by model", "<b>0.25 EUR</b>", "<td>0.25 EUR</td>")
}

func TestUsageSaysWhatIsUnknown(t *testing.T) {
	store := newStore()
	store.addUsage("counted", time.Hour).SampledRate = new(int64(10))
	stream := store.addUsage("stream", time.Hour)
	stream.InputTokens, stream.OutputTokens, stream.InferenceStatus = nil, nil, table.InferenceFinished
	store.addUsage("router", time.Hour).InferenceStatus = table.InferenceAuxiliary

	p := newPricedClient(t, store).get("/usage?_compare=true")
	p.assertContains("<td>~10</td>", "<td>unknown</td>", "Without tokens", "because of sampling or shedding")
	p.assertContains("With sampling.by, the figure of one user or session is no estimate")
	p.assertLacks("router")
	assertEqual(t, "warnings of estimates", strings.Count(p.body, "Totals are estimates"), 1)
	newClient(t, store).get("/usage?_measure=cost").assertContains("Cost <b>unknown</b>", "--prices")

	invalid := newClient(t, store).do(http.MethodGet, "/usage?_by=time", nil)
	invalid.assertStatus(http.StatusBadRequest)
	invalid.assertContains("cannot group by", "Group by")

	store.unreadable = []*table.UnreadableError{{File: "f", Reason: "corrupt"}}
	newClient(t, store).get("/usage").assertContains("1 unreadable file")
	newClient(t, store).do(http.MethodGet, "/usage/download.csv", nil).assertLacks("requests,failures")
}

func TestUsageDaysFollowTheBrowser(t *testing.T) {
	store := newStore()
	store.addUsage("risk", 16*time.Hour) // 20:10 UTC
	for zone, want := range map[string]struct{ day, start string }{
		"Asia/Tokyo":   {"21", "2026-12-20T15:00:00.000Z"},
		"America/Lima": {"20", "2026-12-20T05:00:00.000Z"},
		"Local":        {"20", "2026-12-20T00:00:00.000Z"},
		"Atlantis":     {"20", "2026-12-20T00:00:00.000Z"},
	} {
		c := newClient(t, store).inZone(zone)
		p := c.get("/usage?since=2026-12-10")
		assertEqual(t, "day in "+zone, p.find(`<td><a [^>]*><time class="exact" datetime="([^"]*)`), want.start)
		c.get(p.find(`href="([^"]*)">CSV per day`)).assertContains("2026-12-" + want.day + ",risk,1,")
	}
}

func TestChartsOfAWeekShowItsBusiestHour(t *testing.T) {
	store := newStore()
	store.addRequests("chat", 50*time.Hour, 9, 0)
	store.addRequests("chat", 49*time.Hour, 1, 0)
	c := newClient(t, store)

	const cells, page = `</time></a></td><td>(\d+)`, "/usage?since=7d&_measure=requests"
	assertEqual(t, "hours", c.get("/charts?since=7d").findAll(cells), []string{"9", "1"})
	assertEqual(t, "days and hours", c.get(page).findAll(cells), []string{"10", "9", "1"})
	// Midnight lies between the two hours in Auckland, and within an hour in Kolkata.
	assertEqual(t, "in Auckland", c.inZone("Pacific/Auckland").get(page).findAll(cells), []string{"9", "1", "9", "1"})
	c.inZone("Asia/Kolkata").get(page).assertLacks(`aria-label="Days"`)
	c.get(c.get("/usage?since=7d").find(`href="([^"]*)">CSV per day`)).assertContains("2026-12-19,risk,10,")
}

func TestUsageReadsFilesOnlyAtTheFirstVisit(t *testing.T) {
	const days, day = 30, 24 * time.Hour
	// The service "retired" ends 20 days ago, and the Revision "new" begins 10 days ago.
	var opens [days]atomic.Int32
	var files []query.Partition
	store := newStore()
	for age := range days {
		x := store.addUsage("risk", time.Duration(age)*day+time.Hour)
		x.RequestID = x.CorrelationID
		if age >= 20 {
			x.Service = "retired"
		} else if age <= 10 {
			x.Revision = "new"
		}
		rows := slices.Repeat(rowset.Rows{x}, 7000)
		store.summaries = append(store.summaries, completeness.Summary{Day: x.Time.Time().Truncate(day), Namespace: "default"})
		file := querytest.NewPartition(x.CorrelationID, rows)
		file.CacheKey = file.Name
		file.Open = func(context.Context) (rowset.RowSet, func(), error) {
			opens[age].Add(1)
			return rows, nil, nil
		}
		files = append(files, file)
	}
	newSource := func(files ...query.Partition) querytest.SourceFunc {
		return func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
			return query.Snapshot{Partitions: files}, nil
		}
	}

	for _, target := range []string{"30d", "all", "30d&_by=team,model&namespace=default"} {
		store.Executor = query.NewExecutor(newSource(files...))
		store.Scores = newSource()
		// One pass sums up the usage, and one rules out hops from the IDs.
		for visit, want := range []int32{2, 0} {
			clock := func() time.Time { return now.Add(time.Duration(visit) * time.Minute) }
			options := web.Options{Store: store, Replays: store.replays, Prices: newPrices(t), Now: clock}
			p := client{t: t, handler: web.New(options)}.get("/usage?since=" + target)
			p.assertContains("<td>52,500.00 EUR</td>", `new</a> <time class="minute" datetime="2026-12-11T11:10:30.000Z"`)
			for age := range opens {
				// Attributes, hops and first requests are looked up where a service or a Revision begins or ends.
				isLookedUp := slices.Contains([]int{0, 1, 2, 9, 10, 20, 21, 28, 29}, age)
				if got := opens[age].Swap(0); got != want && !isLookedUp {
					t.Errorf("%s, visit %d: opened the file of %d days ago %d times, want %d", target, visit, age, got, want)
				}
			}
		}
	}
}

// A server that reports more cached tokens than input tokens makes the costs of the days add up to another amount.
func TestUsageCostsTheSameAsItsDownload(t *testing.T) {
	store := newStore()
	store.addUsage("risk", time.Hour).CachedTokens = new(int64(20))
	store.addUsage("risk", 72*time.Hour)
	c := newPricedClient(t, store)
	c.get("/usage?since=7d").assertContains("Cost <b>0.50 EUR</b>")
	c.get("/usage/download.csv?since=7d").assertContains(",0.5,")
}

func TestUsageOfAQuietTeam(t *testing.T) {
	store := newStore()
	store.addUsage("sales", 10*24*time.Hour).Revision = "new"
	store.addUsage("risk", 9*24*time.Hour).Revision = "new"
	store.addUsage("sales", 5*24*time.Hour)
	p := newClient(t, store).get("/usage?team=risk&since=30d")
	p.assertContains("Tokens by team", `new</a> <time class="minute" datetime="2026-12-11T12:10:30.000Z"`)
}

// With too many fields for a timeline, the two periods take the two other ways to query the chart.
func TestUsageOfManyGroupsIsBounded(t *testing.T) {
	store := newStore()
	for n := range 1000 {
		store.addUsage(fmt.Sprintf("t%03d", n), time.Hour)
	}
	store.addUsage("t999", time.Hour)

	for _, since := range []string{"90d", "7d&_by=team,method", "90d&_by=team,method"} {
		p := newClient(t, store).get("/usage?since=" + since)
		p.body = strings.ReplaceAll(p.body, ", POST", "")
		assertEqual(t, "rows", len(p.findAll(usageRowPattern)), 100)
		legend := p.findAll(legendPattern)
		assertEqual(t, "legend", legend, []string{"t999", "t000", "t001", "t002", "t003", "t004", "994 others"})
		p.assertContains("900 more groups", "<td>22</td>"+strings.Repeat("<td>11</td>", 5)+"<td>10,934</td>")
	}
}

func TestUsageMarksNewRevisions(t *testing.T) {
	const day = 24 * time.Hour
	store := newStore()
	store.addUsage("risk", 9*day).Revision = "old"
	store.addUsage("sales", 3*day).Revision = "old"
	store.addUsage("sales", 2*day).Revision = "secret"
	store.addUsage("risk", 2*day).Revision = "new"
	store.addUsage("risk", day).Revision = "new"
	store.addUsage("risk", day).Revision = "old"
	store.summaries = []completeness.Summary{{Day: now.Add(-day), Missing: 77}}

	c := newClient(t, store)
	c.get("/usage?since=7d").assertContains("secret", "77 ")
	assertEqual(t, "marks of a team", c.get("/usage?since=7d&team=sales").findAll(markPattern), []string{"secret"})

	team := newTeamClient(t, store, web.TeamOptions{TeamBy: "team", Proxy: testProxy}, "risk")
	p := team.get("/usage?since=7d")
	assertEqual(t, "marks", p.findAll(markPattern), []string{"new"})
	p.assertContains(`new</a> <time class="minute" datetime="2026-12-19T12:10:30.000Z"`)
	team.get(p.find(`<span><b>1</b> <a href="([^"]*)"`)).assertContains("too few requests")
	for _, target := range []string{
		"/usage", "/usage?_by=revision", "/usage?_by=team&_compare=true", "/usage/values/revision",
		"/usage/values/team", "/usage/download.csv?_by=team,revision",
	} {
		team.get(target).assertLacks("secret", "sales", "77 ")
	}
	team.get("/usage?team=sales").assertContains("No requests match")
}

func TestUsageGivesCloseMarksOneNumber(t *testing.T) {
	store := newStore()
	for revision, hours := range map[string]time.Duration{"a": 72, "b": 71, "c": 24} {
		store.addUsage("risk", hours*time.Hour).Revision = revision
	}
	numbers := newClient(t, store).get("/usage?since=7d").findAll(`<span><b>(\d)</b> <a `)
	assertEqual(t, "numbers", numbers, []string{"1", "1", "2"})
}

func TestTeamSeesOnlyItsOwnCost(t *testing.T) {
	store := newStore()
	for n, team := range []string{"risk", "risk", "sales"} {
		store.addUsage(team, time.Duration(n+1)*time.Minute).ConversationID = "c"
	}

	team := newTeamClient(t, store, web.TeamOptions{TeamBy: "team", Proxy: testProxy, Prices: newPrices(t)}, "risk")
	team.get("/usage").assertContains("Cost <b>0.50 EUR</b>")
	team.get("/conversation/c").assertContains("Cost: 0.50 EUR")
}

func TestUsageOpensOnCostIfItIsKnown(t *testing.T) {
	store := newStore()
	store.addUsage("risk", time.Minute)

	const chosenMeasure = `aria-current[^>]*>(\w+) <b>`
	assertEqual(t, "with prices", newPricedClient(t, store).get("/usage").find(chosenMeasure), "Cost")
	assertEqual(t, "without prices", newClient(t, store).get("/usage").find(chosenMeasure), "Tokens")
}

func TestConversationShowsItsCost(t *testing.T) {
	store := newStore()
	for n := range 3 {
		store.addUsage("risk", time.Duration(n+1)*time.Minute).ConversationID = "c"
	}
	store.rows[0].Model, store.rows[0].ResponseModel = "other", "other"

	for _, target := range []string{"/conversation/c", "/conversation/c/download.html"} {
		newPricedClient(t, store).get(target).assertContains("Cost: 0.50 EUR (unknown for 1 request)")
		newClient(t, store).get(target).assertLacks("Cost:")
	}
}

func TestUsageHeadersSort(t *testing.T) {
	store := newStore()
	store.addUsage("b", time.Hour).DurationMS = new(int64(900))
	store.addUsage("a", time.Hour).DurationMS = nil
	store.addUsage("c", time.Hour)
	store.addUsage("c", time.Hour)
	c := newPricedClient(t, store)

	p := c.get("/usage")
	for _, click := range []struct{ header, want string }{
		{"Median latency", "b c a"}, {"Median latency", "c b a"}, {"team", "a b c"}, {"team", "c b a"}, {"Cost", "c a b"},
	} {
		p = c.get(strings.TrimSuffix(p.headerURL(click.header), "#groups"))
		assertEqual(t, click.header, strings.Join(p.findAll(usageRowPattern), " "), click.want)
		assertEqual(t, "sorted column", p.findAll(`aria-sort="\w+"><a[^>]*>([^<]*)`), []string{click.header})
	}
}

func TestCostsOfAColumnHaveTheSameDecimals(t *testing.T) {
	store := newStore()
	store.addUsage("large", time.Hour).InputTokens = new(int64(60_000))
	small := store.addUsage("small", time.Hour)
	small.Service, small.InputTokens = "small", new(int64(0))
	c := newPricedClient(t, store)

	for _, target := range []string{"/", "/models", "/usage"} {
		c.get(target).assertContains(">1,200.0500 EUR<", ">0.0500 EUR<")
	}
}

func TestUsageDoesNotCallUnknownWhatDoesNotApply(t *testing.T) {
	store := newStore(newPrediction(`{"instances":[[1]]}`, `{"predictions":[1]}`, "age"))
	store.rows[0].DurationMS = new(int64(5))
	store.addUsage("chat", time.Minute).FirstTokenMS = new(int64(10))

	row := newPricedClient(t, store).get("/usage")
	row.body = row.find(`<td><i [^>]*></i><a[^>]*>loans(.*?)</tr>`)
	// Only the cost is unknown, because the model has no price.
	assertEqual(t, "cells", row.findAll(`<td>([^<]*)`), []string{"1", "0 %", "–", "–", "5 ms", "–", "unknown", "1"})
}

func TestUsageChartShowsTheWorstGroup(t *testing.T) {
	store := newStore()
	for _, service := range []string{"a", "b", "c", "d", "e", "f"} {
		store.addRequests(service, time.Hour, 20, 0)
	}
	c := newClient(t, store)
	c.get("/usage?_by=service&_measure=failure_rate").assertLacks("omits")

	store.addRequests("half", time.Hour, 4, 2)
	store.addRequests("small", time.Hour, 2, 2)
	p := c.get("/usage?_by=service&_measure=failure_rate")
	assertEqual(t, "legend", p.findAll(legendPattern), []string{"a", "b", "c", "d", "e", "small"})
	p.assertContains("The chart omits 2 groups.")
	assertEqual(t, "highest", len(c.get(p.find(`omitted value is 50 %, of <a href="([^"]*)">half`)).rowInputs()), 4)

	p = c.get("/usage?_by=service&_measure=requests")
	assertEqual(t, "legend of a sum", p.findAll(legendPattern), []string{"a", "b", "c", "d", "e", "f", "2 others"})
	p.assertLacks("omits")
}

func TestUsageRefusesAnUnknownGrouping(t *testing.T) {
	store := newStore()
	store.addUsage("risk", time.Hour).Metadata["week"] = "51"
	c := newClient(t, store)

	for by, want := range map[string]string{
		"taem": "use team", "day": "CSV per day", "time": "CSV per day", "model,month": "CSV per day",
	} {
		p := c.do(http.MethodGet, "/usage?_by="+by, nil)
		p.assertStatus(http.StatusBadRequest)
		p.assertContains(want, `required value="`+by+`"`)
		c.do(http.MethodGet, "/usage/download.csv?_by="+by, nil).assertLacks("requests,failures")
	}
	assertEqual(t, "an attribute", c.get("/usage?_by=week").findAll(usageRowPattern), []string{"51"})
	c.get("/usage?_by=revision").assertContains("(none)")
	client{t: t, handler: web.New(web.Options{Store: store, TeamBy: "tenant", Now: fixedClock})}.get("/usage")
}

func TestUsageAsksForAPriceOnlyForACost(t *testing.T) {
	store := newStore()
	store.addRequests("chat", time.Hour, 1, 0)
	p := newClient(t, store).get("/usage?_measure=tokens")
	p.assertContains("Unknown for these requests.")
	p.assertLacks("needs a price")
}

func TestUsageCarriesItsMissingEventsAlong(t *testing.T) {
	store := newStore()
	store.addUsage("risk", time.Hour).SampledRate = new(int64(10))
	store.addUsage("sales", time.Hour)
	c := newClient(t, store)
	c.get("/usage/download.csv").assertContains(",until,warning\n", "Totals are estimates")
	c.get("/usage").assertLacks("Show the missing events")
	c.get("/usage?_compare=true").assertContains("<td>Requests</td>\n          <td>~10</td>\n          <td>1</td>")

	store.summaries = []completeness.Summary{
		{Day: now.UTC().Truncate(oneDay), Service: "my-model", Missing: 77},
		{Day: now.UTC().Truncate(oneDay), Service: "other", Missing: 88},
	}
	p := c.get("/usage?service=my-model&team=risk&since=7d")
	losses := c.get(p.find(`href="([^"]*)">Show the missing events`))
	losses.assertContains("77 missing", "Last 7 days")
	losses.assertLacks("88 missing")
	c.get(p.find(`href="([^"]*)">Download CSV`)).assertContains(",until,warning\n", "77 ")
}
