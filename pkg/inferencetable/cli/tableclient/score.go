/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"context"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// AddScores implements [table.Scorer]. It offers each score to one server after another until one finds its exchange,
// because only one server sees an unflushed exchange. Copies left on other servers count as the same score.
func (t *Table) AddScores(ctx context.Context, request table.ScoreRequest) ([]table.ScoreState, error) {
	if t.Cluster != nil {
		filter, err := t.Cluster.Restrict(table.ScoreFilter(request.Where))
		if err != nil {
			return nil, err
		}
		request.Where, _ = filter.ScoreWhere() // Each field still has one value.
	}

	scores := request.Scores
	states := slices.Repeat([]table.ScoreState{table.ScoreWaiting}, len(scores))
	for _, server := range t.servers {
		var positions []int
		request.Scores = nil
		for i, state := range states {
			if state == table.ScoreWaiting {
				positions = append(positions, i)
				request.Scores = append(request.Scores, scores[i])
			}
		}
		if len(positions) == 0 {
			break
		}
		added, err := server.AddScores(ctx, request)
		if err != nil {
			return nil, fmt.Errorf("store scores in %s: %w", server.Name, err)
		}
		for i, position := range positions {
			states[position] = added[i]
		}
	}
	return states, nil
}
