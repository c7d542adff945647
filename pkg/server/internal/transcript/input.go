/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package transcript

import (
	"cmp"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// inputBuilder distributes the new items of a request: results to their calls, and the rest to the input of its turn.
type inputBuilder struct {
	turn   *Turn
	parent *thread
	diff   difference

	// ownCalls are the tool calls of the latest assistant message in the input.
	ownCalls pendingCalls
	// resultBytes is the size of the results that went to earlier turns.
	resultBytes int
	lastMessage int
}

func (b *inputBuilder) build(items []item) {
	for i := b.diff.prefix; i < len(items); i++ {
		current := items[i]
		if i > 0 && current.role == llm.RoleAssistant && items[i-1].role != llm.RoleAssistant {
			b.ownCalls = nil
		}
		if call, isRepeated := b.diff.repeated[i]; isRepeated {
			b.parent.calls.rename(call, current.part.ToolCallID)
			continue
		}

		part := newPart(current.part)
		if part.Kind == ToolResult && b.resolve(part, i) {
			continue
		}
		if part.Kind == ToolCall {
			b.ownCalls.add(b.turn, part)
		}
		for _, reasoning := range current.reasoning {
			b.append(llm.RoleAssistant, current.message, newPart(reasoning))
		}
		b.append(current.role, current.message, part)
	}
	b.nameResults(items)
}

func (b *inputBuilder) resolve(result *Part, index int) bool {
	if b.ownCalls.resolve(result, b.turn) {
		return true
	}
	// A changed result in the middle of a history belongs to an older call, even if the ID or name is the same.
	isOlder := b.diff.relation == Edited && index < b.diff.lastInput
	if isOlder || !b.parent.calls.resolve(result, b.turn) {
		return false
	}
	b.resultBytes += len(result.Text)
	return true
}

func (b *inputBuilder) append(role string, message int, part *Part) {
	input := b.turn.Input
	if last := len(input) - 1; last >= 0 && b.lastMessage == message && input[last].Role == role {
		input[last].Parts = append(input[last].Parts, part)
		return
	}
	b.turn.Input = append(input, Message{Role: role, Parts: []*Part{part}})
	b.lastMessage = message
}

// nameResults looks up the tools of the results that remain in the input.
func (b *inputBuilder) nameResults(items []item) {
	var names map[string]string
	for _, part := range b.turn.Parts() {
		if part.Kind != ToolResult || part.ToolCallID == "" {
			continue
		}
		if names == nil {
			names = make(map[string]string)
			for _, item := range items {
				if item.part.Kind == llm.PartToolCall {
					names[item.part.ToolCallID] = item.part.ToolName
				}
			}
		}
		part.ToolName = cmp.Or(part.ToolName, names[part.ToolCallID])
	}
}

// pendingCalls are the calls that can get a result, in order.
type pendingCalls []pendingCall

type pendingCall struct {
	turn *Turn
	part *Part
	// id is the ID that the client uses. Some give a call a new one.
	id       string
	appended int
}

// maxAppendedParts bounds how often the text of a result is copied. Further parts remain in the input.
const maxAppendedParts = 100

func (c *pendingCalls) add(turn *Turn, part *Part) {
	if len(*c) < maxAnswerParts {
		*c = append(*c, pendingCall{turn: turn, part: part, id: part.ToolCallID})
	}
}

func (c pendingCalls) rename(part *Part, id string) {
	if part == nil || id == "" {
		return
	}
	if i := slices.IndexFunc(c, func(call pendingCall) bool { return call.part == part }); i >= 0 {
		c[i].id = id
	}
}

// resolve gives a result to the first call without one that it fits: by ID, or else by the name of the tool, or else by
// order. A further part of a result with an ID is appended. It reports whether there is such a call.
func (c pendingCalls) resolve(result *Part, current *Turn) bool {
	for _, call := range c {
		if call.part.Result == nil && call.fits(result) {
			call.part.Result = &Result{Text: result.Text, Turn: current.Number}
			if call.turn != current && call.turn.Exchange.DurationMS != nil && call.turn.Number == current.Parent {
				gap := current.Exchange.Time.Time().Sub(call.turn.End())
				call.turn.ToolsMS = new(max(gap.Milliseconds(), 0))
			}
			return true
		}
	}
	for i, call := range slices.Backward(c) {
		earlier := call.part.Result
		isFromCurrent := earlier != nil && earlier.Turn == current.Number
		if isFromCurrent && call.id != "" && call.id == result.ToolCallID && call.appended < maxAppendedParts {
			earlier.Text += "\n" + result.Text
			c[i].appended++
			return true
		}
	}
	return false
}

func (c pendingCall) fits(result *Part) bool {
	call := llm.Part{ToolCallID: c.id, ToolName: c.part.ToolName}
	return llm.Part{ToolCallID: result.ToolCallID, ToolName: result.ToolName}.Answers(call)
}
