/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// setScores gives the scores to the last exchange.
func (s *memoryStore) setScores(scores ...table.Score) {
	var rows rowset.Rows
	for _, score := range scores {
		score.Time = now
		rows = append(rows, scoring.Row(s.rows[len(s.rows)-1], score, ""))
	}
	s.Scores = querytest.RowsSource(rows)
}

func TestScoresAreShownInBothUIs(t *testing.T) {
	store := newStore(newTurn(1, "c", "first", "one"), newTurn(2, "c", "second", "two"))
	store.setScores(
		table.Score{Name: "helpful", ID: "ui", Value: new(0.0), Explanation: `"><i>note`},
		table.Score{Name: "helpful", ID: "app", Value: new(1.0)},
		table.Score{Name: "tone", ID: "judge", Label: "<i>rude", Explanation: "<i>shouts **loudly**"},
	)
	operator := newClient(t, store)
	team := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy}, "default")
	exchange := pathOf(store.rows[1])

	for _, c := range []client{operator, team} {
		for _, list := range []string{"/", "/?search=second", "/?_sort=time", "/?search=score.helpful<0.6"} {
			tags := c.get(list).findAll(`class="score"[^>]*>(.*?)</a>`)
			assertEqual(t, list, tags, []string{"helpful 0.5", "tone <i>rude"})
		}
		assertEqual(t, "rows", c.get(c.get("/").find(`class="score" href="(.*?)"`)).rowInputs(), []string{"second"})
		c.get("/").assertContains("/values/score.tone")
		c.get("/values/score.tone").assertContains("&lt;i&gt;rude")
		c.get("/usage").assertContains("Mean helpful", "<td>0.50</td><td>1</td>")
		for _, path := range []string{exchange, exchange + "?_format=raw", "/conversation/c"} {
			p := c.get(path)
			p.assertContains("</svg>Helpful<", "&lt;i&gt;rude", "&lt;i&gt;shouts **loudly**", "&gt;&lt;i&gt;note")
			p.assertLacks("<i>")
		}
	}

	assertEqual(t, "pressed", operator.get("/conversation/c").findAll(`title="([\w ]*)"\s*aria-pressed="true"`),
		[]string{"Not helpful"})
	download := operator.get("/conversation/c/download.html")
	for _, p := range []page{team.get(exchange), team.get("/conversation/c"), download} {
		p.assertContains(`class="score down"`, "</svg>Not helpful<")
		p.assertLacks(`class="thumbs"`)
	}
	team.do(http.MethodPost, exchange+"/thumb", url.Values{"value": {"1"}}).assertStatus(http.StatusMethodNotAllowed)
}

func TestConversationBoundsScores(t *testing.T) {
	store := newStore(newTurn(1, "c", "first", "one"))
	var scores []table.Score
	for i := range 7 {
		explanation := strings.Repeat("why ", 1000) + "the end"
		scores = append(scores, table.Score{Name: "tone", ID: fmt.Sprint(i), Label: "calm", Explanation: explanation})
	}
	store.setScores(scores...)
	c := newClient(t, store)

	conversation := c.get("/conversation/c")
	conversation.assertContains("2 more scores")
	conversation.assertLacks("the end")
	assertEqual(t, "whole explanations", len(c.get(pathOf(store.rows[0])).findAll("(the end)")), 7)
}

func TestRowOfAConversationHasTheScoresOfAllTurns(t *testing.T) {
	store := newStore()
	var scores rowset.Rows
	for n, value := range []float64{9, 2, 10, 5} {
		x := newTurn(n, "c", "question", "answer")
		store.rows = append(store.rows, x)
		scores = append(scores, scoring.Row(x, table.Score{Name: "quality", ID: "judge", Value: &value, Time: now}, ""))
	}
	withdrawn := table.Score{Name: "helpful", ID: "ui", Label: "withdrawn", Time: now}
	store.Scores = querytest.RowsSource(append(scores, scoring.Row(store.rows[3], withdrawn, "")))
	store.rows = append(store.rows, newTurn(4, "c", "last", "unscored"))

	tags := newClient(t, store).get("/").findAll(`class="score[^>]*>(.*?)</a>`)
	assertEqual(t, "scores", tags, []string{"quality 2", "quality 10"})
}

// replacingScorer keeps the latest score of a store's last exchange.
type replacingScorer struct{ store *memoryStore }

func (s replacingScorer) AddScores(_ context.Context, request table.ScoreRequest) ([]table.ScoreState, error) {
	s.store.setScores(request.Scores...)
	return []table.ScoreState{table.ScoreAttached}, nil
}

func TestNoteOutlivesItsThumb(t *testing.T) {
	store := newStore(newChat(1, "Why?", "So"))
	store.Scorer = replacingScorer{store}
	c := newClient(t, store)
	for _, step := range []struct{ form, wantPressed, wantNote, wantStatus string }{
		{"value=0&note=short", "Not helpful", "short", "Saved"},
		{"note=other", "Not helpful", "short", "Not saved"},
		{"value=withdrawn&note=short&stored_note=short", "", "short", "Saved"},
		{"note=fine&stored_note=short", "", "fine", "Saved"},
		{"value=1&note=fine&stored_note=fine", "Helpful", "fine", "Saved"},
	} {
		form, _ := url.ParseQuery(step.form)
		p := c.submit(pathOf(store.rows[0])+"/thumb", form)
		assertEqual(t, step.form, []string{
			p.find(`title="([\w ]*)"\s*aria-pressed="true"`),
			p.find(`name="stored_note" value="([^"]*)"`),
			p.find(`<output[^>]*>([\w ]*)`),
		}, []string{step.wantPressed, step.wantNote, step.wantStatus})
	}
}
