/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// TestConversations: each line is a request as a chat client sends it, and its answer, the oldest first. What belongs together has one
// letter.
func TestConversations(t *testing.T) {
	const long = "Dear Ms Muster,\n\nhere is the list.\n\nNote: it isn't complete."
	for name, exchanges := range map[string][]struct {
		conversation, who, session string
		messages                   []string // of the user and the assistant in turns; the last one is the answer
	}{
		"one conversation": {
			{"a", "", "", []string{"Hello", "Hi!"}},
			{"a", "", "", []string{"Hello", "Hi!", "Write a letter", long}},
			{"a", "", "", []string{"Hello", "Hi!", "Write a letter", long, "Shorter", "Here is the list."}},
		},
		"two at once": {
			{"a", "", "", []string{"What is a fish?", "An animal."}},
			{"b", "", "", []string{"What is a tree?", "A plant."}},
			{"a", "", "", []string{"What is a fish?", "An animal.", "And a whale?", "One, too."}},
			{"b", "", "", []string{"What is a tree?", "A plant.", "And a fern?", "One, too."}},
		},
		"the older messages are left out": {
			{"a", "", "", []string{"One", "1"}},
			{"a", "", "", []string{"One", "1", "Two", "2"}},
			{"a", "", "", []string{"Two", "2", "Three", "3"}},
		},
		"strangers who begin in the same way": {
			{"a", "", "", []string{"Hello", "Hi!"}},
			{"b", "", "", []string{"Hello", "Hi!"}},
			{"c", "", "", []string{"Hello", "Hi!", "Who are you?", "A model."}},
			{"d", "", "", []string{"Hello", "Hi!", "What is a fish?", "An animal."}},
		},
		"strangers, of whom one goes on": {
			{"a", "", "", []string{"Hello", "Hi!"}},
			{"b", "", "", []string{"Hello", "Hi!"}},
			{"c", "", "", []string{"Hello", "Hi!", "Who are you?", "A model."}},
		},
		"strangers, and the beginning of one isn't there": {
			{"a", "", "", []string{"Hello", "Hi!"}},
			{"b", "", "", []string{"Hello", "Hi!", "Who are you?", "A model."}},
			{"c", "", "", []string{"Hello", "Hi!", "What is a fish?", "An animal."}},
		},
		"known users": {
			{"a", "erika", "", []string{"Hello", "Hi!"}},
			{"b", "max", "", []string{"Hello", "Hi!"}},
			{"b", "max", "", []string{"Hello", "Hi!", "Who are you?", "A model."}},
			{"a", "erika", "", []string{"Hello", "Hi!", "What is a fish?", "An animal."}},
		},
		"an answer that was asked for again": {
			{"a", "", "", []string{"One", "1"}},
			{"a", "", "", []string{"One", "1", "Two", "2"}},
			{"b", "", "", []string{"One", "1", "Two", "2", "A joke", "Ha"}},
			{"c", "", "", []string{"One", "1", "Two", "2", "A joke", "Ho"}},
			{"c", "", "", []string{"One", "1", "Two", "2", "A joke", "Ho", "Thank you", "Bye"}},
		},
		"a part of a message": {
			{"a", "", "", []string{"Hello", "Hi"}},
			{"b", "", "", []string{"Hello there", "Hi, Erika", "Bye", "Bye"}},
		},
		"a session": {
			{"a", "erika", "1", []string{"One", "1"}},
			{"b", "max", "1", []string{"Two", "2"}},
			{"a", "erika", "1", []string{"Three", "3"}},
			{"c", "erika", "2", []string{"One", "1", "Two", "2"}},
		},
		"single questions": {
			{"a", "", "", []string{"One", "1"}},
			{"b", "", "", []string{"One", "1"}},
			{"c", "", "", []string{"", ""}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			to, clock := open(t, func(o *table.Options) { o.NoSync = true })
			want := make(map[string]string)
			for i, e := range exchanges {
				messages := []map[string]string{{"role": "system", "content": "Be brief."}}
				for i, text := range e.messages[:len(e.messages)-1] {
					messages = append(messages, map[string]string{"role": []string{"user", "assistant"}[i%2], "content": text})
				}
				request, _ := json.Marshal(map[string]any{"model": "m", "messages": messages})
				response, _ := json.Marshal(map[string]any{"choices": []any{map[string]any{"message": map[string]string{"role": "assistant", "content": e.messages[len(e.messages)-1]}}}})
				id := fmt.Sprint(i)
				want[id] = e.conversation
				clock.Time = clock.Add(time.Minute)
				converse(t, to, i, clock.Time, string(request), string(response), "correlationid", id, "userid", e.who, "sessionid", e.session)
			}
			var seen []string
			for _, conversation := range table.Conversations(newestFirst(t, to)) {
				var letters []string
				for _, x := range conversation {
					letters = append(letters, want[x.CorrelationID])
				}
				slices.Sort(letters)
				if letters = slices.Compact(letters); len(letters) != 1 || slices.Contains(seen, letters[0]) {
					t.Errorf("a conversation has %v, after %v", letters, seen)
				}
				seen = append(seen, letters...)
			}
		})
	}
}

// TestAnAgentsStepsAreOneConversation, with the calls of tools.
func TestAnAgentsStepsAreOneConversation(t *testing.T) {
	const call = `{"role":"assistant","content":null,"tool_calls":[{"id":"call_1","type":"function","function":{"name":"weather","arguments":"{\"city\":\"Oslo\"}"}}]}`
	steps := []string{`{"role":"user","content":"How is the weather in Oslo?"}`, call, `{"role":"tool","tool_call_id":"call_1","content":"Snow"}`, `{"role":"assistant","content":"It snows."}`, `{"role":"user","content":"And tomorrow?"}`, `{"role":"assistant","content":"Nobody knows."}`}
	to, clock := open(t, func(o *table.Options) { o.NoSync = true })
	for _, answer := range []int{1, 3, 5} {
		clock.Time = clock.Add(time.Minute)
		converse(t, to, answer, clock.Time, `{"messages":[`+strings.Join(steps[:answer], ",")+`]}`, `{"choices":[{"message":`+steps[answer]+`}]}`)
	}
	exchanges := newestFirst(t, to)
	if got := table.Conversations(exchanges); len(exchanges) != 3 || len(got) != 1 {
		t.Errorf("%d conversations of %+v", len(got), exchanges)
	}
}

// converse adds an exchange with a language model.
func converse(t *testing.T, to *table.Table, n int, at time.Time, request, response string, attributes ...string) {
	t.Helper()
	for kind, data := range map[string]string{"request": request, "response": response} {
		e := event(kind, n+1, at, data, attributes...)
		e.SetSubject("/v1/chat/completions")
		add(t, to, e)
	}
}

func newestFirst(t *testing.T, from *table.Table) (all []*table.Exchange) {
	t.Helper()
	for x, err := range from.Find(t.Context(), table.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, x)
	}
	return all
}
