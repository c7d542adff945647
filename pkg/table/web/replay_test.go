/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/replay"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// newReplayStore has the replay "my replay", in which the first output changed and 60 are the same.
func newReplayStore(t *testing.T) *memoryStore {
	store := newStore()
	var results table.Rows
	for n := range 61 {
		store.rows = append(store.rows, newChat(n, fmt.Sprint(n), "It is blue"))
		result := newChat(n, fmt.Sprint(n), "It is blue")
		result.Outcome = replay.OutcomeSame
		results = append(results, result)
	}
	results[0].Output, results[0].Outcome = "It is grey", replay.OutcomeChanged

	report, err := json.Marshal(replay.Report{
		Requests: len(results),
		Outcomes: map[string]int{replay.OutcomeSame: 60, replay.OutcomeChanged: 1},
		Skipped:  map[string]int{"gRPC": 3},
		LatencyMS: replay.LatencyChange{
			Before: &replay.Quantiles{P50: 10, P99: 40},
			Now:    &replay.Quantiles{P50: 20, P99: 30},
		},
		Tokens: replay.TokenChange{
			Before: replay.Tokens{Input: 5, Output: 6},
			Now:    replay.Tokens{Input: 7, Output: 8},
		},
		Interrupted: "canceled",
	})
	if err != nil {
		t.Fatal(err)
	}
	store.replays = map[string]savedReplay{"my replay": {report: report, results: results}}
	return store
}

func TestReplayPages(t *testing.T) {
	newClient(t, newStore()).get("/replays").assertContains("No replays yet")
	c := newClient(t, newReplayStore(t))

	report := c.get(c.get("/replays").find(`href="(/replay/[^"]*)"`))
	report.assertContains("61 requests. 1 of 61 comparable outputs changed.", "3 skipped: gRPC", "interrupted")
	report.assertLacks("These are the first")
	assertEqual(t, "metrics", report.findAll(`</svg>\s*<span>([^<]*)`),
		[]string{"10 ms", "20 ms", "40 ms", "30 ms", "5", "7", "6", "8"})
	assertEqual(t, "outcomes", report.findAll(`\?outcome=[^>]*>([^<]*)`), []string{"changed 1", "same 60"})
	assertEqual(t, "rows", report.rowInputs(), []string{"0"})

	result := c.get(report.find(`class="row-input"[^>]*href="([^"]*)"`))
	result.assertContains("It is <del>blue</del>", "It is <ins>grey</ins>", "Outcome: changed", "?outcome=changed")

	same := c.get(report.find(`href="([^"]*)">same 60`))
	assertEqual(t, "unchanged rows", len(same.rowInputs()), 50)
	same.assertContains("These are the first 50 results")
}

func TestExchangeThatWasNotReplayed(t *testing.T) {
	store := newReplayStore(t)
	x := newChat(100, "later", "ok")
	store.rows = append(store.rows, x)

	target := "/replay/my%20replay" + pathOf(x)[len("/exchange"):]
	p := newClient(t, store).do(http.MethodGet, target, nil)
	p.assertStatus(http.StatusNotFound)
	p.assertContains("replay result not found")
}
