/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"math"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The indexes of the two sides of a pair.
const baselineSide, candidateSide = 0, 1

// samples holds a sample of the baseline and one of the candidate.
type samples [2]*sample

// sample holds the statistics of some requests of one side of a pair, such as one Revision.
type sample struct {
	// totals lacks the histograms, which are in durations and firstTokens.
	totals usage.Totals
	// These count the requests by outcome. An unanswered request is in flight, hangs, or lost its response event.
	failed, succeeded, cancelled, unanswered count
	durations, firstTokens                   durations
	// answers divides the successful generations into those that are cut off or empty, and the others.
	answers share
}

// sampleFields group requests by outcome and sampling weight. The tests need the weights, because a logged request with
// a weight of 100 is still only one observation.
var sampleFields = []string{"cancelled", "failed", table.InferenceStatusColumn.Name, "sampled_rate"}

// add adds a row of a usage report to the sample. row.Values must begin with the values of [sampleFields].
func (s *sample) add(row usage.Row) {
	cancelled, failed, status := row.Values[0], row.Values[1], row.Values[2]
	weight := float64(row.Requests) / float64(max(row.Logged, 1))
	requests := count{weight, weight * weight}.repeated(float64(row.Logged))
	switch {
	case cancelled != "":
		s.cancelled = s.cancelled.plus(requests)
	case failed == "true":
		s.failed = s.failed.plus(requests)
	case failed == "false":
		s.succeeded = s.succeeded.plus(requests)
		s.durations.add(row.Duration, weight)
		s.firstTokens.add(row.FirstToken, weight)
	default:
		s.unanswered = s.unanswered.plus(requests)
	}
	switch status {
	case table.InferenceCutOff, table.InferenceEmpty:
		s.answers.bad = s.answers.bad.plus(requests)
	case table.InferenceFinished:
		s.answers.good = s.answers.good.plus(requests)
	}
	row.Duration, row.FirstToken = nil, nil
	s.totals.Add(row.Totals)
}

// add merges the latencies of requests that share one sampling weight. The histogram's counts are already weighted.
func (d *durations) add(histogram table.Histogram, weight float64) {
	total := durations{histogram: histogram}.histogramTotal()
	d.count = d.plus(count{total, total * weight})
	d.histogram.Merge(histogram)
}

func (s *sample) counts() [8]*count {
	return [...]*count{
		&s.failed, &s.succeeded, &s.cancelled, &s.unanswered, &s.answers.bad, &s.answers.good,
		&s.durations.count, &s.firstTokens.count,
	}
}

// merge adds another sample, and shares no memory with it.
func (s *sample) merge(other *sample) {
	s.totals.Add(other.totals)
	sums := s.counts()
	for i, c := range other.counts() {
		*sums[i] = sums[i].plus(*c)
	}
	s.durations.histogram.Merge(other.durations.histogram)
	s.firstTokens.histogram.Merge(other.firstTokens.histogram)
}

// reweight multiplies the weight of each request by a factor. The totals are left as they are. The sample can then be
// merged only with other reweighted ones, because its histograms count in fractions of a request.
func (s *sample) reweight(factor float64) {
	const fractions, maxCount = 1024, 1 << 62

	for _, c := range s.counts() {
		*c = c.weighted(factor)
	}
	for _, histogram := range []table.Histogram{s.durations.histogram, s.firstTokens.histogram} {
		for i, bucket := range histogram {
			histogram[i].Count = int64(min(math.Ceil(float64(bucket.Count)*factor*fractions), maxCount))
		}
	}
}

// repeated returns the sample as it would be with more requests of the same kinds. It shares the histograms with s.
func (s sample) repeated(factor float64) *sample {
	for _, c := range s.counts() {
		*c = c.repeated(factor)
	}
	s.totals.Logged = int(float64(s.totals.Logged) * factor)
	return &s
}

func (s *sample) requests() float64 {
	return s.failed.weight + s.succeeded.weight + s.cancelled.weight + s.unanswered.weight
}

func (s *sample) failureRate() *float64 {
	return divide(s.failed.weight, s.failed.weight+s.succeeded.weight)
}

func (s *sample) cancellations() share {
	return share{bad: s.cancelled, good: s.failed.plus(s.succeeded)}
}

// usageTotals returns the totals with their histograms. The sample must not have been reweighted.
func (s *sample) usageTotals() usage.Totals {
	totals := s.totals
	totals.Duration, totals.FirstToken = s.durations.histogram, s.firstTokens.histogram
	return totals
}
