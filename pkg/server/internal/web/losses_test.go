/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func TestCompleteness(t *testing.T) {
	day := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	noon := day.Add(12 * time.Hour)
	running := table.Completeness{ProvenUntil: noon.Add(9 * time.Minute), Limit: table.LimitRunning}
	stopped := table.Completeness{ProvenUntil: noon.Add(time.Minute), Limit: table.LimitStopped}
	silent := table.Completeness{ProvenUntil: noon.Add(5 * time.Minute), Limit: table.LimitSilent}

	tests := map[string]struct {
		verdicts        []table.Completeness
		wantLink        string
		wantHighlighted []int
	}{
		"nothing has arrived": {},
		"young table": {
			verdicts: []table.Completeness{running, stopped},
			wantLink: "No missing events found up to 21 Dec 12:09:00 UTC",
		},
		"earlier loss": {
			verdicts:        []table.Completeness{running, {Day: day.AddDate(0, 0, -2), Missing: 1}},
			wantLink:        "No missing events found since yesterday up to 21 Dec 12:09:00 UTC",
			wantHighlighted: []int{1},
		},
		"nothing recent": {verdicts: []table.Completeness{{Day: day.AddDate(0, 0, -2)}}},
		"silent agent": {
			verdicts:        []table.Completeness{running, silent},
			wantLink:        "Events may be missing after 21 Dec 12:05:00 UTC",
			wantHighlighted: []int{1},
		},
		"missing at the start": {
			verdicts:        []table.Completeness{{MissingAtStart: 40}, silent},
			wantLink:        "40 events lost, or older than the table",
			wantHighlighted: []int{0, 1},
		},
		"gaps": {
			verdicts:        []table.Completeness{{Missing: 4, MissingAtStart: 40}, {Missing: 2}},
			wantLink:        "6 events missing",
			wantHighlighted: []int{0, 1},
		},
		"lost bodies": {
			verdicts: []table.Completeness{
				{Losses: table.Losses{table.LossMemory: 490, table.LossSize: 1}}, {Losses: table.Losses{table.LossSize: 3}},
			},
			wantLink:        "494 events without a body",
			wantHighlighted: []int{0, 1},
		},
		"lost row": {
			verdicts:        []table.Completeness{{Missing: 4, Losses: table.Losses{table.LossStorage: 1}}},
			wantLink:        "1 row lost in storage",
			wantHighlighted: []int{0},
		},
		"unsplit connection": {
			verdicts:        []table.Completeness{{Unsplit: true}, running},
			wantLink:        "Some messages were not logged one by one",
			wantHighlighted: []int{0},
		},
		"conflicts": {
			verdicts:        []table.Completeness{{Conflicts: 1, Missing: 4}},
			wantLink:        "1 event may be forged",
			wantHighlighted: []int{0},
		},
		"events without sequence numbers": {verdicts: []table.Completeness{running, {Unnumbered: true}}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			store := newStore()
			var wantRows, wantHighlighted []string
			for _, verdict := range tc.verdicts {
				verdict.Day, verdict.Service = cmp.Or(verdict.Day, day), "my-model"
				store.verdicts = append(store.verdicts, verdict)
				wantRows = append(wantRows, verdict.String())
			}
			for _, i := range tc.wantHighlighted {
				wantHighlighted = append(wantHighlighted, wantRows[i])
			}
			c := newClient(t, store)

			assertEqual(t, "link", c.get("/").find(`id="completeness"[^>]*>([^<]*)`), tc.wantLink)
			p := c.get("/complete")
			assertEqual(t, "rows", p.findAll(`<td(?: class="error")?>([^<\n]*)`), wantRows)
			assertEqual(t, "highlighted rows", p.findAll(`<td class="error">([^<\n]*)`), wantHighlighted)
			p.assertContains("As of 2026-12-21 12:10:30", "no event and no report arrived", "last report")
		})
	}
}

func TestLostBodiesLeadToTheirExchanges(t *testing.T) {
	lost, deliberate, foreign := newChat(1, "lost", ""), newChat(2, "deliberate", ""), newChat(3, "foreign", "")
	lost.ResponseOmitted = "memory"
	deliberate.ResponseOmitted = "policy"
	foreign.RequestOmitted, foreign.Namespace = "size", "other"
	store := newStore(lost, deliberate, foreign)
	store.verdicts = []table.Completeness{{
		Day: now.UTC(), Namespace: lost.Namespace, Service: lost.Service, Losses: table.Losses{table.LossMemory: 1},
	}}

	operator := newClient(t, store)
	p := operator.get("/complete")
	p.assertContains("1 without a body (memory)", "more memory")
	assertEqual(t, "rows", operator.get(p.find(`href="([^"]*)">responses`)).rowInputs(), []string{"lost"})

	team := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy}, lost.Namespace)
	p = team.get("/")
	wantLinks := []string{"1 response without a body (memory) since yesterday"}
	assertEqual(t, "team's links", p.findAll(`>([^<]*without a body[^<]*)`), wantLinks)
	assertEqual(t, "team's rows", team.get(p.find(`href="([^"]*)">1 response`)).rowInputs(), []string{"lost"})
	team.get(pathOf(lost)).assertContains("more memory")
}
