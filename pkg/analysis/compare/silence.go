/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"context"
	"fmt"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// minMissedRequests is how many requests a side must miss to be silent. Chance skips so many in one of e^20 runs.
	minMissedRequests = 20
	// minSilence allows for events on their way. A busy model gets 20 requests in the time that one delivery takes.
	minSilence = 10 * time.Second
	// silenceLookback is how long before the period a side's last request is searched for.
	silenceLookback = 24 * time.Hour
)

// silence describes a side that has stopped logging while the other side went on. A sidecar cannot log the requests
// that fail in front of its pod, so a Revision whose pods are gone shows no failures, only silence.
type silence struct {
	quiet, busy string
	// lastRequest is the time of the quiet side's last request.
	lastRequest time.Time
	// laterRequests counts the busy side's logged requests after lastRequest.
	laterRequests int
}

func (s *silence) String() string {
	return fmt.Sprintf("%q has logged no request since %s, while %q has logged %s",
		s.quiet, s.lastRequest.UTC().Format(time.RFC3339), s.busy, format.Count(s.laterRequests))
}

// findSilence returns nil unless the earlier share of one side predicts at least [minMissedRequests] after its last
// request. With a share of 10 %, the other side must have logged 200 since then.
//
// It counts logged requests without their weights, so that the gaps of sampling are no silence.
func findSilence(ctx context.Context, querier table.Querier, pair Pair) (*silence, error) {
	quiet, busy := pair.Candidate, pair.Baseline
	quietLast, err := findLastRequest(ctx, querier, quiet.Filter)
	if err != nil {
		return nil, err
	}
	busyLast, err := findLastRequest(ctx, querier, busy.Filter)
	if err != nil {
		return nil, err
	}
	if quietLast.After(busyLast) {
		quiet, busy, quietLast, busyLast = busy, quiet, busyLast, quietLast
	}
	if busyLast.Sub(quietLast) < minSilence {
		return nil, nil
	}

	// A side that has logged nothing in the period may have fallen silent before it.
	if quietLast.IsZero() {
		earlier := quiet.Filter
		if !earlier.Since.IsZero() {
			earlier.Since = earlier.Since.Add(-silenceLookback)
		}
		if quietLast, err = findLastRequest(ctx, querier, earlier); err != nil || quietLast.IsZero() {
			return nil, err
		}
		return &silence{quiet.Value, busy.Value, quietLast, busy.logged}, nil
	}

	// A canary joins during the period, so its share counts only from its first request.
	quietFirst, err := findRequest(ctx, querier, table.Query{Filter: quiet.Filter, OldestFirst: true})
	if err != nil {
		return nil, err
	}
	during, after := busy.Filter, busy.Filter
	after.Since = quietLast.Add(time.Microsecond)
	during.Since, during.Until = quietFirst, after.Since
	busyDuring, err := table.Count(ctx, querier, during)
	if err != nil {
		return nil, fmt.Errorf("count the requests before a silence: %w", err)
	}
	busyAfter, err := table.Count(ctx, querier, after)
	if err != nil {
		return nil, fmt.Errorf("count the requests during a silence: %w", err)
	}
	share := float64(quiet.logged) / float64(quiet.logged+busyDuring.Exchanges)
	// One request alone shows no share.
	if quiet.logged < 2 || share*float64(busyAfter.Exchanges) < minMissedRequests {
		return nil, nil
	}
	return &silence{quiet.Value, busy.Value, quietLast, busyAfter.Exchanges}, nil
}

func findLastRequest(ctx context.Context, querier table.Querier, filter table.Filter) (time.Time, error) {
	return findRequest(ctx, querier, table.Query{Filter: filter})
}

// findRequest returns the time of the first readable exchange in the order of a query, or else the zero time.
func findRequest(ctx context.Context, querier table.Querier, query table.Query) (time.Time, error) {
	query.Limit, query.Projection = 1, table.ShortColumns
	query.Filter.Engine = table.EngineEmbedded // Trino cannot see the requests since the last flush.
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return time.Time{}, fmt.Errorf("find a request: %w", err)
		}
		return x.Time.Time(), nil
	}
	return time.Time{}, nil
}
