/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"context"
	"fmt"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// checkPromotion records in pair how the candidate has done since the baseline's last request.
func (c *Comparison) checkPromotion(ctx context.Context, querier table.Querier, m match, pair *Pair) error {
	if pair.Period.IsSequential || m.baseline.whole.Logged == 0 || !m.candidate.lastRequest.After(m.baseline.lastRequest) {
		return nil
	}
	since := m.baseline.lastRequest.Add(time.Microsecond)
	_, alone, err := c.readSamples(ctx, querier, m, Period{Since: since, Until: c.queryEnd()})
	if err != nil {
		return err
	}
	endsWithBaseline := m.baseline.lastRequest.Before(pair.Period.Until) && m.candidate.lastRequest.After(pair.Period.Until)
	if pair.omitsLater = endsWithBaseline && alone.totals.Logged >= minServedRequests; pair.omitsLater {
		pair.Summary += fmt.Sprintf(" This does not cover the time after the baseline's last request, in which its "+
			"failure rate is %s, and its median latency %s.",
			usage.FailureRate.Describe(alone.totals), usage.MedianLatency.Describe(alone.totals))
	}
	if pair.Verdict == Worse {
		return nil
	}

	baseline, isWorse := pair.Baseline.compared, false
	for _, measure := range measures {
		if measure.unit == Ratio && measure.evaluate(baseline, alone, earlyStrictness) == Worse {
			isWorse = true
		}
	}
	// Only a request that has had time to get its response may hang, and a few may just be long.
	if until := c.answeredUntil(m); !isWorse && alone.unanswered.weight > 0 && until.After(since) {
		if _, alone, err = c.readSamples(ctx, querier, m, Period{Since: since, Until: until}); err != nil {
			return err
		}
		isWorse = alone.totals.Logged >= minServedRequests && evaluateIfAllFail(baseline, alone, earlyStrictness) == Worse
	}
	if isWorse {
		pair.doubt = fmt.Sprintf("%q has done worse since its baseline's last request: find the cause, or roll back",
			m.candidate.Value)
	}
	return nil
}
