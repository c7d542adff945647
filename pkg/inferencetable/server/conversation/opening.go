/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conversation

import (
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

const (
	// maxLinkedCalls is how many tool calls of one answer are used to link turns.
	maxLinkedCalls = 16
	// maxEarlierQuestions limits the length of link.earlierQuestions, and so the index lookups for one request.
	maxEarlierQuestions = 64
)

// link holds the hashes of a request that are used to find its conversation. The tenant is not part of these hashes.
type link struct {
	kind linkKind
	// digest depends on kind. For linkComplete and linkHistory, it identifies the conversation. For linkPrevious, it
	// identifies the stored response or item that the request continues.
	digest table.Digest
	// references are digests of the stored responses or items to which the request refers, most reliable first.
	references []table.Digest
	// history holds the digests of the resent messages. It is set only if kind is linkHistory.
	history history
	// question is the digest of the user's first messages.
	question table.Digest
	// earlierQuestions holds cumulative hashes of the user's opening texts: the first text, the first two, and so on. If
	// an earlier first turn asked one of these, and this request quotes its answer, the two share a conversation.
	earlierQuestions []table.Digest
}

type linkKind int

const (
	// linkNone is a request that is not a chat, or that has no user message.
	linkNone linkKind = iota
	// linkComplete is an exchange that identifies its conversation without a lookup. It either names a server-side
	// conversation ID, or is a first question together with its answer.
	linkComplete
	// linkHistory is a request that includes an earlier question and answer, which may be only a few-shot example.
	linkHistory
	// linkPrevious is a request that refers to a stored response or item by ID, instead of resending the history.
	linkPrevious
	// linkQuestion is a request that contains only the first question, which the response answers.
	linkQuestion
	// linkPrefill is a request with the first question and the start of the answer (a prefill), which the response
	// continues. A ReAct client that appends tool results to the assistant's message sends all its steps like this.
	linkPrefill
)

func newLink(request payload.Payload, body payload.Body) link {
	if request.Operation != payload.OperationChat {
		return link{}
	}
	if id := request.ServerConversationID; isUsableID(id) {
		return link{kind: linkComplete, digest: table.NewDigest("conversation", id)}
	}
	if id := request.PreviousResponseID; isUsableID(id) {
		return link{kind: linkPrevious, digest: responseDigest(id), references: []table.Digest{responseDigest(id)}}
	}

	opening := findOpening(request)
	result := link{question: opening.question}
	if request.Protocol == payload.ProtocolOpenAIResponses {
		if id := payload.FirstItemReference(body); isUsableID(id) {
			result.references = append(result.references, itemDigest(id))
		}
	}
	switch {
	case len(opening.later) > 0:
		result.kind = linkHistory
		result.digest = combine(opening.question, digestAnswer(opening.answer))
		result.history = newHistory(request, opening, result.digest)
	case len(result.references) > 0:
		result.kind = linkPrevious
		result.digest = result.references[0]
	case len(opening.answer) > 0:
		result.kind = linkPrefill
	case opening.hasQuestion:
		result.kind = linkQuestion
		// The user messages may contain an earlier question and its answer, because Google's Agent Development Kit passes
		// answers on as user messages. So treat each shorter prefix of them as a possible earlier question.
		result.earlierQuestions = slices.DeleteFunc(opening.questions, func(question table.Digest) bool {
			return question == opening.question
		})
	}
	// The client may have reformatted the first answer, so allow linking by an excerpt of its text. An answer with tool
	// calls does not need this, because it is linked by the call IDs.
	if len(opening.answer) > 0 && !slices.ContainsFunc(opening.answer, isToolCall) {
		result.earlierQuestions = opening.questions
	}
	return result
}

func isUsableID(id string) bool {
	return id != "" && id != table.RedactedValue
}

// answer holds hashes of a response, used to recognize later requests that continue its conversation. The tenant is
// not part of these hashes.
type answer struct {
	// digest is the hash of the answer's texts and tool calls.
	digest table.Digest
	exists bool
	items  []table.Digest
	calls  []call
	quotes []quote
	// isLong is true if the answer is long enough to identify a conversation without its question.
	isLong    bool
	beginning quote
}

// interrupted returns what can still link turns if the answer was cut short. A long answer keeps its digest and its
// first words, which may be all that the client received. A short answer keeps nothing.
func (a answer) interrupted() answer {
	if !a.isLong {
		return answer{}
	}
	return answer{digest: a.digest, isLong: true, quotes: []quote{a.beginning}}
}

// newAnswer computes the digests of a response's first choice. prefill is the start of the answer from the request.
func newAnswer(prefill []llm.Part, response payload.Payload) answer {
	var result answer
	if len(response.Messages) == 0 || response.ErrorType != "" {
		return result
	}
	for _, id := range response.ItemIDs {
		result.items = append(result.items, itemDigest(id))
	}
	if parts := answerParts(response.Protocol, response.Messages[0]); len(parts) > 0 {
		result.digest = digestAnswer(append(prefill, parts...))
		result.exists = true
		result.calls = findCalls(parts)
		result.quotes = answerQuotes(parts)
		result.isLong = isLongAnswer(parts)
		result.beginning = newQuote(firstWords(interruptedQuoteWords, texts(parts)...))
	}
	return result
}

func responseDigest(responseID string) table.Digest {
	return table.NewDigest("response", responseID)
}

func itemDigest(itemID string) table.Digest {
	return table.NewDigest("item", itemID)
}

// call is the digest of a tool call.
type call struct {
	digest      table.Digest
	hasRandomID bool
}

func findCalls(answer []llm.Part) []call {
	var calls []call
	for _, part := range answer {
		switch {
		case !isToolCall(part) || len(calls) == maxLinkedCalls:
		case part.HasRandomID():
			calls = append(calls, call{digest: table.NewDigest("call", part.ToolCallID), hasRandomID: true})
		default:
			calls = append(calls, call{digest: digestAnswer([]llm.Part{part})})
		}
	}
	return calls
}

// evidence returns the digest under which a tool call is indexed. A random call ID is unique, so it is used alone, and
// matches even if the client drops the question from the history. IDs such as "call_0" recur in unrelated
// conversations, so their digest also covers the question, the tool's name and the arguments.
func (c call) evidence(question table.Digest) table.Digest {
	if c.hasRandomID {
		return c.digest
	}
	return table.NewDigest("call", string(question[:]), string(c.digest[:]))
}

// opening is the first turn in the messages of a request.
type opening struct {
	// question is the digest of all user messages before the answer.
	question    table.Digest
	hasQuestion bool
	// parts are the texts of the question. questions[i] is the digest of the question up to parts[i].
	parts     []string
	questions []table.Digest
	// answer holds the texts and tool calls of the assistant's reply to the first question.
	answer []llm.Part
	// later holds the messages after the answer.
	later []llm.Message
}

// findOpening extracts a request's first question and answer. It ignores system prompts and the assistant's greeting.
func findOpening(request payload.Payload) opening {
	var result opening
	for i, message := range request.Messages {
		if message.Role == llm.RoleAssistant && result.hasQuestion {
			result.answer = append(result.answer, answerParts(request.Protocol, message)...)
			continue
		}
		if message.Role != llm.RoleAssistant && len(result.answer) > 0 {
			result.later = request.Messages[i:]
			break
		}
		if message.Role == llm.RoleUser {
			result.hasQuestion = true
			for _, part := range message.Parts {
				result.parts = append(result.parts, withoutElements(media.CutText(part.String()), "system-reminder"))
			}
		}
	}

	hash := sha256.New()
	for _, text := range result.parts {
		hash.Write([]byte(llm.NormalForm(llm.RoleUser, llm.Part{Text: text})))
		result.question = table.Digest(hash.Sum(nil))
		if len(result.questions) < maxEarlierQuestions {
			result.questions = append(result.questions, result.question)
		}
	}
	return result
}

// continuation returns the first words of the request after question, which must be one of o.questions.
func (o opening) continuation(question table.Digest) []string {
	laterParts := o.parts[slices.Index(o.questions, question)+1:]
	return firstWords(maxContinuationWords, slices.Concat(laterParts, texts(o.answer))...)
}

// answerParts returns the parts of an answer that every client sends back: its texts and its tool calls.
func answerParts(protocol payload.Protocol, messages ...llm.Message) []llm.Part {
	var parts []llm.Part
	for _, message := range messages {
		for _, part := range message.Parts {
			if !protocol.AssignsCallIDs() {
				part.ToolCallID = ""
			}
			part.Text = media.CutText(part.Text)
			isText := part.Kind == llm.PartText && llm.NormalForm(llm.RoleAssistant, part) != ""
			if isText || part.Kind == llm.PartToolCall {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

// digestAnswer hashes an answer, including its tool call IDs, which alone tell apart two runs that begin with the same
// call. If a client rewrites the IDs, its first turn becomes a separate conversation: see also history.mayBeRenumbered.
func digestAnswer(parts []llm.Part) table.Digest {
	digest := llm.Message{Role: llm.RoleAssistant, Parts: parts}.Digest()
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
