/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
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

// storedScoreBytes estimates the memory for joining one score, without its strings.
const storedScoreBytes = 512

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
		score.setAttribute(name, value)
	}
	return score, score.isStorable()
}

// setAttribute takes one metadata attribute of a [ScoreRow]. It returns false for the team attribute.
func (s *Score) setAttribute(name, text string) bool {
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

// isStorable is less strict than Validate, because redaction can make a label or an explanation longer.
func (s *Score) isStorable() bool {
	return s.Name != "" && (s.Value != nil || s.Label != "")
}

// StoredScore is a version of a score, with what identifies its exchange besides the correlation ID.
type StoredScore struct {
	score                   Score
	time                    Timestamp
	namespace, teamBy, team string
}

// ScanScoreRows is [ParseScoreRow] for many rows, one column at a time. It calls reserve with the memory that they take.
func ScanScoreRows(
	ctx context.Context, set RowSet, rows Selection, withExplanations bool, reserve func(context.Context, int64) error,
) ([]StoredScore, error) {
	if err := reserve(ctx, int64(len(rows))*storedScoreBytes); err != nil {
		return nil, err
	}
	stored := make([]StoredScore, len(rows))
	var reserveErr error
	keep := func(text string) string {
		if reserveErr = cmp.Or(reserveErr, reserve(ctx, int64(len(text)))); reserveErr != nil {
			return ""
		}
		return strings.Clone(strutil.ValidUTF8(text))
	}
	visitors := map[*Column]func(int, Value){
		TimeColumn:          func(i int, v Value) { stored[i].time = Timestamp(v.Int) },
		CorrelationIDColumn: func(i int, v Value) { stored[i].score.Exchange = keep(v.Text) },
		NamespaceColumn:     func(i int, v Value) { stored[i].namespace = keep(v.Text) },
		MetadataColumn: func(i int, v Value) {
			if text := keep(v.Text); !stored[i].score.setAttribute(v.Key, text) {
				stored[i].teamBy, stored[i].team = keep(v.Key), text
			}
		},
	}
	if withExplanations {
		visitors[MustColumn("output")] = func(i int, v Value) { stored[i].score.Explanation = keep(v.Text) }
	}
	for column, visit := range visitors {
		if err := cmp.Or(ScanIndexed(ctx, set, column, rows, visit), reserveErr); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(stored, func(s StoredScore) bool { return !s.score.isStorable() }), nil
}

// JoinScores calls visit with the [CurrentScores] of each of some exchanges that has any, in the order of the rows. A
// score belongs to the exchange with the same time, correlation ID, namespace and team.
func JoinScores(
	ctx context.Context, exchanges RowSet, rows Selection, scores []StoredScore, visit func(row int, scores []Score),
) error {
	byKey := make(map[Key][]*StoredScore, len(scores))
	hasTeams := false
	for i := range scores {
		key := Key{Time: scores[i].time, CorrelationID: scores[i].score.Exchange}
		byKey[key] = append(byKey[key], &scores[i])
		hasTeams = hasTeams || scores[i].teamBy != ""
	}
	times := make([]int64, len(rows))
	if err := ReadNumbers(ctx, exchanges, TimeColumn, rows, times); err != nil {
		return err
	}

	// A scan skips NULL, so a pair begins with the result for an exchange without a namespace and a team.
	type pair struct {
		*StoredScore
		isSameNamespace, isSameTeam bool
	}
	pairs := make([][]pair, len(rows))
	err := ScanIndexed(ctx, exchanges, CorrelationIDColumn, rows, func(i int, v Value) {
		for _, s := range byKey[Key{Time: Timestamp(times[i]), CorrelationID: v.Text}] {
			pairs[i] = append(pairs[i], pair{StoredScore: s, isSameNamespace: s.namespace == "", isSameTeam: s.team == ""})
		}
	})
	if err != nil {
		return err
	}
	err = ScanIndexed(ctx, exchanges, NamespaceColumn, rows, func(i int, v Value) {
		for n, p := range pairs[i] {
			pairs[i][n].isSameNamespace = v.Text == p.namespace
		}
	})
	if err == nil && hasTeams {
		err = ScanIndexed(ctx, exchanges, MetadataColumn, rows, func(i int, v Value) {
			for n, p := range pairs[i] {
				if v.Key == p.teamBy {
					pairs[i][n].isSameTeam = v.Text == p.team
				}
			}
		})
	}
	if err != nil {
		return err
	}

	for i, row := range rows {
		var versions []Score
		for _, p := range pairs[i] {
			if p.isSameNamespace && p.isSameTeam {
				versions = append(versions, p.score)
			}
		}
		if len(versions) > 0 {
			visit(row, CurrentScores(versions))
		}
	}
	return nil
}
