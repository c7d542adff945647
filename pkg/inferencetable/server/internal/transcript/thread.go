/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package transcript

import (
	"slices"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// maxAnswerParts limits a thread's stored response parts and pending calls, which grow if request bodies are missing.
const maxAnswerParts = 2000

// thread is one history: its last known request, and what the model has answered since.
type thread struct {
	instructions []llm.Message
	tools        []llm.Tool
	items        []item
	// lastQuestion is the index of the user's last item, if there is one.
	lastQuestion int
	// hasGap is true if the sidecar has omitted a run of items, at an unknown position: see [table.OmittedHistory].
	hasGap bool
	// isStateful is true if the server stores the earlier messages.
	isStateful         bool
	previousResponseID string
	// inheritsTools is set if the request continues an Anthropic thread without listing tools, so the parent's apply.
	inheritsTools bool
	// isWarmUp is true if the request only prepares the next request, which need not repeat any of its items.
	isWarmUp bool

	lastTurn   int
	responseID string
	hasFailed  bool
	// isContinued is true once a later turn has added to the history.
	isContinued bool
	// answer is the model's output since the last known request. The next request is expected to resend it as history.
	answer []answerPart
	calls  pendingCalls
}

// item is a text, a call or a result in a history. Histories are compared by item, because clients regroup the parts of
// messages, and drop old reasoning.
type item struct {
	itemKey
	// reasoning holds the reasoning parts that came directly before this item. Comparisons ignore them.
	reasoning []llm.Part
	// message is the index of the item's message in its request.
	message int
}

type itemKey struct {
	role string
	part llm.Part
}

func (i item) equal(other item) bool {
	return i.itemKey == other.itemKey || i.stableKey() == other.stableKey()
}

// isResentAs reports whether a later history has a question without the text that the client had added to it. Spring AI
// 2.0.2 adds retrieved documents only to the newest question.
func (i item) isResentAs(later item) bool {
	areQuestions := i.role == llm.RoleUser && later.role == llm.RoleUser
	return areQuestions && later.part.Text != "" && strings.Contains(i.part.Text, later.part.Text)
}

// stableKey omits what can change between two requests: media, and call IDs that a client counts.
func (i item) stableKey() itemKey {
	part := withoutMedia(i.part)
	if !llmtext.HasRandomID(part) {
		part.ToolCallID = ""
	}
	return itemKey{i.role, part}
}

// withoutMedia cuts base64 media, so that a part equals its copy in a later request that exceeded the size limit.
func withoutMedia(part llm.Part) llm.Part {
	part.Text = llmtext.CutMedia(part.Text)
	return part
}

// answerPart is a part of a response in its [llmtext.NormalForm].
type answerPart struct {
	text string
	// call is the tool call that this part represents, or nil for a text.
	call *Part
}

func newThread(request payload.Payload) *thread {
	t := &thread{tools: request.Tools, previousResponseID: request.PreviousResponseID, isWarmUp: request.IsWarmUp}
	t.isStateful = t.previousResponseID != "" || request.ServerConversationID != ""
	t.inheritsTools = t.isStateful && request.Protocol == payload.ProtocolAnthropic && len(t.tools) == 0
	t.items = make([]item, 0, 2*len(request.Messages))

	var reasoning []llm.Part
	for i, message := range request.Messages {
		switch {
		case message.Role == "tools":
			continue
		case len(t.items) == 0 && isInstruction(message.Role):
			t.instructions = append(t.instructions, message)
			continue
		}
		for _, part := range message.Parts {
			if part.Kind == llm.PartReasoning {
				reasoning = append(reasoning, part)
				continue
			}
			if message.Role == llm.RoleUser {
				t.lastQuestion = len(t.items)
			}
			t.items = append(t.items, item{itemKey: itemKey{message.Role, part}, reasoning: reasoning, message: i})
			reasoning = nil
		}
	}
	for _, part := range reasoning {
		t.items = append(t.items, item{itemKey: itemKey{llm.RoleAssistant, part}, message: len(request.Messages)})
	}
	return t
}

func isInstruction(role string) bool {
	switch role {
	case llm.RoleSystem, "developer", "documents", "prediction", "suffix":
		return true
	}
	return false
}

func (t *thread) hasInstructions(instructions []llm.Message) bool {
	isSamePart := func(a, b llm.Part) bool { return withoutMedia(a) == withoutMedia(b) }
	return slices.EqualFunc(t.instructions, instructions, func(a, b llm.Message) bool {
		return a.Role == b.Role && slices.EqualFunc(a.Parts, b.Parts, isSamePart)
	})
}

// addAnswer makes turn the thread's latest turn, and records its output and its unanswered tool calls.
func (t *thread) addAnswer(turn *Turn) {
	t.lastTurn, t.responseID, t.hasFailed = turn.Number, turn.Exchange.ResponseID, turn.Exchange.LacksOutput()
	for _, message := range turn.Output {
		for _, part := range message.Parts {
			switch part.Kind {
			case Text:
				t.addAnswerPart(llm.Part{Kind: llm.PartText, Text: part.Text}, nil)
			case ToolResult:
				t.addAnswerPart(llm.Part{Kind: llm.PartToolResult, Text: part.Text}, nil)
			case ToolCall:
				t.addAnswerPart(llm.Part{Kind: llm.PartToolCall, ToolName: part.ToolName, Text: part.Text}, part)
				if part.Result == nil {
					t.calls.add(turn, part)
				} else {
					t.addAnswerPart(llm.Part{Kind: llm.PartToolResult, Text: part.Result.Text}, nil)
				}
			case Reasoning:
			}
		}
	}

	size := 0
	for i, part := range slices.Backward(t.answer) {
		size += len(part.text)
		if size > maxQueuedBytes || len(t.answer)-i > maxAnswerParts {
			t.answer = slices.Delete(t.answer, 0, i+1)
			break
		}
	}
}

func (t *thread) addAnswerPart(part llm.Part, call *Part) {
	t.answer = append(t.answer, answerPart{text: llmtext.NormalForm(llm.RoleAssistant, withoutMedia(part)), call: call})
}

func (t *thread) awaitsResults(turn *Turn) bool {
	return slices.ContainsFunc(t.calls, func(call pendingCall) bool {
		return call.turn == turn && call.part.Result == nil
	})
}

// question returns the items before the assistant's first item, or nil if the assistant has not spoken.
func (t *thread) question() []item {
	for i, current := range t.items {
		if current.role == llm.RoleAssistant {
			return t.items[:i]
		}
	}
	return nil
}

// forgetCalls drops a turn's pending calls, so that late results cannot modify a turn that was already returned.
func (t *thread) forgetCalls(turn *Turn) {
	t.calls = slices.DeleteFunc(t.calls, func(call pendingCall) bool { return call.turn == turn })
}

// difference is how the items of a request differ from a thread.
type difference struct {
	relation Relation
	// score grows with the overlap between the request and the thread. It is 0 without overlap.
	score   int
	dropped int
	// The first prefix items, and the items in repeated, are already in the thread. repeated maps an item's index to the
	// tool call that the item resends, or to nil for other items.
	prefix   int
	repeated map[int]*Part
	// remainders maps an item's index to the text that is left after removing a resent answer or a tool result.
	remainders  map[int]string
	textResults []textResult
	// lastInput is the index just after the assistant's last item.
	lastInput int
}

// textResult is a tool result that the client sent as the text of a user message.
type textResult struct {
	call pendingCall
	text string
}

func compare(old, next *thread) difference {
	items := next.items
	d := difference{
		relation: Continues, repeated: make(map[int]*Part), remainders: make(map[int]string), lastInput: len(items),
	}
	for d.lastInput > 0 && items[d.lastInput-1].role != llm.RoleAssistant {
		d.lastInput--
	}
	for i := range min(len(old.items), len(items)) {
		// A shorter question that no answer follows is an edit.
		isAnsweredQuestion := i == old.lastQuestion && i < d.lastInput && old.items[i].isResentAs(items[i])
		if !isAnsweredQuestion && !old.items[i].equal(items[i]) {
			break
		}
		d.prefix++
	}
	isExtension := d.prefix == len(old.items)
	if !isExtension {
		isExtension = d.skipGap(old, next)
	}

	switch {
	case !isExtension && next.hasGap:
		// An edit by the client cannot be told from the sidecar's gap, so none is reported.
		d.findKept(old.items, items, old.lastQuestion)
		d.dropped = 0
	case !isExtension:
		d.relation = Edited
		d.findKept(old.items, items, old.lastQuestion)
	case d.prefix == len(items):
		d.relation = Repeats
	}
	d.findAnswer(old.answer, items)
	d.findTextResults(old, items)
	if len(d.textResults) > 0 && d.lastInput <= d.prefix {
		// The client has rewritten the model's turns as a user message, as ADK does for the next AI agent.
		d.relation, d.dropped = Continues, 0
	}

	d.score = 2 * (d.prefix + len(d.repeated))
	if d.relation == Edited {
		// Always show the last input, even if an earlier request already contained it.
		d.prefix = min(d.prefix, d.lastInput)
	} else if d.score > 0 || old.isWarmUp {
		d.score++
	}
	return d
}

// skipGap extends d.prefix to the end of old, and reports whether it could. That requires that only a gap makes the
// histories differ up to there. For example, 1 2 3 4 5 6 extends 1 _ 4 5, and 1 _ 5 repeats 1 _ 4 5.
func (d *difference) skipGap(old, next *thread) bool {
	oldRest, nextRest := old.items[d.prefix:], next.items[d.prefix:]
	if old.hasGap {
		if end, isFound := findInOrder(oldRest, nextRest); isFound {
			d.prefix += end
			return true
		}
	}
	if next.hasGap {
		if end, isFound := findInOrder(nextRest, oldRest); isFound && end == len(oldRest) {
			d.prefix = len(next.items)
			return true
		}
	}
	return false
}

// findInOrder reports whether wanted is a subsequence of items, and returns the index just after its last item.
func findInOrder(wanted, items []item) (end int, isFound bool) {
	for _, current := range wanted {
		key := current.stableKey()
		index := slices.IndexFunc(items[end:], func(other item) bool { return other.stableKey() == key })
		if index < 0 {
			return 0, false
		}
		end += index + 1
	}
	return end, true
}

// findKept compares an edited chat history, items, with the earlier one, old, beyond their common prefix. It records in
// d.repeated the items that both have in the same order, and counts the other old items in d.dropped. question is
// the index of the last question in old.
func (d *difference) findKept(old, items []item, question int) {
	positions := make(map[itemKey][]int)
	for i := d.prefix; i < len(old); i++ {
		key := old[i].stableKey()
		positions[key] = append(positions[key], i)
	}
	next := d.prefix
	for i := d.prefix; i < d.lastInput; i++ {
		candidates := positions[items[i].stableKey()]
		if index, _ := slices.BinarySearch(candidates, next); index < len(candidates) {
			next = candidates[index] + 1
			d.repeated[i] = nil
		} else if question >= next && items[i].role == llm.RoleUser {
			if old[question].isResentAs(items[i]) {
				next = question + 1
				d.repeated[i] = nil
			}
			question = -1 // Only the first new text can be that question, and each search reads all its documents.
		}
	}
	d.dropped = len(old) - d.prefix - len(d.repeated)
}

// findAnswer finds the items that repeat the last response. A client may split a text, drop a piece of it, or
// append to it.
func (d *difference) findAnswer(answer []answerPart, items []item) {
	// maxMisses limits the items that may fail to match, because each of them costs a search of the whole answer.
	const maxMisses = 100

	var text strings.Builder
	calls := make(map[string][]*Part)
	for _, part := range answer {
		if part.call != nil {
			calls[part.text] = append(calls[part.text], part.call)
		} else {
			text.WriteString(part.text)
		}
	}
	unmatched := text.String()
	// The client may have appended to the last assistant item, or rewritten the answer's tool calls as text there.
	mayBeExtended := func(i int) bool { return i == d.lastInput-1 && (unmatched != "" || len(calls) > 0) }

	for i, misses := d.prefix, 0; i < d.lastInput && misses < maxMisses; i++ {
		part := items[i].part
		if _, isKept := d.repeated[i]; isKept || items[i].role != llm.RoleAssistant {
			continue
		}
		form := llmtext.NormalForm(llm.RoleAssistant, withoutMedia(part))
		if part.Kind != llm.PartToolCall {
			if _, rest, isFound := strings.Cut(unmatched, form); isFound {
				unmatched = rest
				d.repeated[i] = nil
			} else if added, isExtended := cutNormalPrefix(part.Text, unmatched); isExtended && mayBeExtended(i) {
				d.remainders[i] = added
			} else {
				misses++
			}
			continue
		}
		if candidates := calls[form]; len(candidates) > 0 {
			d.repeated[i], calls[form] = candidates[0], candidates[1:]
		}
	}
}

// cutNormalPrefix is like [strings.CutPrefix], but skips white space in text, since [llmtext.NormalForm] has removed it
// from prefix. It returns false if nothing follows the prefix.
func cutNormalPrefix(text, prefix string) (rest string, isFound bool) {
	for i, r := range text {
		if prefix == "" {
			return strings.TrimSpace(text[i:]), true
		}
		if prefix, isFound = strings.CutPrefix(prefix, string(r)); !isFound && !unicode.IsSpace(r) {
			break
		}
	}
	return "", false
}

// findTextResults pairs the last response's tool calls with results in the last user messages. Results of earlier calls
// may come first. A text that names no tool counts as the result of all calls.
func (d *difference) findTextResults(old *thread, items []item) {
	calls := slices.DeleteFunc(slices.Clone(old.calls), func(call pendingCall) bool {
		return call.part.Result != nil || call.turn.Number != old.lastTurn
	})
	first := max(d.prefix, d.lastInput)
	if slices.ContainsFunc(items[first:], func(i item) bool { return i.part.Kind == llm.PartToolResult }) {
		return
	}
	for i := len(items) - 1; i >= first && len(calls) > 0; i-- {
		result, rest, isResult := llmtext.CutResult(items[i].part.Text)
		for c := len(calls) - 1; c >= 0 && isResult; c-- {
			if calls[c].fit(newPart(result)) > 0 {
				d.textResults = append(d.textResults, textResult{call: calls[c], text: result.Text})
				d.remainders[i] = strings.TrimSpace(rest)
				calls = slices.Delete(calls, c, c+1)
				isResult = result.ToolName == ""
			}
		}
	}
}
