/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// minMissedRequests is how many expected requests a side must miss to count as silent. The odds by chance are e^-20.
	minMissedRequests = 20
	// minSilence is the shortest gap in a side's requests that counts as silence. A shorter gap may be a delivery delay.
	minSilence = 10 * time.Second
	// minLoneSilence replaces minSilence if no other side shows that events still arrive.
	minLoneSilence = time.Minute
	// silenceLookback is how long before the period a side's last request is searched for.
	silenceLookback = 24 * time.Hour
)

// silence describes a side that has stopped logging while the other side went on. A sidecar cannot log the requests
// that fail in front of its pod, so a Revision whose pods are gone shows no failures, only silence.
type silence struct {
	quiet string
	// lastRequest is the time of the quiet side's last request.
	lastRequest time.Time
	// laterRequests counts the requests after lastRequest on the sides that kept logging.
	laterRequests int
	// strays counts the requests that the quiet side has logged long after lastRequest.
	strays int
}

func (s *silence) String() string {
	requests := "no request"
	if s.strays > 0 {
		requests = "only " + strutil.Count(s.strays, "request")
	}
	return fmt.Sprintf("%q has logged %s since %s, while the others have logged %s",
		s.quiet, requests, format.Time(s.lastRequest), format.Count(s.laterRequests))
}

// checkSilence records in pair whether one of its sides has stopped before the other, or before a third Revision.
func (c *Comparison) checkSilence(ctx context.Context, querier table.Querier, m match, pair *Pair) (err error) {
	wentOnUntil := m.baseline.lastRequest
	if c.Field == revisionField && !m.candidate.isEarlier {
		if wentOnUntil, err = findLastRequest(ctx, querier, m.candidate.Filter.With(revisionField, "")); err != nil {
			return err
		}
	}
	if pair.silence, err = c.findStop(ctx, querier, m.candidate, wentOnUntil); err == nil && pair.silence == nil {
		pair.silence, err = c.findStop(ctx, querier, m.baseline, m.candidate.lastRequest)
	}
	switch {
	case pair.silence == nil:
	case pair.silence.quiet != m.baseline.Value || !c.isOrdered(*pair) || m.baseline.whole.Logged == 0:
		pair.Verdict = Silent
	case c.hasFallenQuiet(m.candidate): // The baseline was retired, as after any promotion.
		pair.doubt = fmt.Sprintf("%q has stopped after its baseline, at %s: check that its pods are ready and get traffic",
			m.candidate.Value, format.Time(m.candidate.lastRequest.In(c.Report.Zone())))
	}
	return err
}

// findStop detects that a side has stopped logging before the time until, apart from a few strays, or returns nil. It
// must have missed [minMissedRequests], based on its earlier share of the traffic: at 10 %, the others must have logged
// 200 requests since. It ignores sampling weights, so that sampling gaps do not look like silence.
func (c *Comparison) findStop(ctx context.Context, querier table.Querier, s *Side, until time.Time) (*silence, error) {
	others := s.Filter.With(usage.GroupField(c.Field), "").Without(usage.GroupField(c.Field), s.Value)
	// A side that has logged nothing in the period may have fallen silent before it.
	if s.lastRequest.IsZero() {
		earlier := s.Filter
		if !earlier.Since.IsZero() {
			earlier.Since = earlier.Since.Add(-silenceLookback)
		}
		lastBefore, err := findLastRequest(ctx, querier, earlier)
		if err != nil || lastBefore.IsZero() {
			return nil, err
		}
		after, err := table.Count(ctx, querier, others)
		return &silence{s.Value, lastBefore.In(c.Report.Zone()), after.Exchanges, 0}, err
	}

	filter := between(s.Filter, s.firstRequest, s.lastRequest)
	times, err := requestTimes(ctx, querier, table.Query{Filter: filter, Limit: 100})
	// Estimate the share without the requests at either end, which can be strays. One request shows no share.
	ends := min(len(times)/3, minServedRequests-1)
	if err != nil || len(times) < 2 || until.Sub(times[ends]) < minSilence {
		return nil, err
	}
	beside, err := table.Count(ctx, querier, between(others, times[ends], times[len(times)-1-ends]))
	if err != nil {
		return nil, fmt.Errorf("count the requests before a silence: %w", err)
	}
	share := float64(len(times)-2*ends) / float64(len(times)-2*ends+beside.Exchanges)
	for _, strays := range []int{0, ends} {
		others.Since = times[strays].Add(time.Microsecond)
		after, err := table.Count(ctx, querier, others)
		if err != nil {
			return nil, fmt.Errorf("count the requests during a silence: %w", err)
		}
		hasMissed := share*float64(after.Exchanges) >= float64(minMissedRequests+2*strays)
		if hasMissed && until.Sub(times[strays]) >= minSilence {
			return &silence{s.Value, times[strays].In(c.Report.Zone()), after.Exchanges, s.strays + strays}, nil
		}
	}
	return nil, nil
}

// hasFallenQuiet reports whether a side that served alone has since missed [minMissedRequests] at its own rate. Nothing
// shows whether its pods or its clients are gone.
func (c *Comparison) hasFallenQuiet(s *Side) bool {
	end := slices.MinFunc([]time.Time{c.now, c.queryEnd()}, time.Time.Compare)
	meanInterval := s.lastRequest.Sub(s.firstRequest) / time.Duration(max(s.whole.Logged-1, 1))
	return end.Sub(s.lastRequest) >= max(minLoneSilence, minMissedRequests*meanInterval)
}

// findLastRequest returns the time of the latest readable exchange, or else the zero time.
func findLastRequest(ctx context.Context, querier table.Querier, filter table.Filter) (time.Time, error) {
	filter.Engine = table.EngineEmbedded // Trino cannot see the requests since the last flush.
	return usage.FindRequestTime(ctx, querier, table.Query{Filter: filter})
}
