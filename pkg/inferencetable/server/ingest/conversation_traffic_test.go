/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// chatStep is what a client adds to its history, and what the model answers.
type chatStep struct {
	input, answer chatMessage
}

// chatMessage is a text, or a tool call if it has a callID.
type chatMessage struct {
	role, text, callID string
}

func (m chatMessage) json() string {
	if m.callID != "" {
		return toolCalls(toolCall(m.callID, m.text, `{}`))
	}
	return message(m.role, m.text)
}

func said(text string) chatMessage  { return chatMessage{role: "assistant", text: text} }
func asked(text string) chatMessage { return chatMessage{role: "user", text: text} }

// newChatScript returns the chat of an anonymous customer, who shares greetings, buttons, stock answers and redacted
// texts with the others. With hasTools, some answers follow a loop of tool calls.
func newChatScript(random *rand.Rand, name string, hasTools bool) []chatStep {
	happens := func(chance float64) bool { return random.Float64() < chance }
	// popular returns a number below n. Small numbers are more frequent.
	popular := func(n int) int { return random.IntN(1 + random.IntN(n)) }

	var steps []chatStep
	if happens(0.3) {
		greeting := "Hello!" + strings.Repeat(" It is nice to meet you. How can I help?", popular(3))
		steps = append(steps, chatStep{asked("Hi"), said(greeting)})
	}
	for range 1 + random.IntN(7) {
		input := asked(fmt.Sprintf("I am %s, with question %d.", name, len(steps)))
		answer := said(fmt.Sprintf("%s, your parcel %d has left the depot, and arrives tomorrow.", name, len(steps)))
		switch {
		case happens(0.3):
			input = asked(fmt.Sprint("Button ", popular(8)))
			if happens(0.6) {
				answer = said(input.text + ": we are open from nine to five, and returns are free for thirty days.")
			}
		case happens(0.1):
			answer = said(fmt.Sprintf("Please see section %d of our terms, which tells you what to do next.", popular(8)))
		case happens(0.1):
			answer = said(fmt.Sprintf("In %d days.", popular(8)))
		case happens(0.1):
			input, answer = asked("I am ***."), said("Thank you. I have sent the confirmation to ***, so please look there.")
		}
		for hasTools && happens(0.5) {
			call := chatMessage{role: "assistant", text: fmt.Sprint("tool_", popular(3))}
			call.callID = fmt.Sprintf("call_7%x", random.Uint64())
			steps = append(steps, chatStep{input, call})
			input = chatMessage{role: "tool", text: fmt.Sprintf("Result %d for %s", len(steps), name)}
			if happens(0.3) {
				input.text = "ok"
			}
		}
		steps = append(steps, chatStep{input, answer})
		if happens(0.15) {
			steps = append(steps, chatStep{asked("Thanks."), said("You are welcome!")})
		}
	}
	return steps
}

// clientStyle says what a client sends of its history, which ends with the new input.
type clientStyle struct {
	hasTools bool
	send     func(history []chatMessage) []chatMessage
}

func unchanged(history []chatMessage) []chatMessage { return history }

func prepending(messages ...chatMessage) func([]chatMessage) []chatMessage {
	return func(history []chatMessage) []chatMessage { return slices.Concat(messages, history) }
}

var clientStyles = map[string]clientStyle{
	"plain":    {send: unchanged},
	"tools":    {send: unchanged, hasTools: true},
	"greeting": {send: prepending(said("Welcome to our help desk. I can track parcels and book returns."))},
	"example": {send: prepending(
		asked("Can I return a lamp?"), said("Yes, you can return the lamp within thirty days, with its receipt."))},
	"clock in the system prompt": {send: func(history []chatMessage) []chatMessage {
		return slices.Insert(history, 0, chatMessage{role: "system", text: fmt.Sprint("It is 12:", len(history))})
	}},
	"window": {hasTools: true, send: func(history []chatMessage) []chatMessage {
		return history[max(len(history)-9, 0):]
	}},
	"short window": {send: func(history []chatMessage) []chatMessage {
		return history[max(len(history)-5, 0):]
	}},
	"summaries": {hasTools: true, send: func(history []chatMessage) []chatMessage {
		if cut := (len(history) - 5) / 8 * 8; cut > 0 {
			return slices.Replace(history, 0, cut, asked(fmt.Sprint("Summary of ", history[:cut])))
		}
		return history
	}},
	"documents": {send: func(history []chatMessage) []chatMessage {
		history[len(history)-1].text += "\nUse these sources: the terms."
		return history
	}},
	"renumbered calls": {hasTools: true, send: func(history []chatMessage) []chatMessage {
		for i := range history {
			if history[i].callID != "" {
				history[i].callID = fmt.Sprint("call_", i)
			}
		}
		return history
	}},
	"extended answers": {send: func(history []chatMessage) []chatMessage {
		for i := 1; i < len(history); i += 2 {
			history[i].text += "\nCalling tools: []"
		}
		return history
	}},
}

// trueTurn is a turn whose chat is known.
type trueTurn struct {
	turn
	number      int
	style, chat string
	began       time.Duration
	// texts holds the texts of the request and of the answer.
	texts []string
}

// newTraffic returns the turns of many chats in each style, in the order in which they began.
func newTraffic(random *rand.Rand, chatsPerStyle int) []trueTurn {
	var turns []trueTurn
	for _, styleName := range slices.Sorted(maps.Keys(clientStyles)) {
		style := clientStyles[styleName]
		for n := range chatsPerStyle {
			name := fmt.Sprintf("customer %d of %s", n, styleName)
			began := time.Duration(random.Int64N(int64(10 * time.Minute)))
			var history []chatMessage
			for _, step := range newChatScript(random, name, style.hasTools) {
				history = append(history, step.input)
				began += time.Duration(2+random.IntN(18)) * time.Second
				next := trueTurn{number: len(turns) + 1, style: styleName, chat: name, began: began}
				var elements []string
				for _, m := range append(style.send(slices.Clone(history)), step.answer) {
					elements, next.texts = append(elements, m.json()), append(next.texts, m.text)
				}
				next.turn = chat(elements...)
				turns = append(turns, next)
				history = append(history, step.answer)
			}
		}
	}
	slices.SortStableFunc(turns, func(a, b trueTurn) int { return cmp.Compare(a.began, b.began) })
	return turns
}

// groupTraffic sends each list of turns to a server of its own, and returns the turns of each conversation.
func groupTraffic(t *testing.T, servers [][]trueTurn) map[string][]trueTurn {
	conversations := make(map[string][]trueTurn)
	for _, turns := range servers {
		pipeline := newFixture(t, PipelineOptions{}).pipeline
		for _, tn := range turns {
			x := &table.Exchange{Service: tn.style}
			id := finalizeAs(x, pipeline, tn.turn, tn.number, tn.began)
			conversations[id] = append(conversations[id], tn)
		}
	}
	return conversations
}

// judgeTraffic returns the share of the turns that are in a mixed conversation, and the conversations per chat.
//
// A conversation is mixed if no single chat accounts for all its turns. A chat accounts for a stranger's turn if it has
// the same texts, such as "Hi" and "Hello!", or has sent the same request.
func judgeTraffic(all []trueTurn, conversations map[string][]trueTurn) (mixedShare, conversationsPerChat float64) {
	type chatText struct{ chat, text string }
	isKnown := make(map[chatText]bool)
	for _, tn := range all {
		for _, text := range append([]string{tn.request}, tn.texts...) {
			isKnown[chatText{tn.chat, text}] = true
		}
	}
	isForeign := func(chat string, tn trueTurn) bool {
		hasOtherText := slices.ContainsFunc(tn.texts, func(text string) bool { return !isKnown[chatText{chat, text}] })
		return hasOtherText && !isKnown[chatText{chat, tn.request}]
	}

	var logged, mixed int
	chats, pieces := make(map[string]bool), make(map[chatText]bool)
	for id, turns := range conversations {
		isAccountedFor := false
		for _, owner := range turns {
			chats[owner.chat], pieces[chatText{owner.chat, id}] = true, true
			if !slices.ContainsFunc(turns, func(tn trueTurn) bool { return isForeign(owner.chat, tn) }) {
				isAccountedFor = true
			}
		}
		logged += len(turns)
		if !isAccountedFor {
			mixed += len(turns)
		}
	}
	return float64(mixed) / float64(logged), float64(len(pieces)) / float64(len(chats))
}

// Anonymous customers share many texts. Only a missing or late turn may let a stock text join two of them, because a
// text that was logged once cannot be told from a chat's own.
func TestStrangersStayApart(t *testing.T) {
	seeds := uint64(5)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		turns := newTraffic(random, 25)

		var halves [2][]trueTurn
		arrivals := make(map[int]time.Duration)
		for _, tn := range turns {
			half := random.IntN(2)
			halves[half] = append(halves[half], tn)
			arrivals[tn.number] = tn.began + time.Duration(random.Int64N(int64(30*time.Second)))
		}
		delayed := slices.SortedStableFunc(slices.Values(turns), func(a, b trueTurn) int {
			return cmp.Compare(arrivals[a.number], arrivals[b.number])
		})

		for name, test := range map[string]struct {
			servers                           [][]trueTurn
			maxMixed, maxConversationsPerChat float64
		}{
			"in order":     {[][]trueTurn{turns}, 0, 1.6},
			"delayed":      {[][]trueTurn{delayed}, 0.04, 1.7},
			"two restarts": {slices.Collect(slices.Chunk(turns, len(turns)/3+1)), 0.04, 1.8},
			"two servers":  {halves[:], 0.04, 2.6},
			"half sampled": {halves[:1], 0.04, 1.5},
		} {
			mixed, perChat := judgeTraffic(turns, groupTraffic(t, test.servers))
			t.Logf("seed %d, %s: %.1f %% mixed, %.2f conversations per chat", seed, name, 100*mixed, perChat)
			if mixed > test.maxMixed || perChat > test.maxConversationsPerChat {
				t.Errorf("seed %d, %s: want at most %.0f %% mixed, and %.1f conversations per chat",
					seed, name, 100*test.maxMixed, test.maxConversationsPerChat)
			}
		}
	}
}
