/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxSteps is how many steps a period is divided into. Aligning them can add one.
	maxSteps = 60
	// The tokens of further values in a step, and of longer ones, are summed under the empty key.
	maxTokenGroups     = 100
	maxTokenGroupBytes = 200
	// bucketsPerDoubling makes the latency histogram accurate to about 2 %.
	bucketsPerDoubling = 16
)

var (
	failedColumn       = table.MustColumn("failed")
	durationColumn     = table.MustColumn("duration_ms")
	inputTokensColumn  = table.MustColumn("input_tokens")
	outputTokensColumn = table.MustColumn("output_tokens")
	statusColumn       = table.MustColumn("status")
	modelColumn        = table.MustColumn("model")
	requestModelColumn = table.MustColumn("request_model")
	finishReasonColumn = table.MustColumn("finish_reason")
	sampledRateColumn  = table.MustColumn("sampled_rate")
)

// stepLengths are the lengths below a day. Longer steps are whole days.
var stepLengths = []time.Duration{
	time.Second, 5 * time.Second, 15 * time.Second,
	time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute,
	time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour,
}

// Series implements [table.Querier]. It has no steps if the period is empty, and at most 61.
func (e *Engine) Series(ctx context.Context, filter table.Filter, tokensBy string) (table.Series, error) {
	if filter.Since.IsZero() || filter.Until.IsZero() {
		return table.Series{}, table.Invalidf("missing period: a series needs both since and until")
	}
	since, until := clampTime(filter.Since), clampTime(filter.Until)
	if until <= since {
		_, err := table.Compile(filter)
		return table.Series{}, err
	}

	// Aligned steps stay the same while the period moves, so the partial results of blocks can be cached.
	length := stepLength(until - since)
	start := since - since%length
	end := until + (length-until%length)%length
	filter.Since, filter.Until = start.Time(), end.Time()

	total, unreadable, err := aggregation[stepsByStart]{
		name: fmt.Sprintf("series %d %s", length, tokensBy),
		compute: func(ctx context.Context, set table.RowSet, rows table.Selection) (stepsByStart, error) {
			return computeSteps(ctx, set, rows, length, tokensBy)
		},
		empty: func() stepsByStart { return make(stepsByStart) },
	}.run(ctx, e, filter)
	if err != nil {
		return table.Series{}, err
	}

	series := table.Series{Unreadable: unreadable}
	durations := make(histogram)
	for ; start < end; start += length {
		step := total.lookup(start)
		durations.merge(step.durations)
		series.Steps = append(series.Steps, table.Step{
			Start:         start.Time(),
			End:           min(start+length, table.MaxTimestamp).Time(),
			Requests:      step.requests,
			Failures:      step.failures,
			MissingTokens: step.missingTokens,
			Sampled:       step.sampled,
			Tokens:        step.tokens,
			Latency:       step.durations.latency(),
		})
	}
	series.Latency = durations.latency()
	return series, nil
}

// clampTime returns the nearest time that an exchange can have.
func clampTime(t time.Time) table.Timestamp {
	switch {
	case t.Before(table.Timestamp(0).Time()):
		return 0
	case t.After(table.MaxTimestamp.Time()):
		return table.MaxTimestamp
	default:
		return table.NewTimestamp(t)
	}
}

// stepLength works in microseconds, because a period can be too long for a time.Duration.
func stepLength(period table.Timestamp) table.Timestamp {
	for _, duration := range stepLengths {
		if length := table.Timestamp(duration.Microseconds()); period <= maxSteps*length {
			return length
		}
	}
	const day = table.Timestamp(24 * time.Hour / time.Microsecond)
	return (period/maxSteps/day + 1) * day
}

func computeSteps(
	ctx context.Context, set table.RowSet, rows table.Selection, length table.Timestamp, tokensBy string,
) (stepsByStart, error) {
	steps := make(stepsByStart)
	// A row that has no time, or one of too many, can only be in a foreign file. It counts in a step that is dropped.
	stepByRow := slices.Repeat([]*stepTotals{newStepTotals()}, len(rows))
	tokens := make([]int64, len(rows))
	signs := make([]llmSigns, len(rows))
	addRowTokens := func(i int, value table.Value) { tokens[i] = addTokens(tokens[i], value.Int) }

	scans := []struct {
		column *table.Column
		visit  func(i int, value table.Value)
	}{
		{table.TimeColumn, func(i int, value table.Value) {
			start := table.Timestamp(value.Int) / length * length
			if len(steps) <= maxSteps || steps[start] != nil {
				stepByRow[i] = steps.lookup(start)
			}
			stepByRow[i].requests++
		}},
		{failedColumn, func(i int, value table.Value) { stepByRow[i].failures += int(value.Int) }},
		{durationColumn, func(i int, value table.Value) { stepByRow[i].durations.observe(value.Int) }},
		{inputTokensColumn, addRowTokens},
		{outputTokensColumn, addRowTokens},
		{statusColumn, func(i int, value table.Value) { signs[i].isAnswered = value.Int/100 == 2 }},
		{modelColumn, func(i int, _ table.Value) { signs[i].hasModel = true }},
		{requestModelColumn, func(i int, _ table.Value) { signs[i].hasRequestModel = true }},
		{finishReasonColumn, func(i int, _ table.Value) { signs[i].hasFinishReason = true }},
		{sampledRateColumn, func(i int, value table.Value) {
			if value.Int > 1 {
				stepByRow[i].sampled++
			}
		}},
	}
	for _, scan := range scans {
		if err := table.ScanIndexed(ctx, set, scan.column, rows, scan.visit); err != nil {
			return nil, err
		}
	}

	for i, count := range tokens {
		if count == 0 && signs[i].expectsTokens() {
			stepByRow[i].missingTokens++
		}
	}

	hasTokens := slices.ContainsFunc(tokens, func(count int64) bool { return count > 0 })
	if hasTokens && tokensBy != "" {
		// A value is valid only during the call. Most rows repeat the value before them, and can share its copy.
		group := ""
		err := scanField(ctx, set, table.ParseField(tokensBy), rows, func(i int, value string) {
			if value != group {
				group = strings.Clone(strutil.ValidUTF8(value))
			}
			stepByRow[i].addGroupTokens(group, tokens[i])
			tokens[i] = 0
		})
		if err != nil {
			return nil, err
		}
	}
	for i, count := range tokens {
		stepByRow[i].addGroupTokens("", count)
	}
	return steps, nil
}

// llmSigns is what the columns of a row say about whether an LLM has answered it.
type llmSigns struct {
	isAnswered, hasModel, hasRequestModel, hasFinishReason bool
}

// expectsTokens is false for a predictive model, which has only a model, and for MCP, which has only a finish reason.
func (s llmSigns) expectsTokens() bool {
	return s.isAnswered && (s.hasRequestModel || s.hasModel && s.hasFinishReason)
}

type stepsByStart map[table.Timestamp]*stepTotals

// lookup returns a step, which it adds if necessary.
func (s stepsByStart) lookup(start table.Timestamp) *stepTotals {
	step := s[start]
	if step == nil {
		step = newStepTotals()
		s[start] = step
	}
	return step
}

func (s stepsByStart) merge(other stepsByStart) {
	for start, from := range other {
		to := s.lookup(start)
		to.requests += from.requests
		to.failures += from.failures
		to.missingTokens += from.missingTokens
		to.sampled += from.sampled
		to.durations.merge(from.durations)
		// The order decides which values keep a group of their own, and a chart should not change on reload.
		for _, group := range slices.Sorted(maps.Keys(from.tokens)) {
			to.addGroupTokens(group, from.tokens[group])
		}
	}
}

func (s stepsByStart) sizeBytes() int {
	const stepBytes, bucketBytes = 512, 32

	size := 0
	for _, step := range s {
		size += stepBytes + bucketBytes*len(step.durations)
		for group := range step.tokens {
			size += mapEntryBytes + len(group)
		}
	}
	return size
}

type stepTotals struct {
	requests, failures, missingTokens, sampled int
	// tokens is nil if there are none.
	tokens    map[string]int64
	durations histogram
}

func newStepTotals() *stepTotals {
	return &stepTotals{durations: make(histogram)}
}

// addGroupTokens keeps group, which must be valid UTF-8.
func (s *stepTotals) addGroupTokens(group string, count int64) {
	if count == 0 {
		return
	}
	if s.tokens == nil {
		s.tokens = make(map[string]int64)
	}
	sum, exists := s.tokens[group]
	if !exists && (len(s.tokens) >= maxTokenGroups || len(group) > maxTokenGroupBytes) {
		group, sum = "", s.tokens[""]
	}
	s.tokens[group] = addTokens(sum, count)
}

// histogram counts durations in buckets of exponential width.
type histogram map[int]int

func (h histogram) observe(milliseconds int64) {
	// The upper bound keeps the value of every bucket within an int64.
	bounded := min(max(milliseconds, 0), math.MaxInt64/2)
	h[int(math.Round(bucketsPerDoubling*math.Log2(float64(bounded+1))))]++
}

func (h histogram) merge(other histogram) {
	for bucket, count := range other {
		h[bucket] += count
	}
}

// latency returns nil if the histogram is empty.
func (h histogram) latency() *table.Latency {
	if len(h) == 0 {
		return nil
	}
	return &table.Latency{P50MS: h.percentile(50), P99MS: h.percentile(99)}
}

// percentile returns the shortest duration that a percentage of the observations do not exceed.
func (h histogram) percentile(percent int) int64 {
	total := 0
	for _, count := range h {
		total += count
	}
	seen := 0
	for _, bucket := range slices.Sorted(maps.Keys(h)) {
		seen += h[bucket]
		if 100*seen >= percent*total {
			return int64(math.Round(math.Exp2(float64(bucket)/bucketsPerDoubling))) - 1
		}
	}
	return 0
}
