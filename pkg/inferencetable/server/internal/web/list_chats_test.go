/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// trainedAnswers returns the sorted answers that have the weight 1 in a download of chats.
func (p page) trainedAnswers() (answers []string) {
	for line := range strings.Lines(p.body) {
		var chat struct {
			Messages []struct {
				Content string
				Weight  int
			}
		}
		if err := json.Unmarshal([]byte(line), &chat); err != nil {
			p.t.Fatal(err)
		}
		for _, message := range chat.Messages {
			if message.Weight == 1 {
				answers = append(answers, message.Content)
			}
		}
	}
	slices.Sort(answers)
	return answers
}

func TestAddedTurnsMeetAllOtherConditions(t *testing.T) {
	store := newStore(
		newTurn(1, "c", "old", "a"), newTurn(2, "c", "zeppelin", "b"), newTurn(3, "c", "slow", "c"),
		newTurn(4, "c", "why", "sorry"), newTurn(5, "c", "sales", "e"), newTurn(6, "other", "hello", "f"),
		newTurn(7, "", "zeppelin", "g"), newTurn(8, "", "hello", "h"), newTurn(9, "c", "late", "i"),
	)
	for i, x := range store.rows {
		x.Model, x.DurationMS, x.Metadata = "llama", new(int64(i)), map[string]string{"team": "risk"}
	}
	store.rows[0].Time = table.NewTimestamp(now.AddDate(0, 0, -2))
	store.rows[2].DurationMS, store.rows[4].Metadata["team"] = new(int64(9000)), "sales"
	c := newPricedClient(t, store)

	const search = "/download/chats?search=zeppelin"
	for query, want := range map[string]string{
		"":                     "b c e g i sorry",
		"&since=7d":            "a b c e g i sorry",
		"&duration_ms<9000":    "b e g i sorry",
		"&team=risk":           "b c g i sorry",
		"&_without=team=sales": "b c g i sorry",
		"&conversation_id=c":   "b c e i sorry",
		"+output!:sorry":       "b c e g i",
		"+output:g":            "g",
		"&_sort=duration_ms":   "b c e g i sorry",
		"&_sort=-cost":         "b c e g i sorry",
		"&_as_of=" + url.QueryEscape(store.rows[7].Key().String()): "b c e g sorry",
	} {
		assertEqual(t, query, c.get(search+query).trainedAnswers(), strings.Fields(want))
	}
	team := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy, TeamBy: "team"}, "risk")
	assertEqual(t, "team", team.get(search).trainedAnswers(), strings.Fields("b c g i sorry"))

	// Conditions and negated texts select single turns, and so do the other formats.
	assertEqual(t, "condition", c.get("/download/chats?duration_ms=9000").trainedAnswers(), []string{"c"})
	negated := c.get("/download/chats?search=output!:sorry")
	assertEqual(t, "negation", negated.trainedAnswers(), strings.Fields("b c e f g h i"))
	assertEqual(t, "test cases", c.get("/download/evals?search=zeppelin").questions(), []string{"zeppelin", "zeppelin"})
	c.do(http.MethodGet, "/download/chats?search=nothing", nil).assertContains("no request matches")

	store.unreadable = []*table.UnreadableError{{File: "a.parquet", Reason: "damaged"}}
	c.do(http.MethodGet, search, nil).assertContains("would be incomplete", "a.parquet")
}

func TestAddedTurnsAreExportedAtOneHop(t *testing.T) {
	for name, test := range map[string]struct{ modelInput, modelConversation, wantHop string }{
		"session":                       {"zeppelin", "c", "model"},
		"a conversation at each hop":    {"zeppelin", "d", "model"},
		"only the gateway has the word": {"airship", "d", "gateway"},
	} {
		store := newStore()
		for turn, inputs := range [][2]string{{"zeppelin", test.modelInput}, {"thanks", "thanks"}} {
			gateway := newTurn(10*turn, "c", inputs[0], fmt.Sprint("gateway ", turn))
			model := newTurn(10*turn+1, test.modelConversation, inputs[1], fmt.Sprint("model ", turn))
			gateway.Service, gateway.RequestID, gateway.DurationMS = "gateway", fmt.Sprint("q", turn), new(int64(3000))
			model.RequestID, model.DurationMS = gateway.RequestID, new(int64(1000))
			gateway.ResponseID = fmt.Sprint("chatcmpl-", turn)
			model.ResponseID = gateway.ResponseID
			store.rows = append(store.rows, gateway, model)
		}
		got := newClient(t, store).get("/download/chats?search=input:zeppelin").trainedAnswers()
		assertEqual(t, name, got, []string{test.wantHop + " 0", test.wantHop + " 1"})
	}
}

func TestAddedTurnsCountTowardTheLimit(t *testing.T) {
	// Each conversation has three turns, of which the first matches. They are interleaved.
	const conversations = 3400
	store := newStore()
	for turn, input := range []string{"zeppelin", "and", "thanks"} {
		for n := range conversations {
			x := newTurn(0, fmt.Sprint("c", n), input, fmt.Sprintf("%04d-%d", n, turn))
			x.Time += table.Timestamp(len(store.rows))
			x.CorrelationID = fmt.Sprint(n, "-", turn)
			store.rows = append(store.rows, x)
		}
	}
	c := newClient(t, store)

	// The file has 3,333 whole conversations, and the match of the next one.
	file := c.get("/download/chats?search=zeppelin")
	assertEqual(t, "name", file.header.Get("Content-Disposition"), "attachment; filename=chats-first-10000.jsonl")
	answers := file.trainedAnswers()
	assertEqual(t, "answers", len(answers), 10_000)
	assertEqual(t, "oldest", answers[:4], []string{"0066-0", "0067-0", "0067-1", "0067-2"})
	answers = c.get("/download/chats?search=zeppelin&_sort=time").trainedAnswers()
	assertEqual(t, "newest", answers[9996:], []string{"3332-0", "3332-1", "3332-2", "3333-0"})
}
