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
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxIndexedResponses is how many responses a previous_response_id can refer to.
	maxIndexedResponses = 100_000
	// maxAwaitedResponses is how many turns can overtake their predecessors.
	maxAwaitedResponses = 10_000
	// maxCachedBodies should cover the events that wait for the other event of their exchange.
	maxCachedBodies = 20_000
)

// conversations assigns conversation IDs. An ID is a hash of the scope (namespace, team and user) and of the first of
// these that an exchange has:
//
//  1. its session;
//  2. the server-side conversation that its request names;
//  3. the conversation of its previous_response_id, or that ID itself if the response is unknown;
//  4. its opening turn: the user's first messages with their answer and the IDs of its tool calls, from the history
//     or else from the response;
//  5. its own key, if it is a chat.
//
// Only previous_response_id depends on other exchanges, so all else agrees between servers and in any order of arrival.
// If a turn overtakes the response that it continues, that response joins the turn's conversation instead.
//
// An event gets its ID on arrival if it suffices for one. The rest is left to assign, which runs under the head's lock
// and so should not decode bodies. It finds what it needs of them in two caches, and decodes only after a miss.
type conversations struct {
	teamBy string
	// byResponse maps a scoped response ID to its conversation.
	byResponse *lru.Cache[table.Digest, table.Digest]
	// awaited does the same for responses that have not arrived, but that a request has continued.
	awaited *lru.Cache[table.Digest, table.Digest]

	// links and answers are keyed by bodyKey.
	links   *lru.Cache[uint64, link]
	answers *lru.Cache[uint64, answer]
	seed    maphash.Seed
}

func newConversations(teamBy string) *conversations {
	// New fails only for a size that is not positive.
	byResponse, _ := lru.New[table.Digest, table.Digest](maxIndexedResponses)
	awaited, _ := lru.New[table.Digest, table.Digest](maxAwaitedResponses)
	links, _ := lru.New[uint64, link](maxCachedBodies)
	answers, _ := lru.New[uint64, answer](maxCachedBodies)
	return &conversations{
		teamBy:     teamBy,
		byResponse: byResponse,
		awaited:    awaited,
		links:      links,
		answers:    answers,
		seed:       maphash.MakeSeed(),
	}
}

// observeRequest takes a request event, after redaction, with its decoded body.
func (c *conversations) observeRequest(x *table.Exchange, request payload.Payload) {
	if x.SessionID != "" {
		c.assignThread(x)
		return
	}
	link := newLink(request)
	switch {
	case link.kind == linkComplete:
		x.ConversationID = formatID(c.scoped(x, link.digest))
	case request.Operation == payload.OperationChat:
		c.links.Add(c.bodyKey(x, x.Request), link)
	}
}

// observeResponse takes a response or failure event, after redaction, with its decoded body.
func (c *conversations) observeResponse(x *table.Exchange, response payload.Payload) {
	switch {
	case x.SessionID != "":
		c.assignThread(x)
	case response.Operation == payload.OperationChat:
		c.answers.Add(c.bodyKey(x, x.Response), newAnswer(nil, response))
	}
}

// assign settles the ConversationID of a row, and lets later requests continue its response.
func (c *conversations) assign(x *table.Exchange) {
	id, exists := c.identify(x)
	if !exists {
		return
	}
	x.ConversationID = formatID(id)

	// The IDs of other APIs cannot be continued, and would only displace those that can.
	if x.ResponseID != "" && x.Decoder().Protocol().StoresResponses() {
		c.byResponse.Add(c.scoped(x, responseDigest(x.ResponseID)), id)
	}
}

func (c *conversations) identify(x *table.Exchange) (id table.Digest, exists bool) {
	if x.SessionID != "" {
		return c.assignThread(x), true
	}
	// An exchange that stood alone may have got its missing body since.
	if id, isKnown := parseID(x.ConversationID); isKnown && id != c.ownID(x) {
		return id, true
	}
	if x.Decoder().Operation() != payload.OperationChat {
		return table.Digest{}, false
	}

	switch link := c.decodeLink(x); link.kind {
	case linkComplete:
		return c.scoped(x, link.digest), true
	case linkPrevious:
		predecessor := c.scoped(x, link.digest)
		if id, isKnown := c.byResponse.Get(predecessor); isKnown {
			return id, true
		}
		id := c.joinSuccessor(x, predecessor)
		c.awaited.Add(predecessor, id)
		return id, true
	case linkQuestion, linkPrefill:
		return c.joinSuccessor(x, c.openingID(x, link, c.decodeAnswer(x, link))), true
	default:
		// A chat without messages may fetch a response that was generated earlier.
		if id, isKnown := c.byResponse.Get(c.scoped(x, responseDigest(x.ResponseID))); isKnown {
			return id, true
		}
		return c.joinSuccessor(x, c.ownID(x)), true
	}
}

func (c *conversations) decodeLink(x *table.Exchange) link {
	if x.Request == "" {
		return link{}
	}
	if cached, isCached := c.links.Get(c.bodyKey(x, x.Request)); isCached {
		return cached
	}
	return newLink(x.Decoder().DecodeRequest(x.RequestBody()))
}

func (c *conversations) decodeAnswer(x *table.Exchange, link link) answer {
	if x.Response == "" || x.HasFailed() {
		return answer{}
	}
	var prefill []llm.Part
	if link.kind == linkPrefill {
		prefill = findOpening(x.Decoder().DecodeRequest(x.RequestBody())).answer
	} else if cached, isCached := c.answers.Get(c.bodyKey(x, x.Response)); isCached {
		return cached
	}
	return newAnswer(prefill, x.Decoder().DecodeResponse(x.ResponseBody()))
}

// bodyKey identifies a body together with the path, which decides how it is decoded. Tenants share no entries.
func (c *conversations) bodyKey(x *table.Exchange, body string) uint64 {
	return maphash.Comparable(c.seed, [4]string{x.Namespace, x.Team(c.teamBy), x.Path, body})
}

// joinSuccessor returns the conversation of a turn that continues x, but has arrived first. Without one, it returns
// fallback.
func (c *conversations) joinSuccessor(x *table.Exchange, fallback table.Digest) table.Digest {
	if x.ResponseID == "" {
		return fallback
	}
	if id, isAwaited := c.awaited.Get(c.scoped(x, responseDigest(x.ResponseID))); isAwaited {
		return id
	}
	return fallback
}

func (c *conversations) openingID(x *table.Exchange, link link, answer answer) table.Digest {
	if !answer.exists {
		return c.ownID(x)
	}
	return c.scoped(x, turnDigest(link.digest, answer.digest))
}

// ownID is the ID of a conversation that only this exchange can begin. It omits the user, whom a late body can name.
func (c *conversations) ownID(x *table.Exchange) table.Digest {
	tenant := x.Tenant(c.teamBy)
	return table.NewDigest("exchange", string(tenant[:]), x.Service, x.Agent, x.Key().String())
}

// scoped confines a digest to the namespace, team and user of an exchange. The last two may contain any byte.
func (c *conversations) scoped(x *table.Exchange, digest table.Digest) table.Digest {
	team := x.Team(c.teamBy)
	return table.NewDigest(x.Namespace, strconv.Itoa(len(team)), string(digest[:])+team+x.UserID)
}

func formatID(id table.Digest) string {
	return hex.EncodeToString(id[:])
}

func parseID(text string) (table.Digest, bool) {
	decoded, err := hex.DecodeString(text)
	if err != nil || len(decoded) != len(table.Digest{}) {
		return table.Digest{}, false
	}
	return table.Digest(decoded), true
}
