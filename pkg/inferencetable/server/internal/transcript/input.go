/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package transcript

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// inputBuilder distributes the new items of a request: results to their calls, and the rest to the input of its turn.
type inputBuilder struct {
	turn   *Turn
	parent *thread
	diff   difference

	// ownCalls are the tool calls of the latest assistant message in the input.
	ownCalls pendingCalls
	// resultBytes is the total size of the tool results that were attached to the calls of earlier turns.
	resultBytes int
	lastMessage int
}

func (b *inputBuilder) build(items []item) {
	for _, result := range b.diff.textResults {
		result.call.setResult(result.text, b.turn)
		b.resultBytes += len(result.text)
	}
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
		if rest, isRemainder := b.diff.remainders[i]; isRemainder {
			if current.role == llm.RoleAssistant {
				current.role = RoleClient
			}
			if part.Text = rest; rest != "" {
				b.append(current.role, current.message, part)
			}
			continue
		}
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
	b.turn.Input = separateInserted(b.turn.Input)
}

// separateInserted splits each user message into what the user wrote, and the context and tool results that the client
// inserted. See [llmtext.SplitInserted].
func separateInserted(input []Message) []Message {
	var separated []Message
	add := func(role string, kind Kind, text string) {
		if text != "" {
			separated = append(separated, Message{Role: role, Parts: []*Part{{Kind: kind, Text: text}}})
		}
	}
	// Merge adjacent context blocks. joined is the text of the latest merged block, which ends at index joinedEnd.
	var joined strings.Builder
	joinedEnd := -1
	for _, message := range input {
		own, results, context := message.splitInserted()
		if results == "" && context == "" {
			separated = append(separated, message)
			continue
		}
		if context != "" {
			if joinedEnd == len(separated) {
				separated = separated[:joinedEnd-1]
				joined.WriteString("\n\n")
			} else {
				joined.Reset()
			}
			joined.WriteString(context)
			add(message.Role, Context, joined.String())
			joinedEnd = len(separated)
		}
		add(llm.RoleTool, Text, results)
		add(message.Role, Text, own)
	}
	return separated
}

// splitInserted applies [llmtext.SplitInserted] to a text-only user or client message. Otherwise it returns empty strings.
func (m Message) splitInserted() (own, results, context string) {
	isInput := m.Role == llm.RoleUser || m.Role == RoleClient
	var texts []string
	for _, part := range m.Parts {
		if part.Kind != Text || !isInput {
			return "", "", ""
		}
		texts = append(texts, part.Text)
	}
	return llmtext.SplitInserted(texts...)
}

func (b *inputBuilder) resolve(result *Part, index int) bool {
	if b.ownCalls.resolve(result, b.turn) {
		return true
	}
	// In an edited history, a tool result before the assistant's last message answers an older call. Do not attach it to
	// a pending call, even one with the same ID or tool name.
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

// nameResults fills in the tool names of results that were not attached to a call, by finding their IDs in items.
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

// pendingCalls lists, in order, the tool calls to which a result can still be attached.
type pendingCalls []pendingCall

type pendingCall struct {
	turn *Turn
	part *Part
	// id is the call ID that the client uses. Some clients replace the model's ID.
	id       string
	appended int
}

// maxAppendedParts limits the parts that are joined into one tool result, because each append copies the text.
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

// resolve attaches a tool result to its call (see [llmtext.Fit]), and returns false if no call matches. Further parts
// with the same call ID are appended.
func (c pendingCalls) resolve(result *Part, current *Turn) bool {
	best, bestFit := 0, 0
	for i, call := range c {
		if fit := call.fit(result); call.part.Result == nil && fit > bestFit {
			best, bestFit = i, fit
		}
	}
	if bestFit > 0 {
		c[best].setResult(result.Text, current)
		c[best].part.Result.IsError = result.IsError
		return true
	}
	for i, call := range slices.Backward(c) {
		earlier := call.part.Result
		isFromCurrent := earlier != nil && earlier.Turn == current.Number
		if isFromCurrent && call.id != "" && call.id == result.ToolCallID && call.appended < maxAppendedParts {
			earlier.Text += "\n" + result.Text
			earlier.IsError = earlier.IsError || result.IsError
			c[i].appended++
			return true
		}
	}
	return false
}

func (c pendingCall) setResult(text string, current *Turn) {
	c.part.Result = &Result{Text: text, Turn: current.Number, Key: current.Exchange.Key()}
	if c.turn != current && c.turn.Exchange.DurationMS != nil && c.turn.Number == current.Parent {
		gap := current.Exchange.Time.Time().Sub(c.turn.End())
		c.turn.ToolsMS = new(max(gap.Milliseconds(), 0))
	}
}

func (c pendingCall) fit(result *Part) int {
	call := llm.Part{ToolCallID: c.id, ToolName: c.part.ToolName}
	return llmtext.Fit(llm.Part{ToolCallID: result.ToolCallID, ToolName: result.ToolName}, call)
}
