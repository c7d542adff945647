/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

func TestLosses(t *testing.T) {
	day := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	noon := day.Add(12 * time.Hour)
	running := completeness.Summary{ProvenUntil: noon.Add(9 * time.Minute), Limit: completeness.LimitRunning}
	stopped := completeness.Summary{ProvenUntil: noon.Add(time.Minute), Limit: completeness.LimitStopped}
	silent := completeness.Summary{ProvenUntil: noon.Add(5 * time.Minute), Limit: completeness.LimitSilent}

	tests := map[string]struct {
		summaries       []completeness.Summary
		wantLink        string
		wantHighlighted []int
	}{
		"nothing has arrived": {},
		"young table": {
			summaries: []completeness.Summary{running, stopped},
			wantLink:  "No missing events found up to 21 Dec 12:09:00",
		},
		"earlier loss": {
			summaries:       []completeness.Summary{running, {Day: day.AddDate(0, 0, -2), Missing: 1}},
			wantLink:        "No missing events found up to 21 Dec 12:09:00",
			wantHighlighted: []int{1},
		},
		"nothing recent": {summaries: []completeness.Summary{{Day: day.AddDate(0, 0, -2)}}},
		"silent agent": {
			summaries:       []completeness.Summary{running, silent},
			wantLink:        "Events may be missing after 21 Dec 12:05:00",
			wantHighlighted: []int{1},
		},
		"missing at the start": {
			summaries:       []completeness.Summary{{MissingAtStart: 40}, silent},
			wantLink:        "40 events lost, or older than the table on 21 Dec (UTC)",
			wantHighlighted: []int{0, 1},
		},
		"gaps": {
			summaries:       []completeness.Summary{{Missing: 4, MissingAtStart: 40}, {Missing: 2}},
			wantLink:        "6 events missing on 21 Dec (UTC)",
			wantHighlighted: []int{0, 1},
		},
		"gaps on two days": {
			summaries:       []completeness.Summary{{Missing: 4}, {Day: day.AddDate(0, 0, -1), Missing: 2}},
			wantLink:        "6 events missing from 20 Dec to 21 Dec (UTC)",
			wantHighlighted: []int{0, 1},
		},
		"lost bodies": {
			summaries: []completeness.Summary{
				{Losses: completeness.Losses{completeness.LossMemory: 490, completeness.LossSize: 1}}, {Losses: completeness.Losses{completeness.LossSize: 3}},
			},
			wantLink:        "494 events without a body on 21 Dec (UTC)",
			wantHighlighted: []int{0, 1},
		},
		"lost row": {
			summaries:       []completeness.Summary{{Missing: 4, Losses: completeness.Losses{completeness.LossStorage: 1}}},
			wantLink:        "1 row lost in storage on 21 Dec (UTC)",
			wantHighlighted: []int{0},
		},
		"logging was off": {
			summaries:       []completeness.Summary{{RequestsWhileOff: 20}, running},
			wantLink:        "Logging was off for 20 requests on 21 Dec (UTC)",
			wantHighlighted: []int{0},
		},
		"unsplit connection": {
			summaries:       []completeness.Summary{{Unsplit: true}, running},
			wantLink:        "Some messages were not logged one by one on 21 Dec (UTC)",
			wantHighlighted: []int{0},
		},
		"conflicts": {
			summaries:       []completeness.Summary{{Conflicts: 1, Missing: 4}},
			wantLink:        "1 event may be forged on 21 Dec (UTC)",
			wantHighlighted: []int{0},
		},
		"events without sequence numbers": {summaries: []completeness.Summary{running, {Unnumbered: true}}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			store := newStore()
			var wantRows, wantHighlighted []string
			for _, summary := range tc.summaries {
				summary.Day, summary.Service = cmp.Or(summary.Day, day), "my-model"
				store.summaries = append(store.summaries, summary)
				wantRows = append(wantRows, summary.String())
			}
			for _, i := range tc.wantHighlighted {
				wantHighlighted = append(wantHighlighted, wantRows[i])
			}
			c := newClient(t, store)

			assertEqual(t, "link", c.get("/").find(`id="completeness"[^>]*>([^<]*)`), tc.wantLink)
			p := c.get("/models/losses?since=7d")
			assertEqual(t, "rows", p.findAll(`<td(?: class="error")?>([^<\n]*)`), wantRows)
			assertEqual(t, "highlighted rows", p.findAll(`<td class="error">([^<\n]*)`), wantHighlighted)
			p.assertContains("As of 21 Dec 12:10:30", "no event and no report arrived", "last report")
		})
	}
}

func TestListShowsTheProofInTheUsersTimeZone(t *testing.T) {
	store := newStore()
	store.summaries = []completeness.Summary{{Day: now.UTC().Truncate(oneDay), Service: "chat", ProvenUntil: now}}

	c := newClient(t, store).inZone("Europe/Berlin")
	c.get("/").assertContains("No missing events found up to 21 Dec 13:10:30")
	c.get("/?until=2026-12-21T09:00:00Z").assertContains("No missing events found up to 21 Dec 10:00:00")
}

func TestListCountsTheLossesOfItsRange(t *testing.T) {
	day := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	store := newStore()
	store.summaries = []completeness.Summary{
		{Day: day, Service: "chat", Missing: 1},
		{Day: day.AddDate(0, 0, -10), Service: "chat", Missing: 20},
		{Day: day.AddDate(0, 0, -10), Service: "other", Missing: 300},
		{Day: day.AddDate(0, 0, -20), Service: "chat", Missing: 4000},
	}
	c := newClient(t, store)

	list := c.get("/?service=chat&since=2026-12-11T14:00:00Z&until=2026-12-11T14:10:00Z")
	assertEqual(t, "link", list.find(`id="completeness"[^>]*>([^<]*)`), "20 events missing on 11 Dec (UTC)")
	losses := c.get(list.find(`id="completeness" href="([^"]*)"`))
	assertEqual(t, "days", losses.findAll(`<td class="error">([^<\n;]*)`), []string{"20 missing"})
}

func TestLostBodiesLeadToTheirExchanges(t *testing.T) {
	lost, deliberate, foreign := newChat(1, "lost", ""), newChat(2, "deliberate", ""), newChat(3, "foreign", "")
	lost.ResponseOmitted = "memory"
	deliberate.ResponseOmitted = "policy"
	foreign.RequestOmitted, foreign.Namespace = "size", "other"
	store := newStore(lost, deliberate, foreign)
	store.summaries = []completeness.Summary{{
		Day: now.UTC().Truncate(oneDay), Namespace: lost.Namespace, Service: lost.Service,
		Losses: completeness.Losses{completeness.LossMemory: 1},
	}}

	operator := newClient(t, store)
	p := operator.get("/models/losses")
	p.assertContains("1 without a body (memory)", "more memory")
	assertEqual(t, "rows", operator.get(p.find(`href="([^"]*)">responses`)).rowInputs(), []string{"lost"})

	team := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy}, lost.Namespace)
	p = team.get("/")
	wantLinks := []string{"1 response without a body (memory)"}
	assertEqual(t, "team's links", p.findAll(`>([^<]*without a body[^<]*)`), wantLinks)
	assertEqual(t, "team's rows", team.get(p.find(`href="([^"]*)">1 response`)).rowInputs(), []string{"lost"})
	team.get(pathOf(lost)).assertContains("more memory")
}
