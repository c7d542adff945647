/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// inSession puts exchanges into a conversation whose session has the same ID.
func inSession(id, parentID string, rows ...*table.Exchange) rowset.Rows {
	for _, x := range rows {
		x.SessionID, x.ConversationID, x.ParentConversationID = id, id, parentID
		x.CorrelationID += id
	}
	return rows
}

func TestHeadingIsTheFirstQuestion(t *testing.T) {
	title := func() *table.Exchange { return newChat(0, "Write a title", "Refund") }
	withTools := newExchange(1, chatPath, `{"tools":[{"name":"f"}],`+chatRequest("Refund it")[1:], "")
	warmUp := newExchange(1, "/v1/responses", `{"type":"response.create","generate":false,"instructions":"Be brief"}`, "")
	warmUp.ConversationID = "c"
	long := newTurn(1, "c", strings.Repeat("é", 200), "")
	for name, test := range map[string]struct {
		rows rowset.Rows
		want string
	}{
		"one turn":           {rowset.Rows{newTurn(1, "c", "2*3\n<b>", "6")}, "2*3 <b>"},
		"several":            {rowset.Rows{warmUp, newTurn(2, "c", "A", ""), newTurn(3, "c", "B", "")}, "A"},
		"long":               {rowset.Rows{long}, strings.Repeat("é", 60) + " … " + strings.Repeat("é", 87)},
		"no question":        {rowset.Rows{warmUp}, "Conversation"},
		"name of a page":     {rowset.Rows{newTurn(1, "c", "Features", "")}, "Features"},
		"continued":          {inSession("c", "", append(newRun("Sent"), title())...), "Refund it"},
		"with tools":         {inSession("c", "", title(), withTools), "Refund it"},
		"unrelated requests": {inSession("c", "", newChat(1, "A", ""), newChat(2, "B", "")), "A"},
	} {
		c := newClient(t, newStore(test.rows...))
		for _, target := range []string{"/conversation/c", "/conversation/c/download.html"} {
			p := c.get(target)
			assertEqual(t, name, p.findAll(`<(?:title|h1 dir="auto")>([^<]*)</(?:title>\n  <[ls]|h1)`),
				[]string{test.want + " – Sidenote", test.want})
			assertEqual(t, name+": IDs", len(p.findAll(`>(Session: (?:<a [^>]*>)?c|Conversation c)<`)), 1)
		}
		c.get("/conversation/c").assertContains(`aria-current="location">Requests`)
	}
}

func TestSubAgentIsBelowItsCaller(t *testing.T) {
	// The caller goes on before its first sub-agent begins.
	caller := inSession("c", "", newRun(`{"agent":"agent-1"}`, "agent-1 is done", "2")...)
	first := inSession("agent-1", "c", newChat(2, "Count", "Looking"), newChat(4, "", "Four"))
	second := inSession("2", "c", newChat(3, "Weigh", "1 kg"))
	grandchild := inSession("3", "2", newChat(3, "Ask", "No"))
	caller[0].TraceID, first[0].TraceID = "t", "t"
	store := newStore()
	for _, rows := range []rowset.Rows{caller, first, second, grandchild} {
		store.rows = append(store.rows, rows...)
	}
	c := newClient(t, store)

	for _, target := range []string{"/conversation/c", "/conversation/c/download.html"} {
		assertEqual(t, target, c.get(target).findAll(`(id="turn-\d|\d requests?|Count|Four|Weigh|Ask)`), []string{
			"4 requests", `id="turn-1`, "2 requests", "Count", "Four", `id="turn-2`,
			`id="turn-3`, "1 request", "Weigh", `id="turn-4`,
		})
	}

	child := c.get(c.get("/conversation/c").find(`id="sub-agent-agent-1">\s*<a href="([^"]*)`))
	child.assertContains(">Count</h1>", `<a href="/conversation/c?_day=2026-12-21#sub-agent-agent-1">Refund it</a>`)
	c.get("/conversation/2").assertContains("Sub-agent of", "Ask")
	c.get("/conversation/c").assertLacks("Sub-agent of")
	c.get("/conversation/2/download.html").assertLacks(`href="/`)
}

func TestSubAgentLinksToThePageOfItsCaller(t *testing.T) {
	store := newStore(inSession("child", "c", newChat(255, "Count", "Four"))...)
	for n := 1; n <= 260; n++ {
		store.rows = append(store.rows, inSession("c", "", newChat(n, fmt.Sprint("Step ", n), ""))...)
	}
	c := newClient(t, store)

	c.get("/conversation/c").assertLacks("sub-agent-child")
	caller := c.get(c.get("/conversation/child").find(`Sub-agent of <a href="([^"#]*)`))
	caller.assertContains("Turns 251 to 260", ">Step 1</h1>", `id="sub-agent-child"`)
}

func TestCallerMayBeMissingOrCircular(t *testing.T) {
	c := newClient(t, newStore(
		inSession("a", "b", newChat(1, "A", ""))[0], inSession("b", "a", newChat(2, "B", ""))[0],
		inSession("orphan", "erased", newChat(3, "C", ""))[0],
	))
	c.get("/conversation/a").assertContains("Sub-agent of", `id="sub-agent-b"`)
	c.get("/conversation/b").assertContains("Sub-agent of", `id="sub-agent-a"`)
	c.get("/conversation/orphan").assertLacks("Sub-agent of")
}

func TestListMarksSubAgents(t *testing.T) {
	rows := append(inSession("c", "", newChat(1, "Refund it", "")), inSession("d", "c", newChat(2, "Count", ""))...)
	list := newClient(t, newStore(rows...)).get("/")
	assertEqual(t, "rows", list.findAll(`>(Refund it|Count|sub-agent)<`), []string{"Count", "sub-agent", "Refund it"})
}

func TestListShortensTheIDsOfASession(t *testing.T) {
	const id = "01a2b7a2-4f00-71c1-bb62-6a76b0087f5e"
	x := newChat(1, "Count", "Four")
	x.Metadata = map[string]string{"sessionid": id, "threadid": id, "parentthreadid": id}
	list := newClient(t, newStore(x)).get("/")
	list.assertContains(`<a href="/?session_id=` + id + "\">session\u00a0…087f5e</a>")
	list.assertLacks("threadid")
}
