/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package transcript turns the exchanges of a conversation into turns that can be read from top to bottom.
//
// A chat client resends the whole history in each request, and the result of a tool call arrives only with a later
// request. A [Builder] removes the repetition, and puts each result with its call. It leaves out only what an earlier
// turn has. It does no I/O.
package transcript

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

const (
	// maxThreads limits the separate chat histories that are tracked in one conversation, such as one per sub-agent.
	maxThreads = 8
	// A turn is held back for its tool results until this many turns or bytes are queued. A result that arrives later is
	// shown as input of the turn that carries it.
	maxQueuedTurns = 100
	maxQueuedBytes = 16 << 20
)

// Builder converts the exchanges of one conversation, oldest first, into turns. It tracks up to eight histories, and
// holds turns back until their tool results arrive. The zero value is ready. It is not safe for concurrent use.
type Builder struct {
	// Skipped is the number of exchanges before the first one that is added. It only shifts the numbers of the turns.
	Skipped int

	cache contents.HistoryCache
	added int
	// threads is ordered newest first.
	threads     []*thread
	queue       []queuedTurn
	queuedBytes int
}

type queuedTurn struct {
	*Turn
	bytes int
}

// Add takes the next exchange, which must have all columns and must not be modified afterwards. It returns the turns
// that have become final, in order.
func (b *Builder) Add(x *table.Exchange) []*Turn {
	b.added++
	turn := &Turn{Number: b.Skipped + b.added, Exchange: table.ShortColumns.Apply(x)}
	decoder := x.Decoder()
	turn.setOutput(x, decoder)

	body := x.RequestBody()
	resultBytes := 0
	switch {
	case len(body.Data) == 0 && (x.RequestOmitted != "" || x.RequestBytes == nil):
		turn.Relation = Unknown
		if isChat(decoder) {
			b.addUnknown(turn)
		}
	case isChat(decoder):
		resultBytes = b.addChat(turn, b.cache.Request(decoder, body))
	default:
		turn.setStandaloneInput(contents.Request(decoder, body))
	}

	queued := queuedTurn{Turn: turn, bytes: turn.sizeBytes() + resultBytes}
	b.queue = append(b.queue, queued)
	b.queuedBytes += queued.bytes
	return b.release()
}

// Flush ends the conversation, and returns the remaining turns.
func (b *Builder) Flush() []*Turn {
	b.threads = nil
	return b.release()
}

func (b *Builder) release() []*Turn {
	var released []*Turn
	for len(b.queue) > 0 {
		first := b.queue[0]
		isFull := len(b.queue) > maxQueuedTurns || b.queuedBytes > maxQueuedBytes
		isWaiting := slices.ContainsFunc(b.threads, func(t *thread) bool { return t.awaitsResults(first.Turn) })
		if isWaiting && !isFull {
			break
		}
		for _, t := range b.threads {
			t.forgetCalls(first.Turn)
		}
		b.queue = slices.Delete(b.queue, 0, 1)
		b.queuedBytes -= first.bytes
		released = append(released, first.Turn)
	}
	return released
}

// isChat reports whether an exchange is a chat. An unknown LLM operation counts, as KServe's logger sends no path.
func isChat(decoder payload.Decoder) bool {
	operation := decoder.Operation()
	isAmbiguous := operation == payload.OperationNone && decoder.Family() == payload.FamilyLLM
	return operation == payload.OperationChat || isAmbiguous
}

// addUnknown appends a turn without a stored request body to the latest thread, so that later tool results can still be
// matched to its calls.
func (b *Builder) addUnknown(turn *Turn) {
	if len(b.threads) == 0 {
		b.threads = []*thread{{}}
	}
	b.threads[0].addAnswer(turn)
}

// addChat adds a chat request, and returns the size of the tool results that it attached to earlier turns.
func (b *Builder) addChat(turn *Turn, request payload.Payload) (resultBytes int) {
	next := newThread(request)
	next.hasGap = turn.Exchange.RequestOmitted == table.OmittedHistory
	parent, diff := b.findParent(next)
	turn.IsTruncated = turn.IsTruncated || request.Truncated
	turn.Relation, turn.Dropped = diff.relation, diff.dropped
	if diff.relation == Edited && slices.EqualFunc(parent.question(), next.items, item.equal) {
		turn.Relation, turn.Dropped = Restarts, 0
	}
	// A side request, such as one to generate a title, may repeat a chat's first messages under another system prompt.
	// Start a new thread for such a request.
	hasAnswers := diff.lastInput > 0
	repeatsWithOtherTools := turn.Relation == Repeats && !slices.Equal(parent.tools, next.tools)
	isAlike := turn.Relation == Edited || repeatsWithOtherTools
	if isAlike && !hasAnswers && !parent.hasInstructions(next.instructions) {
		parent, diff = &thread{}, difference{relation: Starts}
		turn.Relation, turn.Dropped = Starts, 0
	}
	turn.Parent, turn.IsWarmUp = parent.lastTurn, request.IsWarmUp
	turn.setSettings(parent, next)

	input := inputBuilder{turn: turn, parent: parent, diff: diff}
	input.build(next.items)
	if len(request.Messages) == 0 && request.Text != "" && !next.isStateful {
		turn.Input = textMessages(llm.RoleUser, request.Text)
	}
	next.addAnswer(turn)

	// Keep the parent thread if it can still be continued: after an edit, if the server stores its response, or if this
	// may be a side request with other instructions or tools.
	mayBranch := next.isStateful || turn.HasNewInstructions || turn.HasNewTools
	onlyContinues := diff.relation == Continues && !mayBranch
	isReplaced := diff.relation == Repeats || onlyContinues
	parent.isContinued = parent.isContinued || diff.relation == Continues
	if isReplaced {
		b.threads = slices.DeleteFunc(b.threads, func(t *thread) bool { return t == parent })
	}
	b.threads = slices.Insert(b.threads[:min(len(b.threads), maxThreads-1)], 0, next)
	return input.resultBytes
}

// findParent returns the thread that has the most in common with a request, or an empty one.
func (b *Builder) findParent(next *thread) (*thread, difference) {
	if next.isStateful {
		return b.findStoredParent(next)
	}
	parent, best := &thread{}, difference{relation: Starts}
	for _, candidate := range b.threads {
		diff := compare(candidate, next)
		// Skip a candidate that a later turn has already continued, if the request does not resend the candidate's answer.
		// Such a request edits the later turn's history instead, as when a client compacts it.
		isOutdated := candidate.isContinued && len(diff.repeated) == 0
		if diff.score > best.score && !isOutdated {
			parent, best = candidate, diff
		}
	}
	return parent, best
}

// findStoredParent is findParent for a request that sends only new messages, because the server stores the history.
func (b *Builder) findStoredParent(next *thread) (*thread, difference) {
	for _, candidate := range b.threads {
		isSameState := candidate.isStateful && candidate.previousResponseID == next.previousResponseID
		// A request with the same messages as the candidate is a retry only if the candidate failed, or if both name the
		// same previous response. Otherwise the server appends the messages to its history again.
		mayRepeat := next.previousResponseID != "" || candidate.hasFailed
		switch {
		case isSameState && mayRepeat && slices.EqualFunc(candidate.items, next.items, item.equal):
			return candidate, difference{relation: Repeats, prefix: len(next.items)}
		case next.previousResponseID == "", next.previousResponseID == candidate.responseID:
			return candidate, difference{relation: Continues}
		}
	}
	return &thread{}, difference{relation: Resumes}
}

// setSettings records the instructions and tools if they have changed.
func (t *Turn) setSettings(parent, next *thread) {
	if next.isStateful && len(next.instructions) == 0 {
		next.instructions = parent.instructions
	}
	t.HasNewInstructions = !parent.hasInstructions(next.instructions)
	if t.HasNewInstructions {
		t.Instructions = convertMessages(next.instructions)
	}

	if next.inheritsTools {
		next.tools = parent.tools
	}
	t.HasNewTools = !slices.Equal(parent.tools, next.tools)
	if t.HasNewTools {
		for _, tool := range next.tools {
			t.Tools = append(t.Tools, Tool{Name: tool.Name, Description: tool.Description, Definition: tool.Definition})
		}
	}
}

func (t *Turn) setOutput(x *table.Exchange, decoder payload.Decoder) {
	body := x.ResponseBody()
	if len(body.Data) == 0 {
		return
	}
	response := contents.Response(decoder, body)
	t.IsTruncated = response.Truncated
	t.Error = response.ErrorMessage
	t.Output = convertMessages(response.Messages)
	switch {
	case len(t.Output) > 0 || t.Error != "":
	case x.LacksOutput():
		t.Error = cmp.Or(llmtext.ErrorMessage(body.Data), response.Text)
	default:
		t.Output = textMessages(llm.RoleAssistant, response.Text)
	}

	// Attach the results of server-side tools, which are in the response itself, to their calls.
	for i := range t.Output {
		var calls pendingCalls
		message := &t.Output[i]
		message.Parts = slices.DeleteFunc(message.Parts, func(part *Part) bool {
			if part.Kind == ToolCall {
				calls.add(t, part)
			}
			return part.Kind == ToolResult && calls.resolve(part, t)
		})
	}
}

// setStandaloneInput sets the input of a turn that is not a chat. For an MCP tool call, the output becomes its result.
func (t *Turn) setStandaloneInput(request payload.Payload) {
	t.Relation = Standalone
	t.IsTruncated = t.IsTruncated || request.Truncated
	t.Input = convertMessages(request.Messages)
	if len(t.Input) == 0 {
		t.Input = textMessages(llm.RoleUser, request.Text)
		return
	}

	call := t.Input[0].Parts[0]
	if request.ToolName != "" && call.Kind == ToolCall && len(t.Output) == 1 {
		var lines []string
		for _, part := range t.Output[0].Parts {
			lines = append(lines, part.Text)
		}
		call.Result = &Result{Text: strings.Join(lines, "\n"), Turn: t.Number, Key: t.Exchange.Key()}
		call.Result.IsError = t.Exchange.HasFailed()
		t.Output = nil
	}
}

func convertMessages(messages []llm.Message) []Message {
	var converted []Message
	for _, message := range messages {
		parts := make([]*Part, len(message.Parts))
		for i, part := range message.Parts {
			parts[i] = newPart(part)
		}
		converted = append(converted, Message{Role: message.Role, Parts: parts})
	}
	return converted
}

func textMessages(role, text string) []Message {
	if text == "" {
		return nil
	}
	return []Message{{Role: role, Parts: []*Part{{Kind: Text, Text: text}}}}
}
