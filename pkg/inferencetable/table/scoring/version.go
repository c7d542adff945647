/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package scoring

import (
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Version is one stored version of a score, with what identifies its exchange. It wraps a [Row], so that a score cannot
// be mistaken for an exchange. The zero value is valid only beside an error.
type Version struct {
	row *table.Exchange
}

// NewVersion returns the version that a [Row] stores.
func NewVersion(row *table.Exchange) Version {
	return Version{row: row}
}

// WaitingVersion returns the version of a score that is not attached to an exchange yet.
func WaitingVersion(score table.Score) Version {
	return NewVersion(Row(&table.Exchange{CorrelationID: score.Exchange}, score, ""))
}

// Row returns the form in which the version is stored and sent. The caller must not change it.
func (v Version) Row() *table.Exchange {
	return v.row
}

// Score returns the content of the version.
func (v Version) Score() table.Score {
	score, _ := ParseRow(v.row)
	return score
}

// IsWaiting reports whether the score still waits for its exchange.
func (v Version) IsWaiting() bool {
	return isWaitingRow(v.row)
}

// Key returns the key of the score's exchange. For a waiting score, it has no time, and the ID that the sender gave.
func (v Version) Key() table.Key {
	return v.row.Key()
}

// Namespace returns the namespace of the score's exchange, or "" for a waiting score.
func (v Version) Namespace() string {
	return v.row.Namespace
}

// BelongsTo reports whether the score is attached to x. It compares the team attribute that is stored with the score,
// because --team-by may have changed since.
func (v Version) BelongsTo(x *table.Exchange) bool {
	if x.Key() != v.Key() || x.Namespace != v.Namespace() {
		return false
	}
	for name, value := range v.row.Metadata {
		if x.Metadata[name] != value {
			return false
		}
	}
	return true
}

// Versions converts a stream of score rows.
func Versions(rows iter.Seq2[*table.Exchange, error]) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		for row, err := range rows {
			if !yield(NewVersion(row), err) {
				return
			}
		}
	}
}

// Rows is the inverse of [Versions].
func Rows(versions iter.Seq2[Version, error]) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for version, err := range versions {
			if !yield(version.row, err) {
				return
			}
		}
	}
}

// Targets says which scores an erasure reads or deletes. If it is empty, the erasure's filter does: see [Matcher].
type Targets struct {
	// Exchanges selects all scores of these exchanges.
	Exchanges []*table.Exchange
	// Scores selects all versions of these scores, but not the other scores of their exchanges.
	Scores []Version
}

// ParseTargets is the inverse of [Targets.Rows].
func ParseTargets(rows []*table.Exchange) (targets Targets) {
	for _, x := range rows {
		if x.ScoreName == "" {
			targets.Exchanges = append(targets.Exchanges, x)
		} else {
			targets.Scores = append(targets.Scores, NewVersion(x))
		}
	}
	return targets
}

// Len returns the number of exchanges and scores.
func (t Targets) Len() int {
	return len(t.Exchanges) + len(t.Scores)
}

// Rows returns the form in which the targets are sent. The rows have only the columns that identify scores.
func (t Targets) Rows() (rows []*table.Exchange) {
	for _, x := range t.Exchanges {
		rows = append(rows, trimTarget(x))
	}
	for _, version := range t.Scores {
		rows = append(rows, trimTarget(version.row))
	}
	return rows
}

func trimTarget(x *table.Exchange) *table.Exchange {
	return &table.Exchange{
		Time: x.Time, Namespace: x.Namespace, Service: x.Service, Component: x.Component, Metadata: x.Metadata,
		CorrelationID: x.CorrelationID, RequestID: x.RequestID, ClientRequestID: x.ClientRequestID,
		ResponseID: x.ResponseID,
		// Without these columns, a score would stand for its exchange, and so for all other scores of that exchange.
		ScoreName: x.ScoreName, ScoreID: x.ScoreID, ScoreValue: x.ScoreValue, ScoreLabel: x.ScoreLabel,
	}
}
