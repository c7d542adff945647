/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"math"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// turnSum adds up the turns of a conversation. A session that passes a gateway has a row for each hop, and the table's
// own sums count them all.
type turnSum struct {
	hop.Merger
	costSum
	counts table.Conversation
	// withoutTokens counts the turns that are missing in the sums of tokens.
	withoutTokens int
	durationMS    int64
	// scores covers the rows of all hops. Only the list sets it, for a row of several turns.
	scores scoreRanges
}

func newTurnSum(prices *usage.Prices) *turnSum {
	s := &turnSum{}
	addTokens := func(sum, count *int64) {
		if count != nil {
			*sum += min(max(*count, 0), math.MaxInt64-*sum)
		}
	}
	s.Visit = func(x *table.Exchange) {
		s.addCost(prices, x)
		s.counts.Turns++
		addTokens(&s.counts.InputTokens, x.InputTokens)
		addTokens(&s.counts.OutputTokens, x.OutputTokens)
		if x.InputTokens != nil {
			s.counts.TurnsWithTokens++
		}
		if x.HasFailed() && x.Cancelled == "" {
			s.counts.Failures++
		}
		if x.DurationMS != nil {
			s.durationMS += *x.DurationMS
		}
		isFinishedAudio := x.InferenceStatus == table.InferenceFinished && table.AudioPath.MatchString(x.Path)
		if table.IsMissingTokens(x.InferenceStatus, x.HasTokenCounts()) && !isFinishedAudio {
			s.withoutTokens++
		}
	}
	return s
}

// correct returns the table's sums of the same turns, with each request counted once. Call it after Flush.
func (s *turnSum) correct(c table.Conversation) table.Conversation {
	if s.Repeats > 0 {
		c.Turns, c.Failures, c.TurnsWithTokens = s.counts.Turns, s.counts.Failures, s.counts.TurnsWithTokens
		c.InputTokens, c.OutputTokens = s.counts.InputTokens, s.counts.OutputTokens
	}
	return c
}
