/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const summaryPattern = `class="row-summary">([^<]*)`

// countDown returns the numbers from high down to low as strings.
func countDown(high, low int) []string {
	var numbers []string
	for n := high; n >= low; n-- {
		numbers = append(numbers, fmt.Sprint(n))
	}
	return numbers
}

func TestConversationIsOneRow(t *testing.T) {
	store := newStore()
	for n := 1; n <= 200; n++ {
		store.rows = append(store.rows, newTurn(n, "long", fmt.Sprint("turn ", n), "ok"))
	}
	store.rows[4].Failed = new(true)
	single := newTurn(201, "short", "single", "ok")
	store.rows = append(store.rows, single)
	c := newClient(t, store)

	list := c.get("/")
	assertEqual(t, "rows", list.rowInputs(), []string{"single", "turn 200"})
	assertEqual(t, "first questions", list.findAll(`class="row-opening">([^<]*)`), []string{"turn 1"})
	assertEqual(t, "links", list.rowURLs(), []string{pathOf(single), "/conversation/long?_day=2026-12-21"})
	assertEqual(t, "summaries", list.findAll(summaryPattern), []string{"200 requests, 1 failed"})
	assertEqual(t, "tokens", list.findAll(`>([\d,]+ in, \d+ out)<`), []string{"10 in, 1 out", "2,000 in, 200 out"})
	assertEqual(t, "next page", list.nextURL(), "")

	filtered := c.get("/?failed=false")
	assertEqual(t, "filtered summaries", filtered.findAll(summaryPattern), []string{"199 matching requests"})

	store.rows[0].InputTokens, store.rows[0].OutputTokens = nil, nil
	c.get("/").assertContains(">≥ 2,189 <small>1,990 in, 199 out<")
}

func TestRowSaysWhatWasAskedAndHowItEnded(t *testing.T) {
	const result = `{"previous_response_id":"1","input":[{"type":"function_call_output","output":"42"}]}`
	question := newTurn(1, "c", "<system-reminder>No tasks.</system-reminder>Why?", "ok")
	answer := newExchange(11, "/v1/responses", result, chatResponse("Because"))
	answer.ConversationID, answer.Model, answer.ResponseModel = "c", "llama", "llama-3"
	answer.FinishReason, answer.DurationMS = "length", new(int64(500))
	embedding := newChat(12, "fish", "")
	embedding.InputTokens = new(int64(3))
	pending := newExchange(13, chatPath, chatRequest("Hello?"), "")
	pending.Failed = nil

	list := newClient(t, newStore(question, answer, embedding, pending)).get("/")
	assertEqual(t, "rows", list.rowInputs(), []string{"Hello?", "fish", "Why?"})
	list.assertContains(`href="/?model=llama">llama<`, ">cut off</span> Because<", ">500 ms<", ">3 in<",
		"<i>No response event has arrived</i>")
	list.assertLacks("row-opening")
}

func TestRowShowsBothEndsOfALongPrompt(t *testing.T) {
	prompt := "Use these sources. " + strings.Repeat("A timetable. ", 1000) + "When is the ferry?"
	list := newClient(t, newStore(newTurn(1, "c", prompt, "At six."))).get("/")
	list.assertContains(`"both-ends">Use these sources.`, "When is the ferry?</span>")
}

func TestAnswerOfOneTokenHasNoWarning(t *testing.T) {
	x := newChat(1, "Is it?", "Yes")
	x.FinishReason, x.InferenceStatus = "length", table.InferenceFinished
	list := newClient(t, newStore(x)).get("/")
	list.assertContains("Yes")
	list.assertLacks(">cut off<")
}

func TestPagingShowsEachConversationOnce(t *testing.T) {
	// The turns of the long conversation lie between the rows of all pages.
	store := newStore()
	for n := 1; n <= 120; n++ {
		store.rows = append(store.rows, newTurn(2*n, fmt.Sprint("c", n), fmt.Sprint(n), "ok"))
		store.rows = append(store.rows, newTurn(2*n+1, "long", "long", "ok"))
	}
	c := newClient(t, store)

	first := c.get("/?service=my-model")
	// A new turn must not move conversation 1 to the page that has been read.
	store.rows = append(store.rows, newTurn(1000, "c1", "new", "ok"))
	second := c.get(first.nextURL())
	third := c.get(second.nextURL())

	assertEqual(t, "first page", first.rowInputs(), append([]string{"long"}, countDown(120, 72)...))
	assertEqual(t, "second page", second.rowInputs(), countDown(71, 22))
	assertEqual(t, "third page", third.rowInputs(), countDown(21, 1))
	assertEqual(t, "fourth page", third.nextURL(), "")
	first.assertContains(">Live<")
	second.assertLacks(">Live<", "data-poll-interval")
	second.assertContains(`href="/?service=my-model">Show the latest`)
}

func TestFilterOnOneConversationListsItsExchanges(t *testing.T) {
	store := newStore(newTurn(500, "other", "other", "ok"))
	for n := 1; n <= 70; n++ {
		x := newTurn(n, "c", fmt.Sprint(n), "ok")
		x.SessionID = "s"
		store.rows = append(store.rows, x)
	}
	// The first page ends among exchanges of one microsecond, and with two that have the same key.
	for _, x := range store.rows[15:25] {
		x.Time = store.rows[15].Time
	}
	store.rows[20].CorrelationID = store.rows[21].CorrelationID
	store.rows[20].Input = "21"
	c := newClient(t, store)

	for _, target := range []string{"/?session_id=s", "/?conversation_id=c"} {
		first := c.get(target)
		second := c.get(first.nextURL())
		assertEqual(t, target+": first page", first.rowInputs(), append(countDown(70, 21), "21"))
		assertEqual(t, target+": second page", second.rowInputs(), countDown(19, 1))
		assertEqual(t, target+": third page", second.nextURL(), "")
		first.assertLacks("/conversation/")
	}
}

func TestListHoldsBackNewRows(t *testing.T) {
	tests := map[string][]string{
		"/?service=my-model":  {"two"},
		"/?conversation_id=c": {"two", "one"},
	}
	for target, wantRows := range tests {
		store := newStore(newTurn(1, "c", "one", "ok"), newTurn(2, "c", "two", "ok"))
		c := newClient(t, store)
		asOf := c.get(target).find(`data-as-of="([^"]*)"`)
		store.rows = append(store.rows, newTurn(3, "c", "three", "ok"), newTurn(4, "c", "four", "ok"))

		held := c.get(target + "&_as_of=" + url.QueryEscape(asOf))
		assertEqual(t, target+": rows", held.rowInputs(), wantRows)
		held.assertContains(">2 new<", ">Live<")
	}
}

func TestLinksKeepTheFilterAsWritten(t *testing.T) {
	const filter = "metadata.model=v2&service=a%26b&since=24h&text=%C3%BC"
	x := newChat(1, "ü", "ok")
	x.Service = "a&b"
	x.Metadata = map[string]string{"model": "v2"}
	c := newClient(t, newStore(x))

	list := c.get("/?" + filter + "&status=+")
	assertEqual(t, "rows", list.rowURLs(), []string{pathOf(x) + "?" + filter + "#match"})
	back := c.get(pathOf(x) + "?" + filter).find(`href="([^"]*)">All requests`)
	assertEqual(t, "link to the list", back, "/?"+filter)

	paused := c.get(list.find(`id="pause" href="([^"]*)"`))
	paused.assertContains(">Paused<")
	assertEqual(t, "link to resume", paused.find(`id="pause" href="([^"]*)"`), "/?"+filter)
}

func TestEmptyListSaysWhy(t *testing.T) {
	x := newChat(1, "one", "ok")
	x.Metadata = map[string]string{"team": "risk"}
	c := newClient(t, newStore(x))

	newClient(t, newStore()).get("/").assertContains("No requests yet")
	c.get("/?team=sales").assertContains("No requests match", "Show all time", "Clear the filter")
}

func TestToolMenuCountsEachTool(t *testing.T) {
	both, one := newChat(1, "one", "ok"), newChat(2, "two", "ok")
	both.CalledTools, one.CalledTools = "book,pay", "pay"
	c := newClient(t, newStore(both, one))

	assertEqual(t, "tools", c.get("/values/tool").findAll(`tool=(\w+)`), []string{"pay", "book"})
	c.get("/?tool=look&search=input:zebra").assertContains("Searched for tool=look, and input:zebra.")
}

func TestMenusAndTagsNameFields(t *testing.T) {
	x := newChat(1, "one", "ok")
	x.UserID = "u"
	x.Metadata = map[string]string{"userid": "u", "region": "eu", "text": "t"}
	list := newClient(t, newStore(x)).get("/?namespace=default")

	menus := []string{"service", "status", "failed", "model", "tool", "user_id", "metadata.text", "namespace", "region"}
	assertEqual(t, "menus", list.findAll(`hx-get="/values/([^?"]*)`), menus)
	list.assertContains(">user\u00a0u<", ">metadata.text=t<", "_tokens_by=region")
}

func TestValuesIgnoreTheirOwnCondition(t *testing.T) {
	store := newStore()
	for n, team := range []string{"risk", "risk", "search", "hidden"} {
		x := newChat(n, "input", "ok")
		x.Metadata = map[string]string{"team": team}
		store.rows = append(store.rows, x)
	}
	store.rows[3].Service = "other"

	values := newClient(t, store).get("/values/team?team=search&service=my-model")
	assertEqual(t, "options", values.findAll(`<li><a[^>]*>(.*?)</a>`),
		[]string{"any", "risk <small>2</small>", "search <small>1</small>"})
	assertEqual(t, "current option", values.findAll(`aria-current="true">(\w+)`), []string{"search"})
}

func TestValuesAreBounded(t *testing.T) {
	store := newStore()
	for n := range 60 {
		store.rows = append(store.rows, newChat(n, "input", "ok"))
	}
	values := newClient(t, store).get("/values/correlation_id")
	assertEqual(t, "options", len(values.findAll(`(<li>)`)), 1+50)
	values.assertContains("10 more values")
}

func TestListOmitsBoldMarkers(t *testing.T) {
	const literal = "2**3**4, f(**a, **b), ls **/a/** and ***** stay"
	x := newChat(1, "Price?", "**Total:** it is **49.90** (**net**). "+literal)
	newClient(t, newStore(x)).get("/").assertContains("Total: it is 49.90 (net). " + literal)
}

func TestCharts(t *testing.T) {
	store := newStore()
	for n, team := range []string{"a", "a", "a", "b", "b", "c", "c", "d", "e", ""} {
		x := newTurn(n, "", "input", "ok")
		x.DurationMS = new(int64(2000))
		x.Metadata = map[string]string{"team": team}
		store.rows = append(store.rows, x)
	}
	store.rows[0].Failed = new(true)
	c := newClient(t, store)

	charts := c.get("/charts?_tokens_by=team&since=70m")
	assertEqual(t, "names", charts.findAll(`<h2>([^<]*) <`), []string{"Requests", "Median latency", "Tokens by team"})
	assertEqual(t, "totals", charts.findAll(`class="total">([^<]*)`), []string{"10", "2.0 s", "110"})
	assertEqual(t, "legends", charts.findAll(legendPattern),
		[]string{"1 failed (10 %)", "p95 2.0 s", "a 33", "b 22", "c 22", "3 others"})
	assertEqual(t, "table", charts.findAll(`<td>([^<]+)</td>`),
		[]string{"10", "1", "2.0 s", "2.0 s", "33", "22", "22", "33"})
	charts.assertLacks("no token counts", "estimates")

	zoomed := c.get(charts.find(`<td><a href="([^"]*)"`))
	assertEqual(t, "rows of the first bar", len(zoomed.rowInputs()), 10)
	c.get("/charts?service=other").assertContains("No requests")
	c.get("/charts?since=3h&until=2h").assertContains("No requests")
}

func TestChartsAgreeWithUsage(t *testing.T) {
	store := newStore()
	for range 7 {
		failure := store.addUsage("risk", time.Minute)
		failure.Failed, failure.DurationMS = new(true), new(int64(5))
	}
	slow := store.addUsage("risk", time.Hour)
	slow.SampledRate, slow.DurationMS = new(int64(10)), new(int64(4000))
	store.addUsage("sales", time.Hour)
	store.addUsage("sales", 2*time.Hour)
	store.addUsage("sales", 25*time.Hour)
	c := newClient(t, store)

	want := []string{"~19", "4.0 s", "~209"}
	assertEqual(t, "cards", c.get("/charts").findAll(`class="total">([^<]*)`), want)
	c.get("/usage").assertContains("Requests <b>"+want[0], "Median latency <b>"+want[1], "Tokens <b>"+want[2])
}

func TestChartsCountOnlyTheirPeriod(t *testing.T) {
	store := newStore()
	since := time.Date(2026, 11, 1, 8, 0, 0, 0, time.UTC)
	until := since.AddDate(0, 0, 31)
	for n, at := range []time.Time{since.Add(-time.Hour), since, until.Add(-time.Second), until} {
		store.rows = append(store.rows, newChat(n, "input", "ok"))
		store.rows[n].Time = table.NewTimestamp(at)
	}
	c := newClient(t, store)

	charts := c.get("/charts?since=2026-11-01T08:00:00Z&until=2026-12-02T08:00:00Z")
	assertEqual(t, "requests", charts.find(`class="total">([^<]*)`), "2")
	charts.assertContains("In steps of 1 day")
	bars := charts.findAll(`<td><a href="([^"]*)"`)
	assertEqual(t, "bars", len(bars), 2)
	for _, bar := range bars {
		assertEqual(t, "rows of a bar", len(c.get(bar).rowInputs()), 1)
	}
	forever := c.get("/charts?since=0001-01-02&until=9999-12-31")
	assertEqual(t, "requests of all time", forever.find(`class="total">([^<]*)`), "4")
}

func TestTooManyValuesLeaveTotalsWhole(t *testing.T) {
	store := newStore()
	for n := range 50 {
		x := newTurn(n, "", "input", "ok")
		x.UserID = fmt.Sprintf("%060000d", n)
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)

	c.get("/values/user_id").assertContains("too many values to count them all")
	charts := c.get("/charts?_tokens_by=user_id")
	charts.assertContains(`Requests <span class="total">50<`, `class="total">550<`)
}

func TestChartsSayWhatTheyLeaveOut(t *testing.T) {
	counted, uncounted, prediction := newTurn(1, "", "a", "b"), newChat(2, "a", "b"), newChat(3, "a", "b")
	counted.InferenceStatus, uncounted.InferenceStatus = table.InferenceFinished, table.InferenceFinished
	prediction.Model = "iris"
	render := newChat(4, "a", "b")
	render.InferenceStatus = table.InferenceAuxiliary
	prediction.SampledRate = new(int64(10))

	charts := newClient(t, newStore(counted, uncounted, prediction, render)).get("/charts")
	charts.assertContains("1 LLM request had no token counts", "estimates", `Requests <span class="total">~12<`)

	charts = newClient(t, newStore(uncounted)).get("/charts")
	assertEqual(t, "totals without counts", charts.findAll(`class="total">([^<]*)`), []string{"1", "unknown"})
}

func TestUnreadableFilesAreNamed(t *testing.T) {
	store := newStore(newTurn(1, "c", "one", "ok"))
	for n := range 12 {
		file := &table.UnreadableError{File: fmt.Sprintf("f%02d", n), Reason: "corrupt"}
		store.unreadable = append(store.unreadable, file)
	}
	c := newClient(t, store)

	for _, target := range []string{"/", "/?conversation_id=c", "/charts", "/values/service", "/conversation/c"} {
		p := c.get(target)
		files := p.findAll(`Results are incomplete: cannot read (\w+): corrupt.`)
		assertEqual(t, target+": distinct files", len(slices.Compact(files)), 10)
		p.assertContains("2 more files cannot be read")
	}
}

func TestRowNamesEachModelOfAConversation(t *testing.T) {
	var rows rowset.Rows
	for n, model := range []string{"small", "", "small", "large"} {
		x := newTurn(n, "c", "Question", "Answer of "+model)
		x.Model = model
		rows = append(rows, x)
	}
	c := newClient(t, newStore(rows...))

	list := c.get("/")
	assertEqual(t, "models", list.findAll(`href="/\?model=\w+">(\w+)<`), []string{"large", "small"})
	c.get(list.find(`href="([^"]*)">small<`)).assertContains("Answer of small")
}

func TestCostHeaderListsTheMostExpensiveRequests(t *testing.T) {
	store := newStore()
	for n := 1; n <= 500; n++ {
		// The order of the costs is not the order of the times, and each request has two hops.
		tokens := int64(n*7%500 + 1)
		for _, service := range []string{"gateway", "model"} {
			x := newTurn(n, "", fmt.Sprint(tokens), "ok")
			x.Service, x.RequestID, x.Model, x.InputTokens = service, fmt.Sprint("request-", n), "llama", &tokens
			x.ResponseID = fmt.Sprint("response-", n)
			store.rows = append(store.rows, x)
		}
	}
	unpriced, auxiliary := newTurn(501, "", "unpriced", "ok"), newTurn(502, "", "auxiliary", "ok")
	unpriced.InputTokens = new(int64(9999))
	auxiliary.Model, auxiliary.InputTokens = "llama", new(int64(9999))
	auxiliary.InferenceStatus = table.InferenceAuxiliary
	store.rows = append(store.rows, unpriced, auxiliary)
	c := newPricedClient(t, store)

	list := c.get(c.get("/").headerURL("Cost"))
	assertEqual(t, "rows", list.rowInputs(), countDown(500, 401))
	assertEqual(t, "next page", list.nextURL(), "")
	list.assertContains("The 100 most expensive requests", ">10.05 EUR<")
	assertEqual(t, "download", c.get(list.downloadURL("Test cases")).questions(), countDown(500, 401))

	newClient(t, store).get("/?_sort=-cost").assertContains("Costs need prices", "--prices")
	c.get("/?_sort=-cost&search=unpriced").assertContains("No request with a known cost")
}

func TestConversationHasTheCostOfItsTurns(t *testing.T) {
	store := newStore(newTurn(1, "a", "1", "ok"), newTurn(2, "b", "2", "ok"), newTurn(3, "a", "3", "ok"),
		newTurn(4, "b", "4", "ok"), newTurn(5, "", "5", "ok"))
	for _, x := range store.rows[1:] {
		x.Model = "llama"
	}
	costs := newPricedClient(t, store).get("/").findAll(`>([^<>]* EUR)<`)
	assertEqual(t, "costs", costs, []string{"0.25 EUR", "0.50 EUR", "≥ 0.25 EUR"})
}

func TestTotalSaysWhyTheCardsDiffer(t *testing.T) {
	store := newStore(newChat(1, "a", "ok"), newChat(2, "b", "ok"), newChat(3, "c", "ok"))
	c := newClient(t, store)
	total := func(list string) string {
		return c.get(c.get(list).find(`id="total" hx-get="([^"]*)"`)).find(`<b>(.*)</span>`)
	}
	assertEqual(t, "plain", total("/"), "3</b> stored requests.")
	assertEqual(t, "filtered", total("/?correlation_id=id/0001"), "1</b> stored request.")

	store.rows[0].SampledRate, store.rows[1].InferenceStatus = new(int64(10)), table.InferenceAuxiliary
	assertEqual(t, "sampled", total("/"), "3</b> stored requests. The cards omit 1 that only counted tokens "+
		"or got a redirect. With sampling weights, the cards count ~11.")
}

func TestRefusingTableSaysSo(t *testing.T) {
	store := newStore()
	options := web.Options{Store: store, Replays: store.replays, Refusal: func() string { return "The disk is full." }}
	list := client{t: t, handler: web.New(options)}.get("/")
	list.assertContains("rejects all events", "The disk is full.")
	list.assertLacks("No requests yet")
}

func TestListShowsOnlyNumbersThatWerePredicted(t *testing.T) {
	list := func(element string) string { return "[" + strings.Repeat(element+",", 39) + element + "]" }
	row := list("0.5177665112345678")
	for _, values := range []string{row, list(row)} {
		x := newChat(1, "a", "ok")
		x.Path, x.FinishReason, x.ConversationID = "/v1/models/m:predict", "", ""
		x.Input, x.Output = `{"instances":`+values+"}", `{"predictions":`+values+"}"
		for _, target := range []string{"/", "/?_sort=duration_ms"} {
			lines := newClient(t, newStore(x)).get(target).findAll(`>\s*(\[?0\.5178, [^<]*)<`)
			assertEqual(t, "lines of "+target, len(lines), 2)
			for _, line := range lines {
				assertEqual(t, "other numbers", strings.Trim(strings.ReplaceAll(line, "0.5178", ""), "[], …\n"), "")
			}
		}
	}
}

func TestNumericAttribute(t *testing.T) {
	store := newStore()
	for n, permille := range []string{"999", "12"} {
		x := newTurn(n, "", permille, "ok")
		x.Model, x.Metadata = "llama", map[string]string{"permille": permille}
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)

	list := c.get("/?search=" + url.QueryEscape("permille>800 permille<=1000 status=200"))
	list.assertContains(`title="permille">permille <b>&lt;=1000</b> <b>&gt;800</b>`)
	menu := c.get(list.find(`hx-get="(/values/permille[^"]*)"`))
	assertEqual(t, "any, which is not selected", menu.find(`href="([^"]*)">any<`), "/?status=200")
	c.get("/values/permille").assertContains(`aria-current="true">any<`)

	c.get("/charts?_tokens_by=permille").assertContains("999: 11")

	c.get("/?search=" + url.QueryEscape("permille > 800")).assertContains("leave out the spaces: permille&gt;800.")
	c.get("/?search=" + url.QueryEscape("permille 800")).assertLacks("leave out the spaces")
}

func TestDefaultGroupingByANumericAttribute(t *testing.T) {
	for _, test := range []struct{ attribute, values, search, wantChart string }{
		{"tenant", "42", "", "tenant"},
		{"tenant", "42 7 9", "", "tenant"},
		{"tenant", "1 2 3 4 1 2 3 4", "duration_ms>=0", "tenant"},
		{"tenant", "a b c d e", "", "tenant"},
		{"team", "1 2 3 4 5", "", "team"},
		{"permille", "999 12 850 999 430", "", "model"},
		{"permille", "999 999", "permille>800", "model"},
	} {
		store, values := newStore(), strings.Fields(test.values)
		for n, value := range values {
			x := newTurn(n, "", "Hello", "Hi")
			x.Model, x.DurationMS, x.Metadata = "llama", new(int64(1)), map[string]string{test.attribute: value}
			store.rows = append(store.rows, x)
		}
		c := newClient(t, store)

		list := c.get("/?search=" + url.QueryEscape(test.search))
		c.get(list.find(`hx-get="(/charts[^"]*)"`)).assertContains("Tokens by " + test.wantChart)
		groups := c.get("/usage").findAll(usageRowPattern)
		slices.Sort(groups)
		slices.Sort(values)
		assertEqual(t, "groups of Usage by "+test.attribute, groups, slices.Compact(values))
	}
}

func TestSearchForARealValueExplainsPseudonyms(t *testing.T) {
	x := newChat(1, "Hello", "Hi")
	x.UserID = "psn_4f0bbd1c_65644e8578c37361915cf3ef79f4dbdb"
	c := newClient(t, newStore(x))
	c.get("/total?user_id=ada@example.com").assertContains("4f0bbd1c", "search box takes the pseudonym", "HMAC-SHA-256")
	c.get("/total?user_id=" + x.UserID).assertLacks("pseudonym")
}
