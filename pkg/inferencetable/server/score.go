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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// redactingDatabase redacts scores before storing them. All handlers use it, so no route can bypass redaction.
type redactingDatabase struct {
	Database
	redactor *redact.Redactor
	now      func() time.Time
}

// AddScores implements [table.Scorer].
func (d redactingDatabase) AddScores(ctx context.Context, request table.ScoreRequest) ([]table.ScoreState, error) {
	request.Scores = slices.Clone(request.Scores)
	for i, score := range request.Scores {
		// Validate first, because redaction could shorten a text that exceeds its limit.
		if err := cmp.Or(score.Validate(), score.CheckTime(d.now())); err != nil {
			return nil, err
		}
		request.Scores[i] = d.redactor.RedactScore(score)
	}
	return d.Database.AddScores(ctx, request)
}
