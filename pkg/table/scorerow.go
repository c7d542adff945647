/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"maps"
	"strconv"
	"time"
)

// The metadata attributes of a [ScoreRow]. The first three are from OpenTelemetry's gen_ai.evaluation.result.
const (
	ScoreNameAttribute   = "gen_ai.evaluation.name"
	ScoreValueAttribute  = "gen_ai.evaluation.score.value"
	ScoreLabelAttribute  = "gen_ai.evaluation.score.label"
	ScoreIDAttribute     = "sidenote.score.id"
	ScoreSourceAttribute = "sidenote.score.source"
	ScoreTimeAttribute   = "sidenote.score.time"
)

// scoreTimeLayout has a fixed width, so that SQL can order the versions of a score by its text.
const scoreTimeLayout = "2006-01-02T15:04:05.000000Z"

// ScoreRow returns the row that stores a valid score of an exchange. It has the time, correlation ID, namespace, service
// and team attribute of the exchange, the explanation as its output, and the rest of the score in its metadata. The
// value is rounded to six decimals, and the time of the score to microseconds.
func ScoreRow(x *Exchange, score Score, teamBy string) *Exchange {
	metadata := map[string]string{
		ScoreNameAttribute:   score.Name,
		ScoreLabelAttribute:  score.Label,
		ScoreIDAttribute:     score.ID,
		ScoreSourceAttribute: string(score.Source),
		ScoreTimeAttribute:   score.Time.UTC().Format(scoreTimeLayout),
	}
	if score.Value != nil {
		metadata[ScoreValueAttribute] = FormatScoreValue(*score.Value)
	}
	maps.DeleteFunc(metadata, func(_, value string) bool { return value == "" })
	if teamBy != "" {
		// Even if it is empty, because a reader of the files learns from it which attribute to join by.
		metadata[teamBy] = x.Team(teamBy)
	}
	return &Exchange{
		Time:          x.Time,
		CorrelationID: x.CorrelationID,
		Namespace:     x.Namespace,
		Service:       x.Service,
		Source:        x.Source,
		Output:        score.Explanation,
		Metadata:      metadata,
	}
}

// ParseScoreRow is the inverse of [ScoreRow], with the correlation ID as Score.Exchange. It returns false for a row that
// is no valid score.
func ParseScoreRow(row *Exchange) (Score, bool) {
	score := Score{Exchange: row.CorrelationID, Explanation: row.Output}
	for name, value := range row.Metadata {
		score.SetAttribute(name, value)
	}
	return score, score.IsComplete()
}

// SetAttribute takes one metadata attribute of a [ScoreRow]. It returns false for the team attribute.
func (s *Score) SetAttribute(name, text string) bool {
	switch name {
	case ScoreNameAttribute:
		s.Name = text
	case ScoreValueAttribute:
		if value, err := strconv.ParseFloat(text, 64); err == nil && -MaxScoreValue <= value && value <= MaxScoreValue {
			s.Value = &value
		}
	case ScoreLabelAttribute:
		s.Label = text
	case ScoreIDAttribute:
		s.ID = text
	case ScoreSourceAttribute:
		s.Source = ScoreSource(text)
	case ScoreTimeAttribute:
		s.Time, _ = time.Parse(time.RFC3339, text) // Without a time, it is the oldest version.
	default:
		return false
	}
	return true
}

// IsComplete reports whether a stored score counts. It is less strict than Validate, because redaction can make a label
// or an explanation longer.
func (s *Score) IsComplete() bool {
	return s.Name != "" && (s.Value != nil || s.Label != "")
}
