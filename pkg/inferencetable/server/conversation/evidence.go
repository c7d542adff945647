/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conversation

import (
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxEvidence limits the entries of the evidenceIndex, across all tenants. A turn adds three or four entries, plus
	// one for each ID in its response.
	maxEvidence = 200_000
	// recentPeriod is how long after an answer a request can link to it by quoting it. It is also the period within which
	// an ID that two conversations produce counts as ambiguous.
	recentPeriod = time.Hour
)

// evidenceIndex is an LRU cache from digests to conversations. A digest identifies something that two turns share, such
// as a tool call's ID: one turn produces ("offers") it, and a later request refers to it. Keys include the scope, which
// is the namespace, team and user.
type evidenceIndex struct {
	entries cache[table.Digest, evidence]
}

type evidence struct {
	conversation table.Digest
	time         table.Timestamp
	state        evidenceState
	// quoteLengths is a bitmask, used only if the entry's key is a question. Bit n is set if an n-word excerpt of an
	// answer to that question is indexed.
	quoteLengths uint64
}

// evidenceState says whether a digest was only referred to, produced by one conversation, or produced by several.
type evidenceState uint8

const (
	evidenceUnknown evidenceState = iota
	// evidenceAwaited means that a request referred to the digest, but no logged response has produced it.
	evidenceAwaited
	evidenceOffered
	// evidenceAmbiguous means that several conversations produced the digest, as with the call ID "call_0".
	evidenceAmbiguous
)

func newEvidenceIndex() evidenceIndex {
	entries, _ := lru.New[table.Digest, evidence](maxEvidence) // It fails only for a size that is not positive.
	return evidenceIndex{entries: entries}
}

func (e evidence) hasConversation() bool {
	return e.state == evidenceAwaited || e.state == evidenceOffered
}

func (e evidence) isRecent(now table.Timestamp) bool {
	return e.state != evidenceUnknown && now.Time().Sub(e.time.Time()).Abs() <= recentPeriod
}

func (i evidenceIndex) get(key table.Digest) evidence {
	entry, _ := i.entries.Get(key)
	if entry.hasConversation() {
		entry.conversation = i.resolve(entry.conversation)
	}
	return entry
}

// merge makes one conversation a part of another. Both IDs must be resolved and differ, so that there is no cycle.
func (i evidenceIndex) merge(from, into table.Digest) {
	i.entries.Add(mergeKey(from), evidence{conversation: into})
}

// resolve follows merges to a conversation's final ID. An unmerged conversation resolves to itself.
func (i evidenceIndex) resolve(conversation table.Digest) table.Digest {
	for {
		merged, isMerged := i.entries.Get(mergeKey(conversation))
		if !isMerged {
			return conversation
		}
		conversation = merged.conversation
	}
}

// mergeKey derives a separate key for a merge record, because a conversation ID can itself be a key of the index.
func mergeKey(conversation table.Digest) table.Digest {
	return table.NewDigest("merged", string(conversation[:]))
}

// refer records that a conversation's request referred to key, unless the index already contains key.
func (i evidenceIndex) refer(key, conversation table.Digest, now table.Timestamp) {
	i.entries.ContainsOrAdd(key, evidence{conversation: conversation, time: now, state: evidenceAwaited})
}

// offer records that a conversation's response produced a digest, to which later requests can refer.
func (i evidenceIndex) offer(key, conversation table.Digest, now table.Timestamp) {
	offered := evidence{conversation: conversation, time: now, state: evidenceOffered}
	earlier := i.get(key)
	isTaken := earlier.state == evidenceOffered && earlier.conversation != conversation
	if (isTaken || earlier.state == evidenceAmbiguous) && earlier.isRecent(now) {
		offered.state = evidenceAmbiguous
	}
	i.entries.Add(key, offered)
}

// claim records that key, a hash of message content, belongs to a conversation. An entry's state only advances, from
// awaited to offered to ambiguous. If a second conversation claims the key, as with a canned answer or a few-shot
// example, the key is ambiguous until it is evicted.
func (i evidenceIndex) claim(key, conversation table.Digest, state evidenceState, now table.Timestamp) {
	earlier := i.get(key)
	if earlier.hasConversation() && earlier.conversation != conversation {
		state = evidenceAmbiguous
	}
	if state > earlier.state {
		i.entries.Add(key, evidence{conversation: conversation, time: now, state: state})
	}
}

// recordAnswer marks a question as ambiguous once it has received two different answers. Requests with the same text
// may still differ, for example in an attached image, which the digest ignores.
func (i evidenceIndex) recordAnswer(question, answer table.Digest) {
	key := table.NewDigest("answer", string(question[:]))
	i.claim(key, answer, evidenceOffered, 0)
	if i.get(key).state == evidenceAmbiguous {
		i.entries.Add(question, evidence{state: evidenceAmbiguous})
	}
}

// findOffered returns the index keys of the digests that exactly one conversation in scope has produced.
func (i evidenceIndex) findOffered(scope table.Digest, digests []table.Digest) []table.Digest {
	var keys []table.Digest
	for _, digest := range digests {
		if key := combine(scope, digest); i.get(key).state == evidenceOffered {
			keys = append(keys, key)
		}
	}
	return keys
}

// offerQuotes indexes excerpts of the first answer to a question, so that a request that quotes one links to id.
func (i evidenceIndex) offerQuotes(question table.Digest, quotes []quote, id table.Digest, now table.Timestamp) {
	asked := i.get(question)
	for _, quote := range quotes {
		asked.quoteLengths |= 1 << quote.words
		i.offer(combine(question, quote.digest), id, now)
	}
	i.entries.Add(question, asked)
}

// findQuotes searches words for excerpts of recent answers to question, and returns the unambiguous ones' index keys.
func (i evidenceIndex) findQuotes(question table.Digest, words []string, now table.Timestamp) []table.Digest {
	var keys []table.Digest
	lengths := i.get(question).quoteLengths
	for length := 1; length <= maxQuoteWords; length++ {
		if lengths&(1<<length) == 0 {
			continue
		}
		for start := 0; start+length <= len(words); start++ {
			key := combine(question, newQuote(words[start:start+length]).digest)
			if entry := i.get(key); entry.hasConversation() && entry.isRecent(now) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// agree returns the conversation to which all keys belong, if there is one.
func (i evidenceIndex) agree(keys []table.Digest) (conversation table.Digest, exists bool) {
	for _, key := range keys {
		entry := i.get(key)
		if exists && entry.conversation != conversation {
			return table.Digest{}, false
		}
		conversation, exists = entry.conversation, true
	}
	return conversation, exists
}

// forget removes answer excerpts from the index once they have linked two turns. Otherwise a new conversation with the
// same question and answer would collide with them, and could not be linked.
func (i evidenceIndex) forget(keys []table.Digest) {
	for _, key := range keys {
		i.entries.Remove(key)
	}
}

func combine(a, b table.Digest) table.Digest {
	return table.NewDigest(string(a[:]), string(b[:]))
}
