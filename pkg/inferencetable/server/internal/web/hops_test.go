/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestPageShowsHops(t *testing.T) {
	newHop := func(n int, namespace, service, component string, durationMS int64) *table.Exchange {
		x := newChat(n, "Q", "A")
		x.Namespace, x.Service, x.Component = namespace, service, component
		x.RequestID, x.DurationMS = "q", &durationMS
		return x
	}
	gateway := newHop(0, "edge", "gateway", "", 9000)
	transformer := newHop(1, "risk", "loan", "transformer", 7000)
	predictor := newHop(2, "risk", "loan", "predictor", 250)
	store := newStore(gateway, transformer, predictor)
	hops := func(p page) string { return strings.Join(p.findAll(`>(gateway|loan/\w+)</[ab]>`), " ") }

	p := newClient(t, store).get(pathOf(transformer))
	assertEqual(t, "hops", hops(p), "gateway loan/transformer loan/predictor")
	p.assertContains("250 ms", pathOf(gateway), pathOf(predictor))
	p.assertLacks("Possible hops")

	p = newTeamClient(t, store, web.TeamOptions{Proxy: testProxy}, "risk").get(pathOf(transformer))
	assertEqual(t, "a team's hops", hops(p), "loan/transformer loan/predictor")

	retry := newHop(3, "risk", "loan", "predictor", 250)
	p = newClient(t, newStore(transformer, predictor, retry)).get(pathOf(transformer))
	p.assertContains("Possible hops", pathOf(predictor), pathOf(retry))
	p.assertLacks(">Hops<")
}

func TestUsageLinksToItsAdviceOnHops(t *testing.T) {
	store := newStore()
	for n, service := range []string{"gateway", "writer", "ranker", "retired"} {
		x := newChat(n, "Q", "A")
		x.Service, x.DurationMS = service, new(int64(9000-2000*n))
		if service == "gateway" || service == "writer" {
			x.ResponseID = "chatcmpl-8c1f04b7e2d94a6b"
		}
		if service != "ranker" {
			x.Time = table.NewTimestamp(x.Time.Time().AddDate(0, 0, -4)) // The last day alone has no hops.
		}
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)

	mixed := c.get("/usage?since=7d&_by=service&search=service!=retired")
	mixed.assertContains("several hops")
	mixed.assertLacks("<tfoot>", "Requests <b>")
	byModel := c.get("/usage?since=7d&_by=model&_measure=requests")
	byModel.assertContains("Requests by model and service")
	byModel.assertLacks("<tfoot>", "Requests <b>")
	c.get("/charts?since=7d").assertContains("Requests by hop", "gateway 1", "writer 1")
	once := c.get(mixed.find(innerLinkPattern))
	assertEqual(t, "services", once.findAll(`>(gateway|writer|ranker|retired)</a></td>`), []string{"ranker", "writer"})
	once.assertContains("<tfoot>", "Requests <b>2</b>")
	once.assertLacks("several hops", "Count at")
}

func TestConversationCountsEachRequestOnce(t *testing.T) {
	store := newStore()
	for n := range 6 {
		x := newChat(n, "Q", "A")
		x.Time = newChat(0, "Q", "A").Time + table.Timestamp(n/2*10e6+n%2)
		x.Service, x.DurationMS = []string{"gateway", "model"}[n%2], new(int64(90-n%2))
		x.ConversationID, x.ResponseID = "chat", "chatcmpl-8c1f04b7e2d94a6b"+strings.Repeat("0", n/2)
		x.InputTokens, x.OutputTokens = new(int64(100)), new(int64(7))
		store.rows = append(store.rows, x)
	}
	for _, path := range []string{"/?since=all", "/conversation/chat"} {
		p := newClient(t, store).get(path)
		p.assertContains("3 requests", "300 in, 21 out")
		p.assertLacks("600 in")
	}
}
