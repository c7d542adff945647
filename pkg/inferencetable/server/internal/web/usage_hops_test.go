/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	innerLinkPattern = `href="([^"]*)">Count at the called service<`
	outerLinkPattern = `href="([^"]*)">Count at the calling service<`
)

// addHops adds a row of each service for requests to a model, 10 s apart. Those of the model llama cost 0.25 EUR.
func (s *memoryStore) addHops(age time.Duration, requests int, model string, services ...string) []*table.Exchange {
	first := len(s.rows)
	for i := range requests {
		id := fmt.Sprintf("chatcmpl-%016d", len(s.rows))
		for depth, service := range services {
			x := s.addUsage("", age-time.Duration(i)*10*time.Second)
			x.Service, x.Model, x.ResponseModel, x.ResponseID = service, model, model, id
			x.DurationMS = new(int64(90 - 10*depth))
		}
	}
	return s.rows[first:]
}

func TestUsageNeverAddsATransformerToItsPredictor(t *testing.T) {
	for name, weight := range map[string]int64{"without IDs": 1, "sampled apart": 100} {
		store := newStore()
		for i, x := range store.addHops(time.Hour, 40, "llama", "iris") {
			x.Component, x.ResponseID, x.SampledRate = []string{"transformer", "predictor"}[i%2], "", &weight
		}
		c := newPricedClient(t, store)

		p := c.get("/usage?_by=model")
		assertEqual(t, name, p.findAll(usageRowPattern), []string{"llama, iris, predictor", "llama, iris, transformer"})
		p.assertLacks("<tfoot>", "Requests <b>")
		c.get("/charts").assertContains("Requests by hop")
		c.get(p.find(`href="([^"]*)">Download CSV`)).assertContains(",until,warning\n", "without a total")

		once := c.get(p.find(innerLinkPattern))
		want := map[int64]string{1: "20", 100: "~2,000"}[weight]
		once.assertContains("Requests <b>"+want+"</b>", "leaves out "+want+" requests", "service=iris,component=transformer")
		assertEqual(t, "requests of the row", len(c.get(once.find(usageLinkPattern)).rowInputs()), 20)
	}
}

func TestUsageCountsAtEitherHop(t *testing.T) {
	store := newStore()
	store.addHops(3*time.Hour, 20, "llama", "gateway", "llama")
	store.addHops(2*time.Hour, 8, "gpt-4o", "gateway")
	store.addHops(time.Hour, 4, "llama", "llama")
	for _, x := range store.rows {
		if x.Service == "gateway" {
			x.Metadata = map[string]string{"team": "search"}
		}
	}
	c := newPricedClient(t, store)
	apart := c.get("/usage")
	apart.assertContains("calling service is default/gateway (20 requests", "called service is default/llama (24 requests")

	inner := c.get(apart.find(innerLinkPattern))
	inner.assertContains("Requests <b>32</b>", "Cost <b>6.00 EUR</b>", "Cost by team", "leaves out 20 requests")
	inner.assertLacks("The total may", "Count at")
	assertEqual(t, "comparison", inner.find(`href="([^"]*)">Compare Revisions`),
		"/usage?_by=revision&_measure=failure_rate")
	var listed []int
	for _, target := range inner.findAll(usageLinkPattern) {
		listed = append(listed, len(c.get(target).rowInputs()))
	}
	assertEqual(t, "requests of the rows", listed, []int{24, 8})
	c.get(inner.find(`href="([^"]*)">Download CSV`)).assertContains("\n,24,", "\nsearch,8,", "leaves out 20 requests")
	c.get(inner.find(`href="([^"]*)">Show each hop`)).assertContains("without a total")
	c.get("/usage?search=" + url.QueryEscape(inner.find(`name="search" value="([^"]*)"`))).assertContains("Requests <b>32</b>")

	outer := c.get(apart.find(outerLinkPattern))
	outer.assertContains("Requests <b>28</b>", "The total may be too low")
	c.do(http.MethodGet, "/usage/download.csv?_count_once=true", nil).assertStatus(http.StatusBadRequest)
}

func TestUsageFindsRepeatsInTheMiddleOfItsPeriod(t *testing.T) {
	const size = 1100
	store := newStore()
	for _, age := range []time.Duration{6 * oneDay, oneDay} {
		store.addHops(age, size/2, "gpt-4o", "gateway")
		store.addHops(age, size/2, "llama", "llama")
	}
	c := newClient(t, store)
	c.get("/usage?since=7d").assertContains("<tfoot>", "Requests <b>")

	store.addHops(3*oneDay, 4, "gpt-4o", "gateway", "llama")
	p := c.get("/usage?since=7d")
	p.assertContains("without a total")
	p.assertLacks("<tfoot>", "Requests <b>")
	c.get("/charts?since=7d").assertContains("Requests by hop")
}

func TestUsageRowLeadsPastItsPolls(t *testing.T) {
	store := newStore()
	store.addRequests("chat", time.Hour, 10, 2)
	for _, x := range store.addRequests("chat", time.Hour, 10, 5) {
		x.Method, x.RequestBytes = http.MethodGet, new(int64(0))
	}
	c := newClient(t, store)

	p := c.get("/usage?_measure=requests")
	for name, pattern := range map[string]string{"row": usageLinkPattern, "step": `<tr><td><a href="([^"]*)"`} {
		assertEqual(t, "requests of the "+name, len(c.get(p.find(pattern)).rowInputs()), 10)
	}
}
