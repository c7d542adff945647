/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// addScoredConversation adds two turns. A judge has scored the first, with markup in its explanation.
func (s *testServer) addScoredConversation() {
	s.t.Helper()
	for i, turn := range [][2]string{{"When does my kettle arrive?", "Kettles boil water."}, {"When?", "On Monday."}} {
		at := time.Now().Add(time.Duration(i-10) * time.Second)
		request := fmt.Sprintf(`{"messages":[{"role":"user","content":%q}]}`, turn[0])
		response := fmt.Sprintf(`{"choices":[{"message":{"content":%q}}]}`, turn[1])
		s.addEvents(
			newEvent("request", 1001+i, at, request, "subject", chatPath, "sessionid", "kettle"),
			newEvent("response", 1001+i, at, response, "statuscode", "200", "durationms", "400"),
		)
	}
	score := table.Score{
		Exchange: "00000000-0000-4000-8000-000000001001", Name: "Relevance-v2", ID: "judge", Source: table.ScoreSourceLLM,
		Value: new(0.25), Label: "off topic", Explanation: "It names <b>no date</b>. " + strings.Repeat("long", 30),
	}
	states, err := s.table.AddScores(s.t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true})
	if err != nil || states[0] != table.ScoreAttached {
		s.t.Fatalf("add score: %v, %v", states, err)
	}
}

func TestThumbs(t *testing.T) {
	server := newTestServer(t)
	server.addScoredConversation()
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.navigateToLink(rowLinkSelector)
	conversationURL := evaluate[string](b, `location.href`)

	// Each turn has its pressed thumb and its note.
	assertThumbs := func(want string) {
		t.Helper()
		got := evaluate[string](b, `[...document.querySelectorAll(".thumbs")].map(form =>
			[form.querySelector("[aria-pressed=true]")?.title, form.elements.note?.value].join(":")).join("|")`)
		if got != want {
			t.Errorf("got the thumbs %q, want %q", got, want)
		}
	}
	await := func(status string) {
		t.Helper()
		b.waitUntil(`document.querySelector("#turn-1 output").textContent.startsWith("` + status + `")`)
	}
	click := func(selector, status string) {
		t.Helper()
		b.run(chromedp.Click(chromedp.CSS("#turn-1 " + selector)))
		await(status)
	}

	assertThumbs(":|:")
	click(".down", "Saved")
	assertThumbs("Not helpful:|:")
	// The focus has stayed on the thumb, and Enter in the note does not change it.
	b.pressKeys(kb.Tab, `No "date"`, kb.Enter)
	await("Saved")
	b.navigate(conversationURL)
	assertThumbs(`Not helpful:No "date"|:`)

	b.navigate(server.url)
	b.run(chromedp.SendKeys(chromedp.CSS("[type=search]"), "score.helpful<0.5 score.Relevance-v2<1"))
	b.loadPage(chromedp.KeyEvent(kb.Enter))
	tags := evaluate[string](b, `[...document.querySelectorAll(".meta .score")].map(tag => tag.textContent).join()`)
	if want := "Relevance-v2 0.25,Not helpful"; tags != want {
		t.Errorf("the list has the scores %q, want %q", tags, want)
	}
	b.navigateToLink(rowLinkSelector)
	assertThumbs(`Not helpful:No "date"`)

	server.flush()
	b.navigate(conversationURL)
	click(".up", "Saved")
	b.navigate(conversationURL)
	assertThumbs(`Helpful:No "date"|:`)

	evaluate[bool](b, `document.querySelector("[name=note]").value = "x".repeat(20000); true`)
	click(".down", "Not saved: invalid explanation")
	evaluate[bool](b, `document.querySelector("[name=note]").value = "kept"; true`)
	server.uiServer.Close()
	click(".down", "Not saved: the server does not respond")
	assertThumbs(`Helpful:kept|:`)
}

func TestThumbScoresOnlyItsExchange(t *testing.T) {
	server := newTestServer(t)
	// All three have one correlation ID.
	for i, attribute := range [][2]string{{"component", "predictor"}, {"component", "transformer"}, {"namespace", "b"}} {
		event := newEvent("response", 1, time.Now().Add(time.Duration(-i)*time.Second), `{}`,
			"unpaired", "true", "statuscode", "200", "component", "predictor", attribute[0], attribute[1])
		event.SetID(fmt.Sprint(i))
		event.SetExtension("agentinstance", fmt.Sprint("agent-", i))
		server.addEvents(event)
	}
	newest, err := table.First(t.Context(), server.table, table.Query{})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		origin, form string
		status       int
	}{
		{server.url, "value=0", http.StatusOK},
		{server.url, "value=2", http.StatusBadRequest},
		{"http://example.com", "value=1", http.StatusForbidden},
	} {
		body := strings.NewReader(test.form)
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, server.exchangeURL(newest)+"/thumb", body)
		request.Header = http.Header{
			"Origin": {test.origin}, "Authorization": {"Bearer " + uiToken},
			"Content-Type": {"application/x-www-form-urlencoded"},
		}
		response := httptest.NewRecorder()
		server.uiServer.Config.Handler.ServeHTTP(response, request)
		if response.Code != test.status {
			t.Errorf("%+v: got status %d: %s", test, response.Code, response.Body)
		}
	}

	var got []string
	for x, err := range server.table.Select(t.Context(), table.Query{WithScores: true}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, scoring.Values(x.Scores)["helpful"])
	}
	if want := []string{"0", "", ""}; !slices.Equal(got, want) {
		t.Errorf("got the scores %q, want %q", got, want)
	}
}
