/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// LateScore is a score that may have been on its way during an erasure of the user who gave it.
type LateScore struct {
	// ID is the ID of the score, and EventTime the time of its event. The time is zero for a score without an event.
	ID        string
	EventTime time.Time
	// Where and Namespaces restrict the score's exchange, as in a [table.ScoreRequest].
	Where      map[string]string
	Namespaces []string
}

// MatchesScoreOfAny reports whether an erasure would have deleted a score, whichever exchange it belongs to.
func (s *TombstoneSet) MatchesScoreOfAny(score LateScore) bool {
	return slices.ContainsFunc(s.ofVoter(score), func(t Tombstone) bool {
		coversPast := t.MinTime == math.MinInt64 && int64(table.NewTimestamp(score.EventTime)) <= t.MaxTime
		return coversPast && len(t.Conditions) == 0
	})
}

// MatchesScore reports whether an erasure would have deleted a score of the exchange x. x is nil if the table has no
// exchange to attach the score to. The score then matches unless its event rules that out, as a waiting score does.
func (s *TombstoneSet) MatchesScore(score LateScore, x *table.Exchange) bool {
	return slices.ContainsFunc(s.ofVoter(score), func(t Tombstone) bool {
		if x == nil {
			return !s.rulesOut(t, score)
		}
		return t.matches(s.key, x, s.teamBy)
	})
}

// ofVoter returns the tombstones of the user whom a score's ID names, from the erasures after the score's event.
func (s *TombstoneSet) ofVoter(score LateScore) (found []Tombstone) {
	if score.EventTime.IsZero() || score.ID == table.ScoreIDFromUI || score.ID == table.ScoreIDFromCLI {
		return nil
	}
	for _, name := range userFields {
		// A tombstone of an earlier release has the ID as it was typed.
		for _, id := range slices.Compact([]string{score.ID, table.FoldValue(name, score.ID, s.teamBy)}) {
			found = append(found, s.byIdentity[string(keyedHash(s.key, name, id))]...)
		}
	}
	return slices.DeleteFunc(found, func(t Tombstone) bool {
		erasedAt := t.ExpiresAt.Add(-TombstoneLifetime)
		return !score.EventTime.Before(erasedAt)
	})
}

// rulesOut reports whether a score is restricted to another namespace, service, component or team than a tombstone.
func (s *TombstoneSet) rulesOut(t Tombstone, score LateScore) bool {
	for name := range t.Conditions {
		field := canonicalName(table.ParseField(name))
		if field == table.NamespaceColumn.Name && score.Namespaces != nil && !t.accepts(s.key, name, score.Namespaces...) {
			return true
		}
		for given, value := range score.Where {
			if canonicalName(table.ParseField(given)) == field && !t.accepts(s.key, name, value) {
				return true
			}
		}
	}
	return false
}
