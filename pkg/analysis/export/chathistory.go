/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"container/list"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxChatDigests is the number of recent digests that are remembered at least. A turn takes one.
	maxChatDigests = 200_000
	// maxTailBytes bounds the dialogues that wait for their previous responses.
	maxTailBytes = 64 << 20
)

// historyDigest identifies all that a model was given, within its conversation: the system prompt, the tools, the
// settings and the messages.
type historyDigest struct {
	// whole covers all messages, and each of answers those up to one of the assistant.
	whole   table.Digest
	answers []table.Digest
}

func digestHistory(d *dialogue, line chatLine) historyDigest {
	instructions, messages := d.splitInstructions()
	h := historyDigest{whole: table.NewDigest(
		string(d.scope[:]), instructions, line.Tools, line.ResponseFormat, line.ToolChoice, line.Settings)}
	for _, message := range messages {
		h.whole = h.next(message)
		if message.Role == llm.RoleAssistant {
			h.answers = append(h.answers, h.whole)
		}
	}
	return h
}

// next returns the digest of the history with one more message. It leaves out the IDs of calls, which clients replace,
// and which differ between two equal answers.
func (h *historyDigest) next(message lineMessage) table.Digest {
	parts := []llm.Part{{Text: message.Content}}
	for _, call := range message.ToolCalls {
		name, arguments := call.Function.Name, string(call.Function.Arguments)
		parts = append(parts, llm.Part{Kind: llm.PartToolCall, ToolName: name, Text: arguments})
	}
	digest := llm.Message{Role: message.Role, Parts: parts}.Digest()
	return table.NewDigest(string(h.whole[:]), message.Role, string(digest[:]))
}

// isTrained is the entry of an answer that has the weight 1 in a line.
const isTrained = -1

// answerIndex has for the digest of each answer in the output the offset of its weight, or isTrained. It remembers at
// least the last limit digests, and at most twice as many.
type answerIndex struct {
	limit        int
	recent, past map[table.Digest]int64
}

func (a *answerIndex) set(digest table.Digest, offset int64) {
	if a.recent == nil || len(a.recent) >= a.limit {
		a.past, a.recent = a.recent, make(map[table.Digest]int64)
	}
	a.recent[digest] = offset
}

func (a *answerIndex) get(digest table.Digest) (offset int64, isFound bool) {
	if offset, isFound = a.recent[digest]; !isFound {
		offset, isFound = a.past[digest]
	}
	return offset, isFound
}

// responseKey includes the conversation, and so the tenant, because a client can name any response.
type responseKey struct {
	scope table.Digest
	id    string
}

// tailQueue holds the dialogues that wait for their previous responses. The zero value is ready.
type tailQueue struct {
	// order has a *dialogue in each element, the longest waiting first. So has each slice of waiting.
	order   list.List
	waiting map[responseKey][]*list.Element
	bytes   int
}

// put adds a dialogue, and returns those that no longer fit.
func (q *tailQueue) put(d *dialogue) (evicted []*dialogue) {
	if q.waiting == nil {
		q.waiting = make(map[responseKey][]*list.Element)
	}
	key := d.previous()
	q.waiting[key] = append(q.waiting[key], q.order.PushBack(d))
	q.bytes += d.sizeBytes()
	for q.bytes > maxTailBytes {
		evicted = append(evicted, q.takeOldest()...)
	}
	return evicted
}

// take removes and returns the dialogues that wait for a response.
func (q *tailQueue) take(key responseKey) []*dialogue {
	var taken []*dialogue
	for _, element := range q.waiting[key] {
		d := q.order.Remove(element).(*dialogue)
		q.bytes -= d.sizeBytes()
		taken = append(taken, d)
	}
	delete(q.waiting, key)
	return taken
}

func (q *tailQueue) takeOldest() []*dialogue {
	return q.take(q.order.Front().Value.(*dialogue).previous())
}

func (q *tailQueue) drain() []*dialogue {
	var all []*dialogue
	for q.order.Len() > 0 {
		all = append(all, q.takeOldest()...)
	}
	return all
}

func (d *dialogue) previous() responseKey {
	return responseKey{scope: d.scope, id: d.previousResponseID}
}

func (d *dialogue) sizeBytes() int {
	const (
		dialogueBytes = 1 << 10
		itemBytes     = 128
	)

	size := dialogueBytes + len(d.instructions) + len(d.previousResponseID)
	addMessage := func(message lineMessage) {
		size += itemBytes + len(message.Content) + len(message.Reasoning) + len(message.Name) + len(message.ToolCallID)
		for _, call := range message.ToolCalls {
			size += itemBytes + len(call.ID) + len(call.Function.Name) + len(call.Function.Arguments)
		}
	}
	for _, message := range d.messages {
		addMessage(message)
	}
	for _, answer := range d.answers {
		addMessage(answer.message)
	}
	for _, tool := range d.tools {
		size += itemBytes + len(tool.Name) + len(tool.Description) + len(tool.Schema)
	}
	return size
}
