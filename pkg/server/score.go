/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// redactingEngine is the Engine that all handlers get, so that no way in can store a score as it arrived.
type redactingEngine struct {
	Engine
	redactor *redact.Redactor
	now      func() time.Time
}

// AddScores implements [table.Scorer].
func (e redactingEngine) AddScores(ctx context.Context, request table.ScoreRequest) ([]table.ScoreState, error) {
	request.Scores = slices.Clone(request.Scores)
	for i, score := range request.Scores {
		// Redaction would hide a text that is too long.
		if err := cmp.Or(score.Validate(), score.CheckTime(e.now())); err != nil {
			return nil, err
		}
		request.Scores[i] = e.redactor.RedactScore(score)
	}
	return e.Engine.AddScores(ctx, request)
}
