/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// historyDigest identifies all that a model was given, within its conversation: the system prompt, the tools, the
// settings and the messages.
type historyDigest struct {
	// whole covers all messages. answers[i] covers the messages up to the assistant's i-th answer.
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
