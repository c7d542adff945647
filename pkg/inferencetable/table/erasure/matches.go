/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Matches counts what a filter selects directly. The linked rows and the scores of a matching exchange are not counted.
type Matches struct {
	Exchanges int
	// Scores counts the scores that match although their exchanges do not.
	Scores int
}

// Total returns the number that [Request.MaxDelete] limits.
func (m Matches) Total() int {
	return m.Exchanges + m.Scores
}

func (m Matches) String() string {
	text := strutil.Count(m.Exchanges, "request")
	if m.Scores > 0 {
		text += " and " + strutil.Count(m.Scores, "score") + " of other requests"
	}
	return text
}

// CheckLimit rejects matches that exceed MaxDelete. The error matches [table.ErrInvalid].
func (r Request) CheckLimit(matches Matches) error {
	if r.MaxDelete == nil || matches.Total() <= *r.MaxDelete {
		return nil
	}
	return table.Invalidf("nothing was erased: the filter matches %s, and the limit is %s. Review the matches with "+
		"sidenote find, and erase again with a narrower filter or a higher limit", matches, format.Count(*r.MaxDelete))
}

// EnforceLimit applies [Request.CheckLimit] to what matches now. Call it just before the first deletion. With
// SkipsCascade it accepts any number, because the scores and linked rows of the matches are already gone.
func (t Table) EnforceLimit(ctx context.Context, request Request) error {
	if request.MaxDelete == nil || request.SkipsCascade {
		return nil
	}
	count, err := table.Count(ctx, t.Querier, request.Filter)
	if err != nil {
		return fmt.Errorf("count the matches: %w", err)
	}
	var scores scoreCounts
	if request.Filter.HasWords() {
		if scores, err = t.countScores(ctx, request.Filter); err != nil {
			return fmt.Errorf("count the matching scores: %w", err)
		}
	}
	return request.CheckLimit(Matches{Exchanges: count.Exchanges, Scores: scores.ofOthers})
}

// CountLeftovers counts what an erasure has left of the matches in its preview. It ignores newer exchanges, which are
// the traffic that has arrived since.
func (t Table) CountLeftovers(ctx context.Context, filter table.Filter, preview Preview) (left Matches, err error) {
	if preview.NamedScores > 0 {
		scores, err := t.countScores(ctx, filter)
		if err != nil {
			return Matches{}, err
		}
		left.Scores = scores.ofOthers
	}
	if preview.newestMatch == nil {
		return left, nil
	}
	filter.Until = (*preview.newestMatch + 1).Time()
	count, err := table.Count(ctx, t.Querier, filter)
	left.Exchanges = count.Exchanges
	return left, err
}
