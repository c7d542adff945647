/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"encoding/hex"
	"hash/maphash"
	"strconv"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxIndexedResponses is how many responses a previous_response_id can refer to. Each takes about 150 bytes.
	maxIndexedResponses = 100_000
	// maxCachedAnswers only has to cover the responses that wait for their request, or for the head's lock.
	maxCachedAnswers = 4096
)

// conversations assigns conversation IDs. An ID is a hash of the scope (namespace, team and user) and of the first of
// these that an exchange has:
//
//  1. its session;
//  2. the server-side conversation that its request names;
//  3. the conversation of its previous_response_id, or that ID itself if the response is unknown;
//  4. its opening turn: the user's first messages with their answer, from the history or else from the response;
//  5. its own identity, if it is a chat.
//
// Only the third depends on earlier exchanges, so all others agree between servers and in any order of arrival.
//
// assign runs under the head's lock, so the bodies are read earlier, as their events arrive. A request leaves a link in
// the column conversation_id, where it survives a restart. A response leaves its answer in a cache.
type conversations struct {
	teamBy string
	// byResponse maps a scoped response ID to its conversation.
	byResponse *lru.Cache[table.Digest, table.Digest]
	// answers is keyed by the hash of a response body. After a miss, the body is decoded again.
	answers *lru.Cache[uint64, answer]
	seed    maphash.Seed
}

func newConversations(teamBy string) *conversations {
	// New fails only for a size that is not positive.
	byResponse, _ := lru.New[table.Digest, table.Digest](maxIndexedResponses)
	answers, _ := lru.New[uint64, answer](maxCachedAnswers)
	return &conversations{teamBy: teamBy, byResponse: byResponse, answers: answers, seed: maphash.MakeSeed()}
}

// link is what a request says about its conversation.
type link struct {
	kind   linkKind
	digest table.Digest
}

type linkKind byte

const (
	// linkNone is a request that is not a chat, or whose body is missing.
	linkNone linkKind = iota
	// linkComplete identifies the conversation: by an opening turn with its answer, or by a server-side ID.
	linkComplete
	// linkPrevious has a previous_response_id.
	linkPrevious
	// linkQuestion has the question of an opening turn, which the response answers.
	linkQuestion
	// linkInput is linkQuestion if the response is of the Responses API. Without a path, such a request looks like one
	// for embeddings.
	linkInput
	// linkPrefill is an opening turn whose answer begins in the request, and continues in the response.
	linkPrefill
)

// String returns 34 hex digits, so a link cannot be mistaken for a conversation ID.
func (l link) String() string {
	return hex.EncodeToString(append([]byte{byte(l.kind)}, l.digest[:]...))
}

func parseLink(text string) (link, bool) {
	decoded, err := hex.DecodeString(text)
	if err != nil || len(decoded) != 1+len(table.Digest{}) {
		return link{}, false
	}
	return link{kind: linkKind(decoded[0]), digest: table.Digest(decoded[1:])}, true
}

func newLink(request payload.Payload) link {
	isChat := request.Operation == payload.OperationChat
	isAmbiguous := request.Operation == payload.OperationNone && request.Protocol == payload.ProtocolOpenAIChat
	if !isChat && !isAmbiguous {
		return link{}
	}
	if id := serverConversationID(request); id != "" {
		return link{kind: linkComplete, digest: table.NewDigest("conversation", id)}
	}
	if request.PreviousResponseID != "" {
		return link{kind: linkPrevious, digest: responseDigest(request.PreviousResponseID)}
	}

	opening := findOpening(request.Messages)
	switch {
	case !opening.hasQuestion:
		return link{}
	case opening.isAnswered:
		return link{kind: linkComplete, digest: turnDigest(opening.question, digestAnswer(opening.answer))}
	case len(opening.answer) > 0:
		return link{kind: linkPrefill, digest: opening.question}
	case isAmbiguous:
		return link{kind: linkInput, digest: opening.question}
	}
	return link{kind: linkQuestion, digest: opening.question}
}

// answer is what a response contributes to an opening turn.
type answer struct {
	digest         table.Digest
	exists         bool
	isResponsesAPI bool
}

// newAnswer takes the first of several choices, because the response does not show which one the client will keep.
func newAnswer(prefill []payload.Part, response payload.Payload) answer {
	result := answer{isResponsesAPI: response.Protocol == payload.ProtocolOpenAIResponses}
	if len(response.Messages) > 0 && response.ErrorType == "" {
		if parts := answerParts(response.Messages[0]); len(parts) > 0 {
			result.digest = digestAnswer(append(prefill, parts...))
			result.exists = true
		}
	}
	return result
}

func (c *conversations) observeRequest(x *table.Exchange, request payload.Payload) {
	if x.SessionID != "" {
		return
	}
	if link := newLink(request); link.kind != linkNone {
		x.ConversationID = link.String()
	}
}

func (c *conversations) observeResponse(x *table.Exchange, response payload.Payload) {
	if x.SessionID == "" && len(response.Messages) > 0 {
		c.answers.Add(maphash.String(c.seed, x.Response), newAnswer(nil, response))
	}
}

// assign sets the ConversationID of a row, and lets later requests continue its response.
func (c *conversations) assign(x *table.Exchange) {
	id, exists := c.identify(x)
	if !exists {
		x.ConversationID = ""
		return
	}
	x.ConversationID = hex.EncodeToString(id[:])

	// The IDs of other APIs cannot be continued, and would only displace those that can.
	if x.ResponseID != "" && (x.Path == "" || payload.ForPath(x.Path).Protocol() == payload.ProtocolOpenAIResponses) {
		c.byResponse.Add(c.scoped(x, responseDigest(x.ResponseID)), id)
	}
}

func (c *conversations) identify(x *table.Exchange) (id table.Digest, exists bool) {
	if x.SessionID != "" {
		return c.scoped(x, table.NewDigest("session", x.SessionID)), true
	}

	link, isLink := parseLink(x.ConversationID)
	if !isLink && x.ConversationID != "" {
		// The row was finalized before, and has got a missing body since.
		link = newLink(x.Decoder().DecodeRequest(x.RequestBody()))
	}

	switch link.kind {
	case linkComplete:
		return c.scoped(x, link.digest), true
	case linkPrevious:
		previous := c.scoped(x, link.digest)
		if id, isKnown := c.byResponse.Get(previous); isKnown {
			return id, true
		}
		return previous, true
	case linkQuestion, linkInput, linkPrefill:
		answer := c.answerTo(link, x)
		if link.kind == linkInput && !answer.isResponsesAPI {
			return table.Digest{}, false
		}
		if answer.exists {
			return c.scoped(x, turnDigest(link.digest, answer.digest)), true
		}
		return c.ownID(x), true
	}

	if payload.ForPath(x.Path).Operation() != payload.OperationChat {
		return table.Digest{}, false
	}
	// A request without a body may fetch a response that was generated earlier.
	if id, isKnown := c.byResponse.Get(c.scoped(x, responseDigest(x.ResponseID))); isKnown {
		return id, true
	}
	return c.ownID(x), true
}

func (c *conversations) answerTo(link link, x *table.Exchange) answer {
	if x.Response == "" || x.HasFailed() {
		return answer{}
	}
	if link.kind == linkPrefill {
		decoder := x.Decoder()
		prefill := findOpening(decoder.DecodeRequest(x.RequestBody()).Messages).answer
		return newAnswer(prefill, decoder.DecodeResponse(x.ResponseBody()))
	}
	if cached, isCached := c.answers.Get(maphash.String(c.seed, x.Response)); isCached {
		return cached
	}
	return newAnswer(nil, payload.ForPath(x.Path).DecodeResponse(x.ResponseBody()))
}

// ownID returns the ID of a conversation that no other exchange can derive.
func (c *conversations) ownID(x *table.Exchange) table.Digest {
	return c.scoped(x, table.NewDigest("exchange", x.Agent, x.Key().String()))
}

// scoped confines a digest to the namespace, team and user of an exchange. The last two may contain any byte.
func (c *conversations) scoped(x *table.Exchange, digest table.Digest) table.Digest {
	team := x.Team(c.teamBy)
	return table.NewDigest(x.Namespace, strconv.Itoa(len(team)), string(digest[:])+team+x.UserID)
}

func responseDigest(responseID string) table.Digest {
	return table.NewDigest("response", responseID)
}

func turnDigest(question, answer table.Digest) table.Digest {
	return table.NewDigest("turn", string(question[:])+string(answer[:]))
}
