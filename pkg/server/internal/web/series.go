/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxChartSteps is how many steps a period is divided into. Aligning them can add one.
const maxChartSteps = 60

const maxSmallChartTicks = 4

// stepLengths are the lengths below a day. Longer steps are whole days.
var stepLengths = []time.Duration{
	time.Second, 5 * time.Second, 15 * time.Second,
	time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute,
	time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour,
}

// The positions of the measures in the query of the charts.
const (
	failedSum, inputTokensSum, outputTokensSum, missingTokensSum = 0, 1, 2, 3
	durationHistogram, sampledRateHistogram                      = 0, 1
)

// timeSeries is the data of the charts.
type timeSeries struct {
	// Steps has no gaps. The first and the last are cut to the filter's period.
	Steps      []seriesStep
	StepLength time.Duration
	Axis       []axisTick
	// Latency covers all steps. It is nil if no exchange has a duration.
	Latency    *latencyQuantiles
	Unreadable []*table.UnreadableError
	// CompleteUntil is zero unless Trino has answered.
	CompleteUntil time.Time
}

// seriesStep aggregates the exchanges from Start up to, but not including, End. Nothing is weighted.
type seriesStep struct {
	Start, End                        time.Time
	Requests, Failures, MissingTokens int
	// Sampled counts the requests that stand for several.
	Sampled int
	// Tokens sums input and output tokens by the value of a field, and OtherTokens those of the values beyond the limit
	// on groups. They are floats, because forged counts can overflow an integer.
	Tokens      map[string]float64
	OtherTokens float64
	Latency     *latencyQuantiles
}

type latencyQuantiles struct {
	P50MS, P99MS int64
}

// querySeries gets the data of all charts from one aggregation, which opens each file once. The filter has a period.
func querySeries(
	ctx context.Context, querier table.Querier, filter table.Filter, zone *time.Location, tokensBy string,
) (timeSeries, error) {
	length := chooseStepLength(filter.Until.Unix() - filter.Since.Unix())
	query := table.AggregateQuery{
		Filter:     filter.OnlyInferences(),
		GroupBy:    []string{tokensBy},
		Step:       table.Step(length.String()),
		TimeZone:   zone.String(),
		Sums:       []string{"failed", "input_tokens", "output_tokens", table.MissingTokens},
		Histograms: []string{"duration_ms", "sampled_rate"},
	}
	bounds, err := query.Steps()
	if err != nil || len(bounds) == 0 {
		return timeSeries{}, err
	}
	result, err := querier.Aggregate(ctx, query)
	if err != nil {
		return timeSeries{}, err
	}

	groupsByStart := make(map[table.Timestamp][]table.Group)
	for _, group := range slices.Concat(result.Groups, result.Others) {
		groupsByStart[group.Start] = append(groupsByStart[group.Start], group)
	}
	series := timeSeries{StepLength: length, Unreadable: result.Unreadable, CompleteUntil: completeUntil(result)}
	series.Axis = newTimeAxis(bounds, zone, maxSmallChartTicks)
	var all table.Group
	for i, start := range bounds[:len(bounds)-1] {
		step, total := newSeriesStep(groupsByStart[start])
		step.Start = max(start, table.NewTimestamp(filter.Since)).Time()
		step.End = min(bounds[i+1], table.NewTimestamp(filter.Until)).Time()
		series.Steps = append(series.Steps, step)
		all.Add(total)
	}
	series.Latency = newLatencyQuantiles(all)
	return series, nil
}

// chooseStepLength takes seconds, because a period can be too long for a time.Duration.
func chooseStepLength(periodSeconds int64) time.Duration {
	for _, length := range stepLengths {
		if periodSeconds <= maxChartSteps*int64(length.Seconds()) {
			return length
		}
	}
	return time.Duration(periodSeconds/maxChartSteps/int64(day.Seconds())+1) * day
}

// newSeriesStep sums up the groups of one step.
func newSeriesStep(groups []table.Group) (step seriesStep, total table.Group) {
	if len(groups) == 0 {
		return seriesStep{}, table.Group{}
	}
	step.Tokens = make(map[string]float64)
	for _, group := range groups {
		total.Add(group)
		tokens := float64(group.Sums[inputTokensSum].Total) + float64(group.Sums[outputTokensSum].Total)
		if len(group.Values) == 0 {
			step.OtherTokens = tokens
		} else if tokens > 0 {
			step.Tokens[group.Values[0]] = tokens
		}
	}
	step.Requests = total.Exchanges
	step.Failures = int(total.Sums[failedSum].Total)
	step.MissingTokens = int(total.Sums[missingTokensSum].Total)
	step.Latency = newLatencyQuantiles(total)
	for _, bucket := range total.Histograms[sampledRateHistogram] {
		if bucket.Min > 1 {
			step.Sampled += int(bucket.Count)
		}
	}
	return step, total
}

// newLatencyQuantiles returns nil if no exchange of a group has a duration.
func newLatencyQuantiles(group table.Group) *latencyQuantiles {
	if group.Exchanges == 0 || len(group.Histograms[durationHistogram]) == 0 {
		return nil
	}
	durations := group.Histograms[durationHistogram]
	return &latencyQuantiles{P50MS: durations.Quantile(0.5), P99MS: durations.Quantile(0.99)}
}
