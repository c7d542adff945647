/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"maps"
	"math"
	"slices"

	"github.com/shopspring/decimal"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Totals sums up requests. All fields but Logged and LoggedFailures are weighted by the column sampled_rate.
type Totals struct {
	// Logged is the number of rows in the inference table, and LoggedFailures how many of them have failed.
	Logged, LoggedFailures int
	Requests, Failures     int64
	// EmptyBodies counts the requests that [Query.SeparatesEmptyBodies] has set apart. They are not in Requests, and have
	// no outcome or latency. They are in Logged, and their tokens, cost and scores count.
	EmptyBodies int64
	// Cancelled counts the requests that their clients abandoned, which are neither Failures nor successes. It includes
	// CancelledBeforeOutput.
	Cancelled, CancelledBeforeOutput int64
	// These are the token totals, each unknown if its Count is 0. InputTokens includes CachedTokens and CacheWriteTokens.
	InputTokens, CachedTokens, CacheWriteTokens, OutputTokens table.Sum
	// WithoutResponse counts the requests whose response is pending, lost or not logged. Whether they failed is unknown,
	// and so are their tokens.
	WithoutResponse int64
	// WithoutTokens counts the generations without final token counts: see [table.MissingTokens].
	WithoutTokens int64
	// unanswered is the part of WithoutTokens that is in WithoutResponse too.
	unanswered int64
	// WithoutPrice counts the requests whose model has no price, except for failures without tokens.
	WithoutPrice int64
	// Cost is the exact sum of the known costs. It is invalid if none is known.
	Cost decimal.NullDecimal
	// Duration and FirstToken are in milliseconds. They omit failures, which are often fast.
	Duration, FirstToken table.Histogram
	// Scores maps the name of each numeric score to its sum, in units of [table.ScoreScale].
	Scores map[string]table.Sum
	// lacksRequests is true for a report's total if shed requests are missing from it.
	lacksRequests bool
}

// The measures of a report's aggregation, in the order in which newTotals reads them.
var (
	sums       = []string{"input_tokens", "cached_tokens", "cache_write_tokens", "output_tokens", table.MissingTokens}
	histograms = []string{"duration_ms", "first_token_ms"}
)

// newTotals converts an aggregation group to Totals, without costs. failed and cancelled are the values that all of the
// group's rows have in those columns. group.Sums ends with one sum for each name in scores.
func newTotals(group table.Group, failed, cancelled string, scores []string, price Price) Totals {
	t := Totals{Logged: group.Exchanges, Requests: group.Weight, WithoutTokens: group.Sums[4].Total}
	if price.Input.Decimal.IsPositive() || price.Output.Decimal.IsPositive() {
		t.WithoutTokens = group.Sums[4].Count // It includes finished transcriptions and speech.
	}
	// Leave the token counts unknown if input and output are both 0, which some servers report instead of counting.
	if group.Sums[0].Total > 0 || group.Sums[3].Total > 0 {
		t.InputTokens, t.CachedTokens = group.Sums[0], group.Sums[1]
		t.CacheWriteTokens, t.OutputTokens = group.Sums[2], group.Sums[3]
	}
	for i, name := range scores {
		t.addScore(name, group.Sums[len(sums)+i])
	}
	switch {
	case cancelled == cloudevent.BeforeOutput:
		t.Cancelled, t.CancelledBeforeOutput = group.Weight, group.Weight
	case cancelled != "":
		t.Cancelled = group.Weight
	case failed == "true":
		t.Failures = group.Weight
		t.LoggedFailures = group.Exchanges
	case failed == "":
		t.WithoutResponse = group.Weight
		t.unanswered = t.WithoutTokens
	default:
		t.Duration, t.FirstToken = group.Histograms[0], group.Histograms[1]
	}
	return t
}

// IsEstimate reports whether the totals are inexact, after sampling or shedding.
func (t Totals) IsEstimate() bool {
	return t.isWeighted() || t.lacksRequests
}

func (t Totals) isWeighted() bool {
	return t.Requests != int64(t.Logged)-t.EmptyBodies
}

// Ended returns the number of requests whose outcome is known. If it is 0, Failures and Cancelled are unknown.
func (t Totals) Ended() int64 {
	return t.Requests - t.WithoutResponse
}

// Answered returns the number of requests that are known to have failed or succeeded.
func (t Totals) Answered() int64 {
	return t.Ended() - t.Cancelled
}

// chargeable returns the number of requests that have succeeded, or may have.
func (t Totals) chargeable() int64 {
	return t.Requests - t.Failures - t.Cancelled
}

// MeanScore returns the mean over the requests that have a numeric score with a name. Without any, it is unknown.
func (t Totals) MeanScore(name string) (mean float64, isKnown bool) {
	sum, isKnown := t.Scores[name]
	return float64(sum.Total) / float64(max(sum.Count, 1)) / table.ScoreScale, isKnown
}

// ScoreNames returns the sorted keys of Scores.
func (t Totals) ScoreNames() []string {
	return slices.Sorted(maps.Keys(t.Scores))
}

func (t *Totals) addScore(name string, sum table.Sum) {
	if sum.Count == 0 {
		return
	}
	if t.Scores == nil {
		t.Scores = map[string]table.Sum{}
	}
	sum.Add(t.Scores[name])
	t.Scores[name] = sum
}

func (t Totals) hasTokens() bool {
	return t.InputTokens.Total > 0 || t.OutputTokens.Total > 0
}

// Add adds other requests. The receiver can be the zero value, and shares no memory with other.
func (t *Totals) Add(other Totals) {
	// Saturate instead of overflowing, because a sender can forge any sampling rate.
	add := func(count *int64, more int64) { *count += min(more, math.MaxInt64-*count) }

	t.Logged += other.Logged
	t.LoggedFailures += other.LoggedFailures
	add(&t.Requests, other.Requests)
	add(&t.EmptyBodies, other.EmptyBodies)
	add(&t.Failures, other.Failures)
	add(&t.Cancelled, other.Cancelled)
	add(&t.CancelledBeforeOutput, other.CancelledBeforeOutput)
	add(&t.WithoutResponse, other.WithoutResponse)
	add(&t.WithoutTokens, other.WithoutTokens)
	add(&t.unanswered, other.unanswered)
	add(&t.WithoutPrice, other.WithoutPrice)
	t.InputTokens.Add(other.InputTokens)
	t.CachedTokens.Add(other.CachedTokens)
	t.CacheWriteTokens.Add(other.CacheWriteTokens)
	t.OutputTokens.Add(other.OutputTokens)
	if other.Cost.Valid {
		t.Cost = decimal.NewNullDecimal(t.Cost.Decimal.Add(other.Cost.Decimal))
	}
	t.Duration.Merge(other.Duration)
	t.FirstToken.Merge(other.FirstToken)
	for name, sum := range other.Scores {
		t.addScore(name, sum)
	}
}
