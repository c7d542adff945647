/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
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
	quiet, busy string
	// lastRequest is the time of the quiet side's last request.
	lastRequest time.Time
	// laterRequests counts the requests after lastRequest on the side (baseline or candidate) that kept logging.
	laterRequests int
	// strays counts the requests that the quiet side has logged long after lastRequest.
	strays int
}

func (s *silence) String() string {
	requests := "no request"
	if s.strays > 0 {
		requests = "only " + strutil.Count(s.strays, "request")
	}
	return fmt.Sprintf("%q has logged %s since %s, while %q has logged %s",
		s.quiet, requests, format.Time(s.lastRequest), s.busy, format.Count(s.laterRequests))
}

// isRetired reports whether the silent side is the baseline of a finished rollout. Unless the user has named the sides,
// or Revision numbers show which is newer, the baseline may really be a canary that has died.
func (c *Comparison) isRetired(m match, s *silence) bool {
	isOlder := c.isNamed || (c.Field == revisionField && revisionNumber(m.baseline.Value) > 0 &&
		revisionNumber(m.baseline.Value) < revisionNumber(m.candidate.Value))
	return isOlder && s.quiet == m.baseline.Value && m.baseline.whole.Logged > 0
}

// findSilence detects that one side has stopped logging, or returns nil. The side must have missed [minMissedRequests],
// based on its earlier share of the traffic: at 10 %, the other side must have logged 200 requests since.
//
// It reads the whole period of the query, and ignores sampling weights, so that sampling gaps do not look like silence.
func (c *Comparison) findSilence(ctx context.Context, querier table.Querier, m match) (*silence, error) {
	quiet, busy := m.candidate, m.baseline
	if quiet.lastRequest.After(busy.lastRequest) {
		quiet, busy = busy, quiet
	}
	quietLast := quiet.lastRequest
	if busy.lastRequest.Sub(quietLast) < minSilence {
		return nil, nil
	}

	// A side that has logged nothing in the period may have fallen silent before it.
	if quietLast.IsZero() {
		earlier := quiet.Filter
		if !earlier.Since.IsZero() {
			earlier.Since = earlier.Since.Add(-silenceLookback)
		}
		lastBefore, err := findLastRequest(ctx, querier, earlier)
		if err != nil || lastBefore.IsZero() {
			return nil, err
		}
		return &silence{quiet.Value, busy.Value, lastBefore.In(c.Report.Zone()), busy.whole.Logged, 0}, nil
	}

	// Estimate the quiet side's share of the traffic only between its first and last request, because a canary may have
	// been deployed partway through the period.
	during, after := busy.Filter, busy.Filter
	after.Since = quietLast.Add(time.Microsecond)
	during.Since, during.Until = cmp.Or(quiet.firstRequest, quietLast), after.Since
	busyDuring, err := table.Count(ctx, querier, during)
	if err != nil {
		return nil, fmt.Errorf("count the requests before a silence: %w", err)
	}
	busyAfter, err := table.Count(ctx, querier, after)
	if err != nil {
		return nil, fmt.Errorf("count the requests during a silence: %w", err)
	}
	share := float64(quiet.whole.Logged) / float64(quiet.whole.Logged+busyDuring.Exchanges)
	// A side's share of the traffic cannot be estimated from a single request.
	if quiet.whole.Logged < 2 || share*float64(busyAfter.Exchanges) < minMissedRequests {
		return nil, nil
	}
	return &silence{quiet.Value, busy.Value, quietLast.In(c.Report.Zone()), busyAfter.Exchanges, quiet.strays}, nil
}

// findReplacement detects that a named candidate has stopped while a third Revision went on, or returns nil.
func (c *Comparison) findReplacement(ctx context.Context, querier table.Querier, m match) (*silence, error) {
	if !c.isNamed || c.Field != revisionField || m.candidate.whole.Logged == 0 {
		return nil, nil
	}
	for _, s := range c.scopes() {
		for _, third := range s.sides {
			if !slices.Equal(s.values, m.scope) || slices.Contains(c.names[:], third.Value) {
				continue
			}
			var err error
			if third.lastRequest, err = findLastRequest(ctx, querier, third.Filter); err != nil {
				return nil, err
			}
			if !third.lastRequest.After(m.candidate.lastRequest) {
				continue
			}
			if found, err := c.findSilence(ctx, querier, match{m.scope, third, m.candidate}); err != nil || found != nil {
				return found, err
			}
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
