/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conversation

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxLinkedTurns is how many of the latest questions and answers of a history serve as evidence.
	maxLinkedTurns = payload.BriefAnswers
	// minLongAnswerBytes is the size from which an answer counts as long: about ten English words without their spaces.
	// It counts bytes, because some languages have no spaces between words.
	minLongAnswerBytes = 50
)

// history holds digests of the messages that a request resends. A digest links turns only if a logged turn produced it,
// because unrelated requests share few-shot examples. The digests do not include the tenant.
type history struct {
	// opening identifies the opening turn, and then each of its calls.
	opening []table.Digest
	// prefixes identify the opening turn with the user's words up to each later message, the longest first. A request
	// offers its longest prefix, which the later turns of its chat have too.
	prefixes []table.Digest
	// endsWithQuestion is false in a loop of tool calls, whose steps all have the same prefixes.
	endsWithQuestion bool
	// answers identify the long answers and the calls with random IDs, even if their questions were dropped.
	answers []table.Digest
}

func newHistory(request payload.Payload, first opening, openingDigest table.Digest) history {
	result := history{opening: []table.Digest{openingDigest}}
	for _, call := range findCalls(first.answer) {
		result.opening = append(result.opening, call.evidence(first.question))
	}

	prefix := table.NewDigest("prefix", string(openingDigest[:]))
	prefixes := []table.Digest{prefix}
	// Most answers of a long chat are too old to serve, so their parts are not read.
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

// answeredPrefixes returns the prefixes that an answer follows in the history.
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
