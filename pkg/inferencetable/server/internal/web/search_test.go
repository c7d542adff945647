/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

func TestSearchShowsAWordOnceAndOpensItsRequest(t *testing.T) {
	store := newStore()
	history := `{"role":"user","content":"Where is it?"}`
	addTurn := func(result string) {
		n := len(store.rows) + 1
		history += fmt.Sprintf(`,{"role":"assistant","tool_calls":[{"id":"%d","function":{"name":"track"}}]}`+
			`,{"role":"tool","tool_call_id":"%[1]d","content":%q}`, n, result)
		x := newExchange(n, chatPath, `{"messages":[`+history+"]}", chatResponse("ok"))
		x.ConversationID = "run"
		store.rows = append(store.rows, x)
	}
	for _, result := range []string{"no", `{"at":"<b>Z\u00fcrich"}`, "no", "no"} {
		addTurn(result)
	}
	c := newClient(t, store)

	for _, target := range []string{"/?search=zürich", "/?search=zürich&_sort=-duration_ms", "/?text=zürich"} {
		list := c.get(target)
		list.assertContains("<small>tool result</small>", "&lt;b&gt;<mark>Zürich</mark>", "resent in 2 later turns")
		links := list.rowURLs()
		if len(links) != 1 || !strings.HasPrefix(links[0], pathOf(store.rows[1])) || !strings.HasSuffix(links[0], "#match") {
			t.Fatalf("%s: got links %q, want one to the match in the second turn", target, links)
		}
		c.get(strings.TrimSuffix(links[0], "#match")).assertContains(`<mark id="match">`)
	}

	held := "/?search=zürich&_as_of=" + url.QueryEscape(store.rows[1].Key().String())
	c.get(held).assertLacks(" new<")
	addTurn("Zürich again")
	c.get(held).assertContains(">1 new<")
}

func TestRequestOpensAtTheSnippet(t *testing.T) {
	x := newExchange(1, chatPath, `{"seed":4711,"messages":[{"role":"user","content":"A Kettle"},
		{"role":"assistant","content":"Wait"},{"role":"tool","content":"A PARCEL"}]}`, chatResponse("A parcel, a kettle"))
	x.Metadata = map[string]string{"region": "Zurich"}
	c := newClient(t, newStore(x))

	for _, word := range []string{"PARCEL", "kettle", "Wait", "4711", "Zurich"} {
		links := c.get("/?search=" + word).rowURLs()
		if len(links) != 1 {
			t.Fatalf("%s: got links %q, want one", word, links)
		}
		anchors := c.get(strings.TrimSuffix(links[0], "#match")).findAll(`<mark id="match">([^<]*)`)
		assertEqual(t, "anchors", anchors, []string{word})
	}
}

func TestSearchHasEachHitOnOnePage(t *testing.T) {
	store := newStore()
	for n := 1; n <= 70; n++ {
		store.rows = append(store.rows, newChat(n, fmt.Sprint(n), "a parcel"))
	}
	c := newClient(t, store)

	first := c.get("/?search=parcel")
	first.assertContains("a <mark>parcel</mark>")
	assertEqual(t, "first page", first.rowInputs(), countDown(70, 21))
	assertEqual(t, "second page", c.get(first.nextURL()).rowInputs(), countDown(20, 1))
}

func TestSearchCountsTheRequestsWithoutABody(t *testing.T) {
	const warning = "1 request had no stored body to search"
	expired := newChat(1, "A refund", "No").WithExpiredBodies()
	expired.UserID = "ada"
	c := newClient(t, newStore(expired, newChat(2, "A refund", "Yes")))

	for _, path := range []string{"/total", "/usage"} {
		c.get(path + "?search=refund").assertContains(warning)
		c.get(path + "?search=parcel").assertContains(warning)
		c.get(path + "?search=refund+user_id!=ada").assertLacks("no stored body")
		c.get(path).assertLacks("no stored body")
	}
}
