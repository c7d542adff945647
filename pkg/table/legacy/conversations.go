/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"maps"
	"slices"
	"strings"
)

// Conversations puts together the exchanges of a conversation, and those of a user's session. It takes and gives the newest
// first.
//
// Without a session, chat clients send the whole conversation again with each request. So an exchange goes on in the next one that
// was told its question and its answer. Two people may ask the same and get the same answer. If it isn't clear in which one an
// exchange goes on, or which one of two goes on, it stays alone.
func Conversations(exchanges []*Exchange) (conversations [][]*Exchange) {
	turns := make([]turn, len(exchanges))
	for i, x := range exchanges {
		turns[i] = turnOf(x)
	}
	type session struct{ namespace, user, id string }
	type claim struct {
		next             int
		question, answer string
	}
	goesOn, newest, claims := make([]int, len(turns)), make(map[session]int), make(map[claim]int)
	for i, t := range turns {
		goesOn[i] = next(turns, i)
		claims[claim{goesOn[i], t.question, t.answer}]++
		of := session{t.Namespace, t.User, t.Session}
		if _, known := newest[of]; !known {
			newest[of] = i
		}
		if t.Session != "" {
			goesOn[i] = newest[of]
		}
	}
	place := make([]int, len(turns))
	for i, t := range turns {
		isClear := t.Session != "" || claims[claim{goesOn[i], t.question, t.answer}] == 1
		if goesOn[i] != i && isClear {
			place[i] = place[goesOn[i]]
		} else {
			place[i] = len(conversations)
			conversations = append(conversations, nil)
		}
		conversations[place[i]] = append(conversations[place[i]], t.Exchange)
	}
	return conversations
}

// next returns the place of the exchange in which an older one goes on, or its own.
func next(turns []turn, older int) int {
	next := older
	for newer := older - 1; newer >= 0; newer-- {
		switch {
		case !turns[newer].follows(&turns[older]):
		case next == older:
			next = newer
		case !turns[newer].follows(&turns[next]):
			return older
		}
	}
	return next
}

// turn is an exchange as a later request of the same conversation tells it.
type turn struct {
	*Exchange
	question, answer string
	// told are the messages that came before the question.
	told map[string]bool
}

func turnOf(x *Exchange) turn {
	t := turn{x, "user: " + strings.TrimSpace(x.Input), "assistant: " + strings.TrimSpace(x.Output), make(map[string]bool)}
	for begin, at := 0, 0; begin < len(x.Context); {
		const between = "\n\n"
		end := strings.Index(x.Context[at:], between)
		if end < 0 {
			at = len(x.Context)
		} else if at += end + len(between); !slices.ContainsFunc(roles, func(role string) bool { return strings.HasPrefix(x.Context[at:], role) }) {
			continue // Messages have empty lines, too.
		}
		t.told[strings.TrimSpace(x.Context[begin:at])] = true
		begin = at
	}
	return t
}

// roles are how messages begin in a context.
var roles = []string{"user: ", "assistant: ", "tool: ", "system: ", "developer: "}

// follows reports whether an exchange was told another one.
func (t *turn) follows(older *turn) bool {
	return t.told[older.answer] && (t.question == older.question || t.told[older.question]) && t.Session == "" && older.Session == "" &&
		t.User == older.User && t.Namespace == older.Namespace && t.Service == older.Service && maps.Equal(t.Metadata, older.Metadata)
}
