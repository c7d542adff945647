/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"strings"
	"testing"
	"time"
)

func TestCompareShowsThePhasesOfARollout(t *testing.T) {
	store := newStore()
	serve := func(revision string, age time.Duration, durationMS int64) {
		for _, x := range store.addHops(age, 300, "llama", "shop") {
			x.Revision, x.DurationMS = revision, &durationMS
		}
	}
	serve("shop-old", 6*time.Hour, 50)
	serve("shop-old", 5*time.Hour, 50)
	serve("shop-<new>", 5*time.Hour, 50)
	serve("shop-<new>", 4*time.Hour, 500)
	c := newClient(t, store)

	const verdict = `<summary><span class="badge[^>]*>([^<]*)`
	p := c.get("/usage?_by=revision")
	assertEqual(t, "verdict after the rollout", p.find(verdict), "no difference while both served, slower when alone")
	p.assertLacks(">no difference<", "shop-<new>")
	p.assertContains("worse in: median latency, p95 latency", `aria-label="Failure rate over time"`)
	assertEqual(t, "phases", p.findAll(`</b> <a href="/\?[^>]*>([^<]*)`), []string{"only the baseline", "both", "only the canary"})
	var totals []string
	for _, target := range p.findAll(`</b> <a href="(/\?[^"]*)"`) {
		totals = append(totals, c.get(strings.Replace(target, "/?", "/usage?", 1)).find(`>Requests <b>([^<]*)`))
	}
	assertEqual(t, "requests behind the links of the phases", totals, []string{"300", "600", "300"})

	for _, names := range []string{"shop-old,shop-nwe", "shop-odl,shop-%3Cnew%3E", "a,b"} {
		p := c.get("/usage?_by=revision&_compare=" + names)
		p.assertContains("No such Revision")
		p.assertLacks("oo few requests")
	}

	// The form has a menu for each side.
	serve("shop-next", time.Hour, 50)
	chosen := c.get("/usage?_by=revision&_compare=shop-old&_compare=shop-next")
	assertEqual(t, "verdict after a switch", chosen.findAll(verdict), []string{"different times"})
	assertEqual(t, "chosen pair", chosen.findAll(` selected>(shop[^<]*)`), []string{"shop-old", "shop-next"})
	assertEqual(t, "all pairs", len(c.get(chosen.find(`href="([^"]*)">Show all pairs`)).findAll(verdict)), 2)
}
