/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	turnInputPattern  = `<div class="input"><div class="\w+">(?:<p>)?([^<]*)`
	turnOutputPattern = `<div class="output"><div class="\w+">(?:<p>)?([^<]*)`
)

func TestConversationShowsTurnsInOrder(t *testing.T) {
	first := newTurn(1, "c", "Fix it", "Reading")
	first.Request = `{"messages":[{"role":"system","content":"Be brief"},{"role":"user","content":"Fix it"}]}`
	failed := newTurn(2, "c", "Fix it", "Broken")
	failed.Failed = new(true)
	last := newTurn(4, "c", "Thanks", "Welcome")
	c := newClient(t, newStore(last, newTurn(3, "other", "Other", "Other"), first, failed))

	// The filter is only kept for the way back.
	conversation := c.get(c.get(pathOf(last) + "?text=thanks").find(`href="([^"]*)">Conversation<`))
	assertEqual(t, "inputs", conversation.findAll(turnInputPattern), []string{"Fix it", "Thanks"})
	assertEqual(t, "outputs", conversation.findAll(turnOutputPattern), []string{"Reading", "Broken", "Welcome"})
	assertEqual(t, "links", conversation.findAll(`href="(/exchange/[^?"]*)`),
		[]string{pathOf(first), pathOf(failed), pathOf(last)})
	conversation.assertContains("3 requests", "1 failed", "30 in, 3 out", "1 earlier message<", "Be brief")
	conversation.assertContains(`href="/?text=thanks">All requests`)
}

func TestLongConversationIsPaged(t *testing.T) {
	tests := map[string]struct {
		turns, outputBytes, wantPages int
		wantTruncated                 bool
	}{
		"200 turns":  {turns: 200, outputBytes: 1000, wantPages: 1},
		"600 turns":  {turns: 600, outputBytes: 10, wantPages: 3},
		"long turns": {turns: 20, outputBytes: 100_000, wantPages: 2, wantTruncated: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			store := newStore()
			for n := 1; n <= tc.turns; n++ {
				store.rows = append(store.rows, newTurn(n, "c", fmt.Sprint(n), strings.Repeat("x", tc.outputBytes)))
			}
			c := newClient(t, store)

			var inputs []string
			pages := 0
			for target := "/conversation/c"; target != "" && pages <= tc.wantPages; pages++ {
				p := c.get(target)
				p.assertContains(fmt.Sprintf("<b>%d requests</b>", tc.turns))
				assertEqual(t, "says truncated", strings.Contains(p.body, "Truncated"), tc.wantTruncated)
				if len(p.body) > 1<<20 {
					t.Errorf("got a page of %d bytes, want at most 1 MiB", len(p.body))
				}
				inputs = append(inputs, p.findAll(turnInputPattern)...)
				target = p.nextURL()
			}
			slices.Reverse(inputs)
			assertEqual(t, "turns, reversed", inputs, countDown(tc.turns, 1))
			assertEqual(t, "pages", pages, tc.wantPages)

			var limitsWithBodies []int
			for _, query := range store.queries {
				if query.Projection == table.AllColumns {
					limitsWithBodies = append(limitsWithBodies, query.Limit)
				}
			}
			assertEqual(t, "limits of the queries that read bodies", limitsWithBodies, []int{1})
		})
	}
}
