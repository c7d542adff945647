/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package conversation links the exchanges of a chat by giving them one ID. It does no I/O. The links depend on
// redaction and on the order of events, so most tests are in package ingest.
package conversation

import (
	"cmp"
	"encoding/hex"
	"hash/maphash"
	"slices"
	"strconv"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// maxCachedBodies limits the Linker's caches of body digests. It should cover all events that wait to be joined.
const maxCachedBodies = 20_000

// Linker assigns conversation IDs. By default, an ID is a hash of the scope (namespace, team and user) and of
// the first of these that an exchange has:
//
//  1. its session and thread;
//  2. the server-side conversation that its request names;
//  3. its opening turn: the user's first messages with their answer and the IDs of its tool calls, from the history
//     or else from the response;
//  4. the stored response or item that it continues;
//  5. its own key, if it is a chat.
//
// That needs no state, so it agrees between servers and in any order of arrival. But some clients do not resend the
// first answer as it was. So an exchange without a session takes the ID of another one, if the evidenceIndex has:
//
//  1. the response, item, opening turn or tool call to which its request refers;
//  2. an earlier turn whose opening and questions its request begins with, or whose last messages it resends if
//     both requests were shortened;
//  3. the long answers that it resends, if only one conversation gave them;
//  4. a recent first turn whose question its request begins with, and whose answer it quotes;
//  5. a later turn that has overtaken it, and refers to its questions or its response.
//
// An opening turn that was not logged here is either a few-shot example, or a turn that another server or process has
// logged. So only the first request that resends it gets its hash. Any other needs evidence, or starts a conversation.
//
// If turns arrive in the order 1, 3, 2, turn 3 already has its own ID when turn 2 links it to turn 1. That ID is then
// merged: see [table.Exchange.MergedConversationID].
//
// An event gets its conversation ID on arrival if that event alone determines it. Otherwise Assign sets the ID. Assign
// runs under the storage head's lock, so it uses the body digests that were cached on arrival. It decodes a body only
// after a cache miss, for a prefilled answer, or to look for a quote.
type Linker struct {
	teamBy string
	index  evidenceIndex

	// links and answers cache the digests of request and response bodies, keyed by bodyKey.
	links   cache[uint64, link]
	answers cache[uint64, answer]
	seed    maphash.Seed
}

// cache is an lru.Cache. An interface saves each importer from compiling the generic type again.
type cache[K comparable, V any] interface {
	simplelru.LRUCache[K, V]
	ContainsOrAdd(key K, value V) (contained, evicted bool)
}

// NewLinker returns an empty Linker. teamBy is the attribute that names a team: see [table.Exchange.Team].
func NewLinker(teamBy string) *Linker {
	// New fails only for a size that is not positive.
	links, _ := lru.New[uint64, link](maxCachedBodies)
	answers, _ := lru.New[uint64, answer](maxCachedBodies)
	return &Linker{
		teamBy:  teamBy,
		index:   newEvidenceIndex(),
		links:   links,
		answers: answers,
		seed:    maphash.MakeSeed(),
	}
}

// ObserveRequest caches a redacted request's digests for Assign, and sets x.ConversationID if it is already known.
func (l *Linker) ObserveRequest(x *table.Exchange, request payload.Payload) {
	if x.DerivedFrom != "" {
		return
	}
	if x.SessionID != "" {
		l.assignThread(x)
		return
	}
	if request.Operation != payload.OperationChat {
		return
	}
	link := newExchangeLink(x, request)
	l.links.Add(l.bodyKey(x, x.Request), link)

	scope := l.scope(x)
	if id, exists := l.findPredecessor(scope, link); exists {
		x.ConversationID = formatID(id)
	} else if link.kind == linkComplete {
		x.ConversationID = formatID(combine(scope, link.digest))
	}
}

// ObserveResponse caches a redacted response's digests for Assign, or sets x.ConversationID from its session.
func (l *Linker) ObserveResponse(x *table.Exchange, response payload.Payload) {
	switch {
	case x.DerivedFrom != "":
		return
	case x.SessionID != "":
		l.assignThread(x)
	case response.Operation == payload.OperationChat:
		l.answers.Add(l.bodyKey(x, x.Response), newAnswer(nil, response))
	}
}

// Assign sets the final ConversationID of a row, and indexes the row so that other turns can link to it.
func (l *Linker) Assign(x *table.Exchange) {
	// Replays and judge requests belong to no conversation. Clear any ID set by an event that lacked DerivedFrom.
	if x.DerivedFrom != "" {
		x.ConversationID, x.ParentConversationID = "", ""
		return
	}
	decoder := x.Decoder()
	t := chatTurn{Exchange: x, scope: l.scope(x)}
	// Index a response ID only if a later request can refer to it. Other IDs would evict useful entries.
	canBeContinued := x.ResponseID != "" && decoder.Protocol().StoresResponses()
	if canBeContinued {
		t.offers = append(t.offers, responseDigest(x.ResponseID))
	}

	var id table.Digest
	switch {
	case x.SessionID != "":
		id = l.assignThread(x)
	case decoder.Operation() == payload.OperationChat:
		link := l.decodeLink(x)
		answer := l.decodeAnswer(x, link)
		if x.LacksOutput() {
			answer = answer.interrupted()
		}
		t.complete(link, answer)
		if link.history.endsWithQuestion && answer.exists {
			l.index.recordAnswer(combine(t.scope, link.history.prefixes[0]), answer.digest)
		}
		id = l.index.resolve(l.identify(&t))
		x.ConversationID = formatID(id)
	default:
		return
	}

	if canBeContinued {
		later := l.index.get(combine(t.scope, responseDigest(x.ResponseID)))
		if later.state == evidenceAwaited && later.conversation != id && later.isRecent(x.Time) {
			l.index.merge(later.conversation, id)
			x.MergedConversationID = formatID(later.conversation)
		}
	}

	l.recordEvidence(&t, id)
}

func (l *Linker) recordEvidence(t *chatTurn, id table.Digest) {
	for _, resent := range slices.Concat(t.history.opening, t.history.prefixes, t.history.answers) {
		l.index.claim(combine(t.scope, resent), id, evidenceAwaited, t.Time)
	}
	for _, content := range slices.Concat(t.asked, t.answered) {
		l.index.claim(combine(t.scope, content), id, evidenceOffered, t.Time)
	}
	for _, reference := range t.references {
		l.index.refer(combine(t.scope, reference), id, t.Time)
	}
	for _, offer := range t.offers {
		l.index.offer(combine(t.scope, offer), id, t.Time)
	}
	if len(t.quotes) > 0 {
		l.index.offerQuotes(combine(t.scope, t.question), t.quotes, id, t.Time)
	}
}

// chatTurn combines what a row's request and response reveal about its conversation.
type chatTurn struct {
	*table.Exchange
	link
	scope table.Digest
	// offers are digests of the response's IDs and tool calls, to which later requests can refer.
	offers []table.Digest
	// asked holds the digest of the chat up to this turn's question. answered holds the digest of this turn's answer, if
	// that is long enough to identify a conversation. Each has at most one element.
	asked, answered []table.Digest
	// quotes are excerpts of the answer that the next request may repeat. They are set only for a first turn.
	quotes     []quote
	hasPrefill bool
}

func (t *chatTurn) complete(link link, answer answer) {
	t.link, t.hasPrefill = link, link.kind == linkPrefill
	if link.kind == linkNone {
		// Link a request without messages by its response ID, because it may fetch a response generated earlier.
		t.references = slices.Clone(t.offers)
	}
	t.offers = append(t.offers, answer.items...)
	for _, call := range answer.calls {
		t.offers = append(t.offers, call.evidence(link.question))
	}
	// If the answer only repeats a few-shot example from the request, it must not identify this conversation.
	t.offers = slices.DeleteFunc(t.offers, link.history.resends)
	if answer.isLong && !link.history.resends(answer.digest) {
		t.answered = []table.Digest{answer.digest}
	}
	if link.kind == linkHistory {
		t.asked = link.history.prefixes[:1]
	}
	if isFirst := link.kind == linkQuestion || link.kind == linkPrefill; isFirst && answer.exists {
		t.kind = linkComplete
		t.digest = combine(link.question, answer.digest)
		t.references = []table.Digest{t.digest}
		t.asked = t.references
	}
	// Index excerpts of a first answer only if the request did not supply its beginning (a prefill). A prefill such as
	// "Yes or no:" would match unrelated conversations.
	if link.kind == linkQuestion {
		t.quotes = answer.quotes
	}
}

func (l *Linker) identify(t *chatTurn) table.Digest {
	ownID := l.ownID(t.Exchange)
	defaultID := combine(t.scope, t.digest)
	// If one of the row's events was already linked to a conversation, keep that conversation's ID.
	if id, isKnown := parseID(t.ConversationID); isKnown && id != ownID && id != defaultID {
		return id
	}
	if id, exists := l.findPredecessor(t.scope, t.link); exists {
		return id
	}
	if id, exists := l.index.agree(l.index.findOffered(t.scope, t.history.answers)); exists {
		return id
	}
	if id, exists := l.findQuotedTurn(t); exists {
		return id
	}
	if id, exists := l.findSuccessor(t); exists {
		return id
	}

	switch state := l.index.get(defaultID).state; {
	case t.kind == linkComplete,
		t.kind == linkHistory && state == evidenceUnknown && !t.history.mayBeRenumbered,
		t.kind == linkPrevious && state != evidenceAmbiguous:
		return defaultID
	}
	return ownID
}

func (l *Linker) findPredecessor(scope table.Digest, link link) (id table.Digest, exists bool) {
	for _, reference := range link.references {
		if entry := l.index.get(combine(scope, reference)); entry.hasConversation() {
			return entry.conversation, true
		}
	}
	// A client that moves its window can open with the same question, calls and results as a stranger's chat. The
	// answers tell the two apart.
	if link.history.mayBeRenumbered {
		if id, exists := l.index.agree(l.index.findOffered(scope, link.history.answers)); exists {
			return id, true
		}
	}
	for _, resent := range slices.Concat(link.history.opening, link.history.answeredPrefixes()) {
		if entry := l.index.get(combine(scope, resent)); entry.state == evidenceOffered {
			return entry.conversation, true
		}
	}
	return table.Digest{}, false
}

// findSuccessor returns the conversation of a later turn that was logged before t, or of a duplicate or retry of t.
func (l *Linker) findSuccessor(t *chatTurn) (id table.Digest, exists bool) {
	for _, offer := range slices.Concat(t.offers, t.asked, t.answered) {
		entry := l.index.get(combine(t.scope, offer))
		// If the same answer was in another request's history before this turn began, it is a stock answer. It does not
		// show that the other request continues this turn. The same holds for renumbered calls with their results.
		isAsked := slices.Contains(t.asked, offer)
		canRecur := slices.Contains(t.answered, offer) || (isAsked && t.history.mayBeRenumbered)
		isCanned := canRecur && entry.time < t.Time
		isRepeated := entry.state == evidenceOffered && isAsked && !canRecur
		isAwaited := entry.state == evidenceAwaited && !isCanned
		if isRepeated || isAwaited {
			return entry.conversation, true
		}
	}
	return table.Digest{}, false
}

func (l *Linker) findQuotedTurn(t *chatTurn) (id table.Digest, exists bool) {
	decodeOpening := sync.OnceValue(func() opening { return findOpening(decodeBriefRequest(t.Exchange)) })
	var keys []table.Digest
	for _, question := range t.earlierQuestions {
		if key := combine(t.scope, question); l.index.get(key).quoteLengths != 0 {
			keys = append(keys, l.index.findQuotes(key, decodeOpening().continuation(question), t.Time)...)
		}
	}
	id, exists = l.index.agree(keys)
	// Remove the matched answer excerpts from the index, unless a later request will need them again: the retry of a
	// failed turn, or the next step of a client that prefills the answer.
	if exists && (t.kind == linkComplete || t.kind == linkHistory) && !t.hasPrefill {
		l.index.forget(keys)
	}
	return id, exists
}

func decodeBriefRequest(x *table.Exchange) payload.Payload {
	return x.Decoder().Brief().DecodeRequest(x.RequestBody())
}

// newExchangeLink returns the link of x, whose request [payload.Decoder.Brief] has decoded.
func newExchangeLink(x *table.Exchange, brief payload.Payload) link {
	body := x.RequestBody()
	if x.RequestOmitted != table.OmittedHistory {
		return newLink(brief, body)
	}
	// A brief request lacks the latest tool calls, which may be all that follows the gap.
	request := x.Decoder().DecodeRequest(body)
	result := newLink(request, body)
	if result.kind == linkHistory {
		result.history.bridgeGap(request.Messages)
	}
	return result
}

func (l *Linker) decodeLink(x *table.Exchange) link {
	if x.Request == "" {
		return link{}
	}
	if cached, isCached := l.links.Get(l.bodyKey(x, x.Request)); isCached {
		return cached
	}
	return newExchangeLink(x, decodeBriefRequest(x))
}

func (l *Linker) decodeAnswer(x *table.Exchange, link link) answer {
	if x.Response == "" {
		return answer{}
	}
	var prefill []llm.Part
	if link.kind == linkPrefill {
		prefill = findOpening(decodeBriefRequest(x)).answer
	} else if cached, isCached := l.answers.Get(l.bodyKey(x, x.Response)); isCached {
		return cached
	}
	return newAnswer(prefill, x.Decoder().DecodeResponse(x.ResponseBody()))
}

// bodyKey identifies a body together with the path, which decides how it is decoded. Tenants share no entries.
func (l *Linker) bodyKey(x *table.Exchange, body string) uint64 {
	return maphash.Comparable(l.seed, [4]string{x.Namespace, x.Team(l.teamBy), x.Path, body})
}

// ownID returns a new conversation ID that is unique to x. It does not hash the user, who may be unknown until the
// request and response events are joined.
func (l *Linker) ownID(x *table.Exchange) table.Digest {
	tenant := x.Tenant(l.teamBy)
	return table.NewDigest("exchange", string(tenant[:]), x.Service, x.Agent, x.Key().String())
}

// scope hashes an exchange's namespace, team and user. The team's length is included to keep the fields apart.
func (l *Linker) scope(x *table.Exchange) table.Digest {
	team := x.Team(l.teamBy)
	return table.NewDigest(x.Namespace, strconv.Itoa(len(team)), team, x.UserID)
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

// assignThread sets ConversationID and ParentConversationID of an exchange that has a session, and returns the former.
//
// Each thread of a session is a conversation. The main thread's ID is empty or equals the session ID, and its parent,
// if any, is another session. Any other thread's parent is in the same session, and defaults to the main thread.
func (l *Linker) assignThread(x *table.Exchange) table.Digest {
	session := x.SessionID
	thread := cmp.Or(x.Metadata[cloudevent.ThreadID], session)
	parentThread := cmp.Or(x.Metadata[cloudevent.ParentThreadID], session)
	parentSession := session
	if thread == session {
		parentSession = parentThread
	}

	id := l.threadID(x, session, thread)
	x.ConversationID = formatID(id)
	if parentThread != thread {
		x.ParentConversationID = formatID(l.threadID(x, parentSession, parentThread))
	}
	return id
}

// threadID returns a thread's conversation ID. It hashes the session too, as thread IDs can repeat across sessions.
func (l *Linker) threadID(x *table.Exchange, session, thread string) table.Digest {
	return combine(l.scope(x), table.NewDigest("session", strconv.Itoa(len(session)), session+thread))
}
