/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// link is what a request says about its conversation.
type link struct {
	kind   linkKind
	digest table.Digest
}

// linkKind is zero for a request that is not a chat, or that has no user message.
type linkKind int

const (
	// linkComplete identifies the conversation: by an opening turn with its answer, or by a server-side ID.
	linkComplete linkKind = iota + 1
	// linkPrevious has a previous_response_id.
	linkPrevious
	// linkQuestion has the question of an opening turn, which the response answers.
	linkQuestion
	// linkPrefill is linkQuestion with an answer that begins in the request, and continues in the response.
	linkPrefill
)

func newLink(request payload.Payload) link {
	if request.Operation != payload.OperationChat {
		return link{}
	}
	if id := request.ServerConversationID; id != "" && id != table.RedactedValue {
		return link{kind: linkComplete, digest: table.NewDigest("conversation", id)}
	}
	if id := request.PreviousResponseID; id != "" && id != table.RedactedValue {
		return link{kind: linkPrevious, digest: responseDigest(id)}
	}

	opening := findOpening(request)
	switch {
	case !opening.hasQuestion:
		return link{}
	case opening.isAnswered:
		return link{kind: linkComplete, digest: turnDigest(opening.question, digestAnswer(opening.answer))}
	case len(opening.answer) > 0:
		return link{kind: linkPrefill, digest: opening.question}
	default:
		return link{kind: linkQuestion, digest: opening.question}
	}
}

// answer is what a response contributes to an opening turn.
type answer struct {
	digest table.Digest
	exists bool
}

// newAnswer takes the first of several choices, because the response does not show which one the client will keep.
func newAnswer(prefill []llm.Part, response payload.Payload) answer {
	var result answer
	if len(response.Messages) == 0 || response.ErrorType != "" {
		return result
	}
	if parts := answerParts(response.Protocol, response.Messages[0]); len(parts) > 0 {
		result.digest = digestAnswer(append(prefill, parts...))
		result.exists = true
	}
	return result
}

func responseDigest(responseID string) table.Digest {
	return table.NewDigest("response", responseID)
}

func turnDigest(question, answer table.Digest) table.Digest {
	return table.NewDigest("turn", string(question[:])+string(answer[:]))
}

// opening is the first turn in the messages of a request.
type opening struct {
	// question is the digest of all user messages before the answer.
	question    table.Digest
	hasQuestion bool
	// answer has the texts and tool calls of the assistant's messages that follow.
	answer []llm.Part
	// isAnswered is true if the history continues after the answer.
	isAnswered bool
}

// findOpening ignores system prompts, which vary with the date or the client's state, and the assistant's greeting.
func findOpening(request payload.Payload) opening {
	var result opening
	question := llm.Message{Role: llm.RoleUser}
	for _, message := range request.Messages {
		if message.Role == llm.RoleAssistant && result.hasQuestion {
			result.answer = append(result.answer, answerParts(request.Protocol, message)...)
			continue
		}
		if message.Role != llm.RoleAssistant && len(result.answer) > 0 {
			result.isAnswered = true
			break
		}
		if message.Role == llm.RoleUser {
			result.hasQuestion = true
			text := withoutElements(message.Text(), "system-reminder")
			question.Parts = append(question.Parts, llm.Part{Text: text})
		}
	}
	result.question = digestMessage(question)
	return result
}

// answerParts returns the parts of a message that every client sends back: its texts and its tool calls.
func answerParts(protocol payload.Protocol, message llm.Message) []llm.Part {
	var parts []llm.Part
	for _, part := range message.Parts {
		if !protocol.AssignsCallIDs() {
			part.ToolCallID = ""
		}
		isText := part.Kind == llm.PartText && llm.NormalForm(llm.RoleAssistant, part) != ""
		if isText || part.Kind == llm.PartToolCall {
			parts = append(parts, part)
		}
	}
	return parts
}

// digestAnswer includes the IDs of tool calls, because nothing else tells apart two runs that begin with the same call.
// A client that replaces them only splits off its first turn, which hides nothing, whereas joining two runs hides the
// answer of one.
func digestAnswer(parts []llm.Part) table.Digest {
	return digestMessage(llm.Message{Role: llm.RoleAssistant, Parts: parts})
}

func digestMessage(message llm.Message) table.Digest {
	digest := message.Digest()
	return table.Digest(digest[:])
}

// withoutElements removes each <name>...</name> from a text.
func withoutElements(text, name string) string {
	var kept strings.Builder
	for {
		before, rest, _ := strings.Cut(text, "<"+name+">")
		_, after, isClosed := strings.Cut(rest, "</"+name+">")
		if !isClosed {
			return kept.String() + text
		}
		kept.WriteString(before)
		text = after
	}
}
