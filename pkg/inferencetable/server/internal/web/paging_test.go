/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestFurtherPagesShareOnePinnedQuery(t *testing.T) {
	for _, target := range []string{"/?since=2d", "/?since=2d&until=1s", "/?since=2d&_sort=time"} {
		store := newStore()
		for n := range 60 {
			store.rows = append(store.rows, newChat(n, strconv.Itoa(n), "ok"))
		}
		c := newClient(t, store)
		first := c.get(target)
		later := newChat(60, "later", "ok")
		later.Time = table.NewTimestamp(now.Add(-2 * time.Second))
		store.rows = append(store.rows, later)

		second := c.get(first.nextURL())
		assertEqual(t, target+": rows", len(second.rowInputs()), 10)
		total, download := second.find(`id="total" hx-get="([^"]*)"`), second.downloadURL("CSV")
		c.get(total).assertContains("<b>60</b>")
		assertEqual(t, target+": lines", strings.Count(c.get(download).body, "\n"), 61)
		for _, link := range []string{first.nextURL(), total, download} {
			parsed, _ := url.Parse(link)
			for _, bound := range []string{table.SinceParameter, table.UntilParameter} {
				if _, err := time.Parse(time.RFC3339, parsed.Query().Get(bound)); err != nil {
					t.Errorf("%s: the parameter %s of %s is not absolute", target, bound, link)
				}
			}
		}
		assertEqual(t, target+": latest", second.find(`href="([^"]*)">Show the latest`), "/?since=2d")
		back := c.get(second.rowURLs()[0]).find(`href="([^"]*)">All requests`)
		assertEqual(t, target+": back", back, first.nextURL())
	}
}

func TestDownloadOfASearchHasTheLaterTurns(t *testing.T) {
	const history = `{"role":"user","content":"My zeppelin is late"},{"role":"assistant","content":"Sorry"}`
	opening := newTurn(1, "c", "My zeppelin is late", "Sorry")
	next := newExchange(2, opening.Path,
		`{"model":"llama","messages":[`+history+`,{"role":"user","content":"A refund?"}]}`, chatResponse("Granted"))
	next.ConversationID = "c"
	c := newClient(t, newStore(opening, next))

	live := c.get("/?search=zeppelin")
	assertEqual(t, "rows", len(live.rowInputs()), 1)
	c.get(live.downloadURL("Chats") + "&_as_of=" + url.QueryEscape(live.find(`data-as-of="([^"]*)"`))).
		assertContains("Granted")
	paused := c.get("/?search=zeppelin&since=2d&until=1s&_paused=2d")
	c.get(paused.downloadURL("Chats")).assertContains("Granted")
}

func TestRowWithoutABodySaysWhy(t *testing.T) {
	sampled, large, whole := newChat(1, "", ""), newChat(2, "Draw", ""), newChat(3, "Hello", "Hi")
	sampled.Input, sampled.Output, large.Output = "", "", ""
	sampled.RequestOmitted, sampled.ResponseOmitted = table.OmittedSampling, table.OmittedSampling
	large.ResponseOmitted = table.OmittedSize
	c := newClient(t, newStore(sampled, large, whole))

	list := c.get("/")
	assertEqual(t, "reasons", list.findAll(`<i>([^<]*)</i></p>`), []string{
		"The response was omitted. Reason: size.",
		"The body was not logged, because the sidecar keeps only a sample of the bodies.",
	})
	c.get(list.downloadURL("CSV")).assertContains("id/0001,sampling,sampling", "id/0002,,size", "id/0003,,")
}

func TestSampledConversationDoesNotClaimANewHistory(t *testing.T) {
	for omitted, want := range map[string]string{table.OmittedSampling: "May continue", "": "Begins a new history"} {
		first, second := newTurn(1, "c", "One", "ok"), newTurn(2, "c", "Two", "ok")
		if first.RequestOmitted = omitted; omitted != "" {
			first.Request = ""
		}
		newClient(t, newStore(first, second)).get("/conversation/c").assertContains(want)
	}
}

func TestCSVOmitsTheNoteOfAWithdrawnVote(t *testing.T) {
	store := newStore(newChat(1, "Hello", "Hi"))
	store.setScores(
		table.Score{Name: table.ThumbName, ID: table.ScoreIDFromUI, Label: table.ThumbWithdrawn, Explanation: "rude"},
		table.Score{Name: table.ThumbName, ID: "app", Value: new(1.0), Explanation: "kind"},
	)
	file := newClient(t, store).get("/download/csv")
	file.assertContains("kind")
	file.assertLacks("rude")
}

func TestNewSearchOnALaterPageHasTheChosenRange(t *testing.T) {
	for _, chosen := range []string{"", "since=2h", "since=2h&until=2100-01-01T00%3A00%3A00Z"} {
		store := newStore()
		for n := range 110 {
			store.rows = append(store.rows, newChat(n, strconv.Itoa(n), "ok"))
		}
		c := newClient(t, store)
		second := c.get(c.get("/?" + chosen).nextURL())
		store.rows = append(store.rows, newChat(200, "later", "ok"))

		for _, p := range []page{second, c.get(second.nextURL())} {
			submitted := url.Values{}
			form := page{body: p.find(`<form class="filter"(.*?)</form>`)}
			for _, field := range form.findAll(`type="hidden" name="([^>]*)">`) {
				name, value, _ := strings.Cut(field, `" value="`)
				submitted.Add(name, value)
			}
			assertEqual(t, "range of the form", submitted.Encode(), chosen)

			menu := c.get(p.find(`hx-get="(/values/status[^"]*)"`))
			for _, link := range []string{
				menu.find(`href="([^"]*)">200`), p.find(`href="([^"]*)"[^>]*>my-model<`), p.headerURL("Latency"),
			} {
				assertEqual(t, link, c.get(link).rowInputs()[0], "later")
			}
		}
	}
}

func TestLaterPageOfAPausedListStaysPaused(t *testing.T) {
	store := newStore()
	for n := range 60 {
		store.rows = append(store.rows, newChat(n, strconv.Itoa(n), "ok"))
	}
	c := newClient(t, store)
	second := c.get(c.get("/?since=2h&_paused=true").nextURL())
	second.assertContains(`type="hidden" name="_paused" value="2h"`, `href="/?since=2h">Show the latest`)
}
