/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

// The scored exchanges have the same number in both fields, and the others in neither.
const scoreField, columnField = "score.stars", "reasoning_tokens"

// scoreQueries are requests to the API, with FIELD in the place of a field. The last word of its name tells what a
// server has cached: nothing, the result of the same request, or what an earlier request has left.
var scoreQueries = [][]struct{ name, request string }{
	{
		{"filter, cold", "/count?FIELD<2"},
		{"filter, repeated", "/count?FIELD<2"},
		{"group, warm", "/aggregate?_group_by=FIELD"},
	},
	{
		{"group, cold", "/aggregate?_group_by=FIELD"},
		{"group, repeated", "/aggregate?_group_by=FIELD"},
		{"filter, warm", "/count?FIELD<2"},
	},
}

func scoreFigure(query, measure string) string {
	return "scores: " + query + ", " + measure
}

// measureScores compares queries about a score with the same ones about a column.
func (b *bench) measureScores(ctx context.Context) (figures, error) {
	dir, err := b.ensureMonth(ctx, "scores", writeScores)
	if err != nil {
		return nil, err
	}
	seconds := make(map[string]float64)
	answers := make(map[string]string)
	for _, queries := range scoreQueries {
		for _, field := range []string{columnField, scoreField} {
			_, err := b.withServer(ctx, dir, func(s *server) error {
				if err := s.waitUntilIdle(ctx); err != nil {
					return err
				}
				for _, query := range queries {
					before := s.cpuTime()
					answer, err := get(ctx, s.uiURL+"/api/v1"+strings.ReplaceAll(query.request, "FIELD", field))
					if err != nil {
						return err
					}
					seconds[query.name+field] = (s.cpuTime() - before).Seconds()
					if field == scoreField && answer != answers[query.name] {
						return fmt.Errorf("%s: got %.200q, and %.200q for the column", query.name, answer, answers[query.name])
					}
					answers[query.name] = answer
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}

	result := figures{}
	for name := range answers {
		result[scoreFigure(name, "s")] = seconds[name+scoreField]
		result[scoreFigure(name, "relative to a column")] = seconds[name+scoreField] / seconds[name+columnField]
	}
	return result, nil
}

// writeScores gives a tenth of the exchanges of a day one to five stars.
func writeScores(ctx context.Context, dir string, rows rowset.Rows) error {
	random := rand.New(rand.NewPCG(uint64(rows[0].Time), 0))
	var scores rowset.Rows
	for _, i := range random.Perm(len(rows))[:len(rows)/10] {
		x := rows[i]
		x.ReasoningTokens = new(1 + random.Int64N(5))
		score := table.Score{
			Name:        strings.TrimPrefix(scoreField, table.ScorePrefix),
			Value:       new(float64(*x.ReasoningTokens)),
			Explanation: x.Input,
			Source:      table.ScoreSourceHuman,
			ID:          x.UserID,
			Time:        x.Time.Time().Add(time.Minute),
		}
		scores = append(scores, scoring.Row(x, score, traffic.TeamBy))
	}
	return writeDay(ctx, filepath.Join(dir, objstore.ScoresName), table.ScoreFile, scores)
}
