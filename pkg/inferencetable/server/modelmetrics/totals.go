/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package modelmetrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var (
	requestsDesc = prometheus.NewDesc("sidenote_table_model_requests_total",
		"Total number of inference requests to a model, by result: success, failure, cancelled by the client, "+
			"or unknown without a response event.",
		append(labelNames[:], "result"), nil)
	tokensDesc = prometheus.NewDesc("sidenote_table_model_tokens_total",
		"Total number of tokens that a model reported, by type: input, cached, cache_write or output. "+
			"Input includes cached and cache_write. A type is absent until it is reported.",
		append(labelNames[:], "type"), nil)
	durationDesc = prometheus.NewDesc("sidenote_table_model_request_duration_seconds",
		"Time from the start of a successful request to the end of its response.", labelNames[:], nil)
	firstTokenDesc = prometheus.NewDesc("sidenote_table_model_time_to_first_token_seconds",
		"Time from the start of a successful request to the first token of its stream.", labelNames[:], nil)
)

type result int

const (
	resultSuccess result = iota
	resultFailure
	resultCancelled
	resultUnknown
)

var (
	resultNames = [...]string{
		resultSuccess: "success", resultFailure: "failure", resultCancelled: "cancelled", resultUnknown: "unknown",
	}
	tokenTypes = [...]string{"input", "cached", "cache_write", "output"}
)

func classify(x *table.Exchange) result {
	switch {
	case x.Failed == nil:
		return resultUnknown
	case x.IsCancelled():
		return resultCancelled
	case *x.Failed:
		return resultFailure
	default:
		return resultSuccess
	}
}

// totals are the values of one label set, weighted by sampled_rate.
type totals struct {
	updatedAt            time.Time
	requests             [len(resultNames)]float64
	tokens               [len(tokenTypes)]float64
	hasTokens            [len(tokenTypes)]bool
	duration, firstToken histogram
	// aliasOf identifies the model that answered the first request of this label set. It is set only if the request used
	// another name for that model. See maxAliases.
	aliasOf table.Digest
}

func (t *totals) add(x *table.Exchange, now time.Time) {
	weight := int64(1)
	if x.SampledRate != nil {
		weight = max(*x.SampledRate, 1)
	}
	t.updatedAt = now
	t.requests[classify(x)] += float64(weight)
	for i, count := range [len(tokenTypes)]*int64{x.InputTokens, x.CachedTokens, x.CacheWriteTokens, x.OutputTokens} {
		if count != nil {
			t.tokens[i] += float64(weight) * float64(*count)
			t.hasTokens[i] = true
		}
	}
	// Observe only successes, because quick errors would make a failing model look fast.
	if classify(x) == resultSuccess {
		t.duration.observe(x.DurationMS, weight)
		t.firstToken.observe(x.FirstTokenMS, weight)
	}
}

func (t *totals) collect(labels labelSet, metrics chan<- prometheus.Metric) {
	counter := func(desc *prometheus.Desc, value float64, lastLabel string) {
		metrics <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, value, append(labels[:], lastLabel)...)
	}
	// Export the counter of every result even while it is 0, so that rate() sees the first failure as an increase.
	for i, name := range resultNames {
		counter(requestsDesc, t.requests[i], name)
	}
	for i, name := range tokenTypes {
		if t.hasTokens[i] {
			counter(tokensDesc, t.tokens[i], name)
		}
	}
	t.duration.collect(durationDesc, labels, metrics)
	t.firstToken.collect(firstTokenDesc, labels, metrics)
}

// bucketSeconds are OpenTelemetry's bounds for gen_ai.server.request.duration, and two more for long reasoning.
var bucketSeconds = [...]float64{
	0.01, 0.02, 0.04, 0.08, 0.16, 0.32, 0.64, 1.28, 2.56, 5.12, 10.24, 20.48, 40.96, 81.92, 163.84, 327.68,
}

// histogram is a cumulative latency histogram with weighted observations, which [prometheus.Histogram] lacks.
type histogram struct {
	count      uint64
	sumSeconds float64
	buckets    [len(bucketSeconds)]uint64
}

// observe records a duration weight times. It ignores a nil duration.
func (h *histogram) observe(milliseconds *int64, weight int64) {
	if milliseconds == nil {
		return
	}
	seconds := float64(*milliseconds) / 1000
	h.count += uint64(weight)
	h.sumSeconds += float64(weight) * seconds
	for i, bound := range bucketSeconds {
		if seconds <= bound {
			h.buckets[i] += uint64(weight)
		}
	}
}

// collect sends the histogram to metrics, unless it is empty, as the time to first token is for most models.
func (h *histogram) collect(desc *prometheus.Desc, labels labelSet, metrics chan<- prometheus.Metric) {
	if h.count == 0 {
		return
	}
	buckets := make(map[float64]uint64, len(bucketSeconds))
	for i, bound := range bucketSeconds {
		buckets[bound] = h.buckets[i]
	}
	metrics <- prometheus.MustNewConstHistogram(desc, h.count, h.sumSeconds, buckets, labels[:]...)
}
