/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Result reports what an erasure has deleted, and what may remain.
type Result struct {
	// Exchanges is the number of deleted exchanges, and Files the number of their files that were rewritten or deleted.
	Exchanges int `json:"exchanges"`
	Files     int `json:"files"`
	// Scores is the number of deleted score versions, including scores that were not yet attached to an exchange.
	Scores int `json:"scores,omitempty"`
	// Remains describes the places where copies may still exist, such as locked object versions.
	Remains []string `json:"remains,omitempty"`
	// Kept lists the exchanges that were not erased, although they may have the same data. A repeated erasure no longer
	// finds those that were linked to an erased one.
	Kept []KeptExchange `json:"kept,omitempty"`
	// Anonymous counts the remaining rows without a user or session ID, which may still hold the person's data. It covers
	// the erasure's namespace, team and period, and is sorted by namespace and service.
	Anonymous []AnonymousRows `json:"anonymous,omitempty"`
	// Redacted has an entry for each table in which rows hold a placeholder in place of a value of the filter.
	Redacted []RedactedRows `json:"redacted,omitempty"`
	// MissingKeys is the result of [Table.FindMissingKeys]. Remains has them too, for a client that knows no keys.
	MissingKeys []string `json:"missing_keys,omitempty"`
	// Unreadable lists the files that could not be checked.
	Unreadable []*table.UnreadableError `json:"unreadable,omitempty"`
	// OpaqueBodies is the number of bodies that were kept although they may contain the filter's text: see
	// rowfilter.Matcher.CountOpaqueBodies. Servers that share a catalog each count the bodies in it.
	OpaqueBodies int `json:"opaque_bodies,omitempty"`
	// CoversLateEvents is true if the server will also drop matching events that predate the erasure but arrive after it.
	// The server does so for rowfilter.TombstoneLifetime.
	CoversLateEvents bool `json:"covers_late_events,omitempty"`
	// KnowsAttributes is true if the filter has metadata attributes, and this or an earlier erasure matched by each of
	// them. The caller then must not report the names as misspelled, even if no row with them is left.
	KnowsAttributes bool `json:"knows_attributes,omitempty"`
}

// IsComplete reports whether the erasure fully succeeded: no data is known to remain, all files were readable, and the
// request allows any unsearchable bodies, linked and anonymous rows. The result decides the exit status of
// "sidenote erase", and the field "complete" in the list of erasures.
func (r *Result) IsComplete(request Request) bool {
	hasLeftovers := len(r.Remains)+len(r.Redacted)+len(r.MissingKeys)+len(r.Unreadable) > 0
	hasOpaqueBodies := r.OpaqueBodies > 0 && !request.AllowsOpaqueBodies
	return !hasLeftovers && !hasOpaqueBodies && r.AcceptsKept(request) && r.AcceptsAnonymous() && !request.IsCascadeIncomplete
}

// AcceptsKept reports whether all kept rows, if any, are accepted. One that has the text or the user itself never is.
func (r *Result) AcceptsKept(request Request) bool {
	return !slices.ContainsFunc(r.Kept, func(x KeptExchange) bool {
		return !request.AllowsLinked || x.Reason == KeptUndecodedText || x.Reason == KeptNumericUser
	})
}

// AcceptsAnonymous reports whether all anonymous rows, if any, are accepted.
func (r *Result) AcceptsAnonymous() bool {
	return !slices.ContainsFunc(r.Anonymous, func(rows AnonymousRows) bool { return !rows.IsAccepted })
}

// KeptExchange identifies an exchange that was not erased, but may have the data that the erasure was meant for.
type KeptExchange struct {
	Namespace      string          `json:"namespace,omitempty"`
	Service        string          `json:"service,omitempty"`
	Component      string          `json:"component,omitempty"`
	CorrelationID  string          `json:"correlation_id"`
	ConversationID string          `json:"conversation_id,omitempty"`
	Time           table.Timestamp `json:"time"`
	Reason         KeptReason      `json:"reason"`
}

// NewKeptExchange returns the report of a row that was kept.
func NewKeptExchange(x *table.Exchange, reason KeptReason) KeptExchange {
	return KeptExchange{
		Namespace: x.Namespace, Service: x.Service, Component: x.Component,
		CorrelationID: x.CorrelationID, ConversationID: x.ConversationID, Time: x.Time, Reason: reason,
	}
}

// KeptReason says what a kept exchange has to do with the erasure.
type KeptReason string

// Values of KeptReason.
const (
	KeptOuterHop     KeptReason = "an outer hop"
	KeptInnerHop     KeptReason = "an inner hop"
	KeptLaterTurn    KeptReason = "a later turn of a history that the model server has stored"
	KeptCandidate    KeptReason = "a candidate for a hop"
	KeptOtherTeam    KeptReason = "a hop or a copy in another namespace or team"
	KeptOtherUser    KeptReason = "a hop or a GET that names another user"
	KeptSessionTurn  KeptReason = "a later turn of the same session"
	KeptPossibleTurn KeptReason = "a later turn of a conversation without a session ID, which strangers can share"
	KeptAcrossDigits KeptReason = "a row that has the text with digits between its words"
	// KeptEarlierTurn and KeptPossibleEarlierTurn are only for an erasure by text.
	KeptEarlierTurn         KeptReason = "an earlier turn of the same session"
	KeptPossibleEarlierTurn KeptReason = "an earlier turn of a conversation without a session ID, which strangers can share"
	// KeptIndirect is for an exchange that is reachable only through a kept exchange, or through too many links.
	KeptIndirect KeptReason = "linked only indirectly"
	// KeptUndecodedText and KeptNumericUser are for rows that would match if this release had stored them.
	KeptUndecodedText KeptReason = "an older row that has the text in a charset or a form that was not decoded"
	KeptNumericUser   KeptReason = "an older row that has this user only as a number in its body"
)

// Add merges the result of one step of an erasure into r, without duplicates in Remains and Unreadable.
func (r *Result) Add(part Result) {
	r.Exchanges += part.Exchanges
	r.Files += part.Files
	r.Scores += part.Scores
	r.OpaqueBodies += part.OpaqueBodies
	r.Kept = append(r.Kept, part.Kept...)
	r.Anonymous = append(r.Anonymous, part.Anonymous...)
	r.Redacted = append(r.Redacted, part.Redacted...)
	r.MissingKeys = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.MissingKeys, part.MissingKeys))))
	for _, place := range part.Remains {
		if !slices.Contains(r.Remains, place) {
			r.Remains = append(r.Remains, place)
		}
	}
	r.AddUnreadable(part.Unreadable...)
}

// AddUnreadable inserts files into r.Unreadable, and keeps it sorted and free of duplicates.
func (r *Result) AddUnreadable(files ...*table.UnreadableError) {
	byName := func(a, b *table.UnreadableError) int { return strings.Compare(a.File, b.File) }
	for _, file := range files {
		if index, isListed := slices.BinarySearchFunc(r.Unreadable, file, byName); !isListed {
			r.Unreadable = slices.Insert(r.Unreadable, index, file)
		}
	}
}
