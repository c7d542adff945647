/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conversation

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

const (
	// maxLinkedTurns is how many of a history's latest questions and answers are used to find its conversation.
	maxLinkedTurns = payload.BriefAnswers
	// minLongAnswerBytes is the size from which an answer counts as long: about ten English words without their spaces.
	// It counts bytes, because some languages have no spaces between words.
	minLongAnswerBytes = 50
	// windowMessages is how many consecutive messages identify a point in a shortened history. Unrelated chats often
	// share two, such as "Done" and "Go on".
	windowMessages = 3
)

// history holds hashes of the earlier messages that a chat request resends. Sharing a hash does not link two requests,
// because unrelated requests share few-shot examples: a logged turn must have produced the hashed content. The tenant
// is not part of the hashes.
type history struct {
	// opening holds the digest of the first question with its answer, and then one digest per tool call in that answer.
	opening []table.Digest
	// prefixes holds cumulative digests, longest first. Each covers the first turn and the user's messages up to some
	// point. A request's longest prefix recurs in all later requests of the same chat, which links them.
	prefixes []table.Digest
	// mayBeRenumbered is true if the first answer has tool calls, but no random ID. A client may have replaced the
	// model's IDs, so that all runs with this question and these calls resend the same opening. The prefixes then begin
	// with the calls' results, and two such requests are never taken for one turn.
	mayBeRenumbered bool
	// endsWithQuestion is true if the longest prefix ends with the request. It is false in a tool call loop.
	endsWithQuestion bool
	// answers identifies the resent answers, each by the hash of a random tool call ID or of a long text. These can link
	// turns even if the client has dropped the earlier questions from the history.
	answers []table.Digest
}

func newHistory(request payload.Payload, first opening, openingDigest table.Digest) history {
	result := history{opening: []table.Digest{openingDigest}}
	calls := findCalls(first.answer)
	for _, call := range calls {
		result.opening = append(result.opening, call.evidence(first.question))
	}

	prefix := table.NewDigest("prefix", string(openingDigest[:]))
	hasRandomID := slices.ContainsFunc(calls, func(c call) bool { return c.hasRandomID })
	if len(calls) > 0 && !hasRandomID && request.Protocol.AssignsCallIDs() {
		result.mayBeRenumbered, result.endsWithQuestion = true, true
		prefix = withResults(prefix, first.later)
	}
	prefixes := []table.Digest{prefix}
	// Only group the assistant's messages here. Digests are computed later, for the last maxLinkedTurns answers.
	var answers [][]llm.Message
	start := 0
	for i, message := range first.later {
		if message.Role == llm.RoleAssistant {
			continue
		}
		if start < i {
			answers = append(answers, first.later[start:i])
			result.endsWithQuestion = false
		}
		start = i + 1
		if message.Role != llm.RoleUser {
			continue
		}
		words := llm.NormalForm(llm.RoleUser, llm.Part{Text: media.CutText(message.OwnWords())})
		if words != "" || message.Parts[0].Inexact == llm.Media {
			prefix = table.NewDigest(string(prefix[:]), words)
			prefixes = append(prefixes, prefix)
			result.endsWithQuestion = true
		}
	}

	result.prefixes = latestTurns(prefixes)
	for _, messages := range latestTurns(answers) {
		result.addAnswer(answerParts(request.Protocol, messages...))
	}
	if len(answers) < maxLinkedTurns {
		result.addAnswer(first.answer)
	}
	return result
}

// withResults extends a prefix by the tool results with which messages begin.
func withResults(prefix table.Digest, messages []llm.Message) table.Digest {
	for _, message := range messages {
		if message.Role != llm.RoleTool {
			break
		}
		text := llm.NormalForm(llm.RoleTool, llm.Part{Text: media.CutText(message.Text())})
		prefix = table.NewDigest(string(prefix[:]), text)
	}
	return prefix
}

// bridgeGap adapts h to a request that lacks older messages: see [table.OmittedHistory]. The cumulative digests of such
// a request do not identify it. They change as the gap grows, and may cover only few-shot examples. So digests of the
// opening with a window of the latest messages come first, and the newest window takes the place of the question.
func (h *history) bridgeGap(messages []llm.Message) {
	var windows []table.Digest
	for end := len(messages); end > max(len(messages)-maxLinkedTurns, 0); end-- {
		window := h.opening[0]
		for _, message := range messages[max(end-windowMessages, 0):end] {
			digest := message.Digest()
			window = table.NewDigest(string(window[:]), message.Role, string(digest[:]))
		}
		windows = append(windows, window)
	}
	h.prefixes = append(windows, h.answeredPrefixes()...)
	h.endsWithQuestion = true
}

func (h *history) addAnswer(parts []llm.Part) {
	if calls := findCalls(parts); len(calls) > 0 && calls[0].hasRandomID {
		h.answers = append(h.answers, calls[0].digest)
	} else if isLongAnswer(parts) {
		h.answers = append(h.answers, digestAnswer(parts))
	}
}

// latestTurns returns a copy of the last maxLinkedTurns elements, in reverse order.
func latestTurns[T any](turns []T) []T {
	latest := slices.Clone(turns[max(len(turns)-maxLinkedTurns, 0):])
	slices.Reverse(latest)
	return latest
}

func isLongAnswer(parts []llm.Part) bool {
	size := 0
	for _, part := range parts {
		if part.Kind == llm.PartText {
			size += len(llm.NormalForm(llm.RoleAssistant, part))
		}
	}
	return size >= minLongAnswerBytes
}

// answeredPrefixes returns h.prefixes without the one that ends in the new, unanswered question.
func (h history) answeredPrefixes() []table.Digest {
	if h.endsWithQuestion {
		return h.prefixes[1:]
	}
	return h.prefixes
}

// resends reports whether the history contains a call or an answer.
func (h history) resends(digest table.Digest) bool {
	return slices.Contains(h.opening, digest) || slices.Contains(h.answers, digest)
}
