/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"fmt"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func nthQuestion(n int) string { return user(fmt.Sprintf("When is ferry %d?", n)) }
func shortAnswer(n int) string { return assistant(fmt.Sprintf("At %d.", n)) }

func longAnswer(n int) string {
	return assistant(fmt.Sprintf("Ferry %d leaves from the north pier, and boarding begins twenty minutes earlier.", n))
}

// pairs returns the questions and answers with the numbers from first to last.
func pairs(answer func(int) string, first, last int) []string {
	var items []string
	for n := first; n <= last; n++ {
		items = append(items, nthQuestion(n), answer(n))
	}
	return items
}

// window is the turn last of a chat, with a history that begins at the turn first.
func window(first, last int) turn { return chat(pairs(longAnswer, first, last)...) }

// retrieval is a turn whose newest question alone has retrieved text.
func retrieval(n int) turn {
	return chat(append(pairs(longAnswer, 1, n-1), user(fmt.Sprint("Use the timetable. Ferry ", n)), longAnswer(n))...)
}

func TestResentHistories(t *testing.T) {
	terse := func(n int) turn { return chat(pairs(shortAnswer, 1, n)...) }
	fewShot := func(examples int, items ...string) turn {
		return chat(append(pairs(longAnswer, 1, examples), items...)...)
	}
	stopped := func(answer string) turn {
		return turn{request: messages(question), response: sse(`{"choices":[{"delta":` + answer + `}]}`), hasFailed: true}
	}
	a, b, c := user("A"), user("B"), user("C")
	canned := longAnswer(1)
	chinese := assistant("渡轮六点从北码头出发，提前二十分钟开始登船。")
	spoken := assistant("Ferry 1 leaves from the north pier, and boarding begins")
	thoughtful := assistant("<think>The user asks about the ferry, so I should look at the timetable first.</think>Yes.")
	const image = `{"type":"image_url","image_url":{"url":"data:image/png;base64,AAAA"}}`
	picture := `{"role":"user","content":` + list(image) + `}`
	captioned := `{"role":"user","content":` + list(textPart("Which ferry?"), image) + `}`
	counted := toolCalls(lookUp("call_0", 1))
	call := func(n int) string { return toolCalls(lookUp(randomID("call", n), 1)) }

	for name, test := range map[string]struct {
		want  string
		turns []turn
	}{
		"retrieval":               {"aaa", []turn{retrieval(1), retrieval(2), retrieval(3)}},
		"sampled retrieval":       {"aaa", []turn{retrieval(6), retrieval(9), retrieval(20)}},
		"long retrieval":          {"aaa", []turn{retrieval(40), retrieval(41), retrieval(57)}},
		"window":                  {"aaaa", []turn{window(1, 1), window(1, 2), window(1, 3), window(2, 4)}},
		"window of one past turn": {"aabc", []turn{window(1, 1), window(1, 2), window(2, 3), window(3, 4)}},
		"window that begins like a stranger's chat": {"ab", []turn{
			chat(a, canned), chat(a, shortAnswer(1), b, shortAnswer(2), c, reply),
		}},
		"script without spaces":   {"aa", []turn{chat(a, chinese), followUp(b, chinese)}},
		"short answer":            {"ab", []turn{chat(a, thoughtful), followUp(b, thoughtful)}},
		"stopped answer":          {"aa", []turn{stopped(canned), followUp(a, canned)}},
		"stopped, resent in part": {"aa", []turn{stopped(canned), followUp(question, spoken)}},
		"stopped twice":           {"abc", []turn{stopped(canned), stopped(canned), followUp(question, canned)}},

		"canned answer":        {"abca", []turn{chat(a, canned), chat(b, canned), followUp(c, canned), followUp(a, canned)}},
		"answers of two chats": {"aba", []turn{chat(a, canned), window(2, 2), window(1, 3)}},
		"other owners": {"abcdea", []turn{
			retrieval(1), retrieval(2).with("userid", "ada"), retrieval(2).with("team", "sales"),
			retrieval(2).with("namespace", "b"), retrieval(2).with("sessionid", "1"), retrieval(2),
		}},
		"answer in a session": {"ab", []turn{retrieval(1).with("sessionid", "1"), retrieval(2)}},

		"one example":        {"abc", []turn{fewShot(1, a, reply), fewShot(1, b, reply), fewShot(1, c, reply)}},
		"many examples":      {"abc", []turn{fewShot(30, a, reply), fewShot(30, b, reply), fewShot(30, c, reply)}},
		"ever more examples": {"abc", []turn{fewShot(1, a, reply), fewShot(2, b, reply), fewShot(3, c, reply)}},
		"repeated example":   {"abc", []turn{fewShot(1, a, canned), fewShot(1, b, canned), fewShot(1, c, reply)}},
		"example with a call": {"ab", []turn{
			chat(question, counted, lookUpResult, a, counted), chat(question, counted, lookUpResult, b, counted),
		}},
		"pictures after examples": {"abc", []turn{
			fewShot(1, picture, reply), fewShot(1, picture, shortAnswer(1)), fewShot(1, a, reply),
		}},
		"pictures with one caption": {"abc", []turn{
			fewShot(6, captioned, reply), fewShot(6, captioned, shortAnswer(1)), fewShot(6, captioned, reply),
		}},
		// This is a documented limit. The first chat that resends a logged example cannot be told from its author's.
		"logged examples": {"abac", []turn{
			chat(a, longAnswer(1)), chat(b, longAnswer(2)), fewShot(2, a, reply), fewShot(2, b, reply),
		}},
		"chats after examples": {"abba", []turn{
			fewShot(6, a, reply), fewShot(6, b, reply), fewShot(6, b, reply, c, reply), fewShot(6, a, reply, c, reply),
		}},

		"unlogged first turn": {"aaaa", []turn{terse(2), terse(3), terse(3), terse(9)}},
		"unlogged, retried":   {"abb", []turn{{request: terse(2).request, hasFailed: true}, terse(2), terse(3)}},
		"unlogged, regenerated": {"aaaa", []turn{
			terse(2), terse(3), {request: terse(3).request, response: first.response}, terse(4),
		}},
		"unlogged, out of order": {"aaaa", []turn{terse(7), terse(2), terse(9), terse(4)}},
		"unlogged, with a changing last message": {"aa", []turn{
			chat(question, call(1), lookUpResult, a, call(2)),
			chat(question, call(1), lookUpResult, call(2), lookUpResult, b, reply),
		}},
		"edited second question": {"aab", []turn{first, chat(question, reply, a, reply), chat(question, reply, b, reply)}},
		"retried":                {"aaaa", []turn{terse(1), {request: terse(2).request, hasFailed: true}, terse(2), terse(3)}},
		"late, retried":          {"aaa", []turn{terse(2), terse(1), terse(2)}},
		"late, resent by two chats": {"abc", []turn{
			chat(question, reply, a, reply), chat(question, reply, b, reply), first,
		}},
	} {
		if got := letterPattern(t, idsInOrder(t, PipelineOptions{TeamBy: "team"}, test.turns)); got != test.want {
			t.Errorf("%s: conversations = %s, want %s", name, got, test.want)
		}
	}
}

func TestLongAnswersOverTime(t *testing.T) {
	stranger := chat(question, longAnswer(1))
	for name, test := range map[string]struct {
		want  string
		turns []turn
		hours []int
	}{
		"next day":                 {"aa", []turn{retrieval(1), retrieval(2)}, []int{0, 24}},
		"newest first":             {"aaa", []turn{retrieval(3), retrieval(2), retrieval(1)}, []int{2, 1, 0}},
		"canned on two days":       {"abc", []turn{retrieval(1), stranger, retrieval(2)}, []int{0, 24, 24}},
		"given after being resent": {"ab", []turn{retrieval(2), stranger}, []int{0, 1}},
	} {
		pipeline := newFixture(t, PipelineOptions{}).pipeline
		var ids []string
		for i, turn := range test.turns {
			ids = append(ids, finalize(pipeline, turn, i, time.Duration(test.hours[i])*time.Hour))
		}
		if got := letterPattern(t, ids); got != test.want {
			t.Errorf("%s: conversations = %s, want %s", name, got, test.want)
		}
	}
}

func TestEachServerHasItsPartOfAChat(t *testing.T) {
	var ids []string
	for _, turns := range [][]int{{1, 3, 8}, {2, 7, 9}} {
		pipeline := newFixture(t, PipelineOptions{}).pipeline
		for _, n := range turns {
			ids = append(ids, finalize(pipeline, window(1, n), n, 0))
		}
	}
	if got := letterPattern(t, ids); got != "aaabbb" {
		t.Errorf("conversations = %s, want aaabbb", got)
	}
}

func TestConcurrentRequestsWithOneExampleStayApart(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	var rows []*table.Exchange
	for n := range 3 {
		events := chat(question, reply, nthQuestion(n), reply).events(n + 1)
		rows = append(rows, join(f.ingest(events[0]), f.ingest(events[1])))
	}
	var ids []string
	for _, row := range rows {
		if row.ConversationID != "" {
			t.Errorf("a pending request has the ID %s, want none", row.ConversationID)
		}
		f.pipeline.FinalizeRow(row)
		ids = append(ids, row.ConversationID)
	}
	if got := letterPattern(t, ids); got != "abc" {
		t.Errorf("conversations = %s, want abc", got)
	}
}
