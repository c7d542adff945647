/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// These are the significance levels of the tests. Their sum, 4.5 %, is below the documented false alarm rate of 5 %.
const (
	failureAlpha, latencyAlpha, tailAlpha, firstTokenAlpha, cutOffAlpha = 0.02, 0.01, 0.003, 0.004, 0.004
	cancelledAlpha                                                      = 0.004
)

// Verdict says how a candidate does against its baseline.
type Verdict string

// Values of Verdict.
const (
	// Worse and Better mean a difference that is significant, and large enough to matter.
	Worse  Verdict = "worse"
	Better Verdict = "better"
	// NoDifference means that no change was found, and that the sample is large enough to rule out a big regression.
	NoDifference Verdict = "no difference"
	// TooFewRequests means that a large change for the worse was neither found nor ruled out.
	TooFewRequests Verdict = "too few requests"
	// WorseAlone means that the candidate's rates got worse while it served alone, which may have another cause. It
	// applies only to a [Pair], as does Silent.
	WorseAlone Verdict = "worse when alone"
	// Silent means that one side has stopped logging while the other side went on.
	Silent Verdict = "silent"
)

// precedence orders verdicts by priority. The first that any measure reaches becomes the pair's verdict.
var precedence = []Verdict{Worse, WorseAlone, Silent, TooFewRequests, Better, NoDifference}

func comparePrecedence(a, b Verdict) int {
	return slices.Index(precedence, a) - slices.Index(precedence, b)
}

// Unit is the unit of a [Measure].
type Unit string

// Values of Unit. A Ratio is from 0 to 1. Currency is an amount in the currency of the price list.
const (
	Number       Unit = "number"
	Ratio        Unit = "ratio"
	Milliseconds Unit = "ms"
	Currency     Unit = "currency"
	Score        Unit = "score"
)

// format writes a value for a user, such as "1.2 %", "135 ms", "0.25 EUR", or "unknown" for nil. currency may be empty.
func (u Unit) format(value *float64, currency string) string {
	switch {
	case value == nil:
		return "unknown"
	case u == Ratio:
		return format.Percent(*value)
	case u == Milliseconds:
		return format.Milliseconds(*value)
	case u == Currency:
		return format.Money(*value, currency)
	case u == Score:
		return format.Mean(*value)
	case *value >= 100:
		return format.Count(*value)
	default: // The mean of a few tokens needs its decimal.
		return strconv.FormatFloat(math.Round(10**value)/10, 'f', -1, 64)
	}
}

// Measure is one figure of both sides of a [Pair], weighted by sampled_rate.
type Measure struct {
	// Name is for programs, such as failure_rate, and Label for users.
	Name  string `json:"name"`
	Label string `json:"-"`
	Unit  Unit   `json:"unit"`
	// Baseline and Candidate are nil if they are unknown.
	Baseline  *float64 `json:"baseline"`
	Candidate *float64 `json:"candidate"`
	// WeightedBaseline and WeightedCandidate are the values that Verdict is based on: see [standardize].
	WeightedBaseline  *float64 `json:"weighted_baseline,omitempty"`
	WeightedCandidate *float64 `json:"weighted_candidate,omitempty"`
	// Verdict is empty for a measure that is only shown, or that does not apply to these requests.
	Verdict Verdict `json:"verdict,omitempty"`

	// noun is the measure's name for use in a sentence, such as "failure rate".
	noun string
	// tolerance is the size of regression that must be ruled out for the candidate to pass. It is absolute for ratios,
	// and otherwise relative to the baseline. It is 0 for the p95 latency, whose test uses slowTolerance instead.
	tolerance float64
	// These are true for a count that is extrapolated from sampling weights.
	isBaselineEstimate, isCandidateEstimate bool
}

// Describe writes the values of the baseline and the candidate for a user. Like [usage.Measure.Describe], it marks a
// count that sampling or shedding has made an estimate. currency may be empty.
func (m Measure) Describe(currency string) [2]string {
	describe := func(value *float64, isEstimate bool) string {
		if isEstimate && *value > 0 {
			return "~" + m.Unit.format(value, currency)
		}
		return m.Unit.format(value, currency)
	}
	return [2]string{describe(m.Baseline, m.isBaselineEstimate), describe(m.Candidate, m.isCandidateEstimate)}
}

// DescribeWeighted writes the values behind the verdict if they differ notably from the plain ones, as after an outage.
// Otherwise it returns "".
func (m Measure) DescribeWeighted() string {
	differs := func(plain, weighted *float64) bool {
		return plain != nil && weighted != nil && math.Abs(*plain-*weighted) > minRelativeChange**plain+minShareChange
	}
	if !differs(m.Baseline, m.WeightedBaseline) && !differs(m.Candidate, m.WeightedCandidate) {
		return ""
	}
	return fmt.Sprintf("weighted by interval: %s and %s",
		m.Unit.format(m.WeightedBaseline, ""), m.Unit.format(m.WeightedCandidate, ""))
}

// asCount returns m as a count of some of the requests in the totals. Both of its values must be known.
func (m Measure) asCount(baseline, candidate usage.Totals) Measure {
	m.isBaselineEstimate, m.isCandidateEstimate = baseline.IsEstimate(), candidate.IsEstimate()
	return m
}

// describeTolerance returns a phrase such as "failure rate +2 points". The baseline must be known.
func (m Measure) describeTolerance() string {
	if m.Unit == Ratio {
		return fmt.Sprintf("%s +%.2g points", m.noun, 100*toleratedIncrease(*m.WeightedBaseline, m.tolerance))
	}
	return fmt.Sprintf("%s +%s", m.noun, format.Percent(m.tolerance))
}

const unansweredMeasure, failureMeasure = "without_response", "failure_rate"

// measures lists the statistics that are compared, in display order.
var measures = []struct {
	name, label string
	unit        Unit
	isCount     bool
	noun        string
	tolerance   float64
	value       func(*sample) *float64
	evaluate    func(baseline, candidate *sample, r rigor) Verdict
}{
	{
		name: "requests", label: "Requests", unit: Number, isCount: true,
		value: func(s *sample) *float64 { return new(s.requests()) },
	}, {
		name: unansweredMeasure, label: "Without a response", unit: Number, isCount: true,
		noun:  "requests without a response",
		value: func(s *sample) *float64 { return new(s.unanswered.weight) },
	}, {
		name: failureMeasure, label: "Failure rate", unit: Ratio,
		noun: "failure rate", tolerance: failureTolerance,
		value:    (*sample).failureRate,
		evaluate: evaluateFailures,
	}, {
		name: "cancelled_share", label: "Cancelled", unit: Ratio,
		noun: "cancellations", tolerance: failureTolerance,
		value: func(s *sample) *float64 { return divide(s.cancelled.weight, s.requests()-s.unanswered.weight) },
		evaluate: func(baseline, candidate *sample, r rigor) Verdict {
			if baseline.cancelled.weight+candidate.cancelled.weight == 0 {
				return ""
			}
			before, after := baseline.cancellations(), candidate.cancellations()
			return evaluateShares(before, after, cancelledAlpha/r.strictness, failureTolerance)
		},
	}, {
		name: "cut_off_rate", label: "Cut-off or empty answers", unit: Ratio,
		noun: "cut-off answers", tolerance: cutOffTolerance,
		value: func(s *sample) *float64 {
			return divide(s.answers.bad.weight, s.answers.bad.weight+s.answers.good.weight)
		},
		evaluate: func(baseline, candidate *sample, r rigor) Verdict {
			if baseline.answers == (share{}) && candidate.answers == (share{}) {
				return "" // It is no language model.
			}
			return evaluateShares(baseline.answers, candidate.answers, cutOffAlpha/r.strictness, cutOffTolerance)
		},
	}, {
		name: "duration_p50_ms", label: "Latency, median", unit: Milliseconds,
		noun: "median latency", tolerance: latencyTolerance,
		value: func(s *sample) *float64 { return quantile(s.durations.histogram, 0.5) },
		evaluate: func(baseline, candidate *sample, r rigor) Verdict {
			return evaluateLatency(baseline.durations, candidate.durations, latencyAlpha, r)
		},
	}, {
		name: "duration_p95_ms", label: "Latency, p95", unit: Milliseconds,
		noun:  "p95 latency",
		value: func(s *sample) *float64 { return quantile(s.durations.histogram, 0.95) },
		evaluate: func(baseline, candidate *sample, r rigor) Verdict {
			return evaluateTail(baseline.durations, candidate.durations, r)
		},
	}, {
		name: "first_token_p50_ms", label: "Time to first token, median", unit: Milliseconds,
		noun: "time to first token", tolerance: latencyTolerance,
		value: func(s *sample) *float64 { return quantile(s.firstTokens.histogram, 0.5) },
		evaluate: func(baseline, candidate *sample, r rigor) Verdict {
			if max(baseline.firstTokens.size(), candidate.firstTokens.size()) < r.minDurations {
				return "" // Clients hardly stream, so waiting would not help.
			}
			return evaluateLatency(baseline.firstTokens, candidate.firstTokens, firstTokenAlpha, r)
		},
	}, {
		name: "input_tokens_per_request", label: "Input tokens per request", unit: Number,
		value: func(s *sample) *float64 { return mean(s.totals.InputTokens) },
	}, {
		name: "output_tokens_per_request", label: "Output tokens per request", unit: Number,
		value: func(s *sample) *float64 { return mean(s.totals.OutputTokens) },
	}, {
		name: "cost_per_success", label: "Cost per successful request", unit: Currency,
		value: meanCost,
	},
}

// evaluate tests the judged samples on each measure, and returns the most serious verdict and all measures. Their plain
// values are those of the shown samples, and so agree with a list of those requests.
func evaluate(shown, judged samples, r rigor) (Verdict, []Measure) {
	verdict := NoDifference
	var results []Measure
	for _, m := range measures {
		measure := Measure{Name: m.name, Label: m.label, Unit: m.unit, noun: m.noun, tolerance: m.tolerance}
		measure.Baseline, measure.Candidate = m.value(shown[baselineSide]), m.value(shown[candidateSide])
		if m.evaluate != nil && judged[candidateSide].totals.Logged > 0 {
			measure.Verdict = m.evaluate(judged[baselineSide], judged[candidateSide], r)
		}
		if measure.Verdict != "" {
			measure.WeightedBaseline, measure.WeightedCandidate = m.value(judged[baselineSide]), m.value(judged[candidateSide])
		}
		if m.isCount {
			measure = measure.asCount(shown[baselineSide].totals, shown[candidateSide].totals)
		}
		if measure.Verdict != "" {
			verdict = slices.MinFunc([]Verdict{verdict, measure.Verdict}, comparePrecedence)
		}
		results = append(results, measure)
	}
	if judged[candidateSide].totals.Logged == 0 {
		verdict = TooFewRequests
	}
	return verdict, append(results, scoreMeasures(shown[baselineSide].totals, shown[candidateSide].totals)...)
}

// scoreMeasures returns the mean and the count of each score that one side has. They get no verdict, because only the
// sender knows whether a higher value is better.
func scoreMeasures(baseline, candidate usage.Totals) []Measure {
	var both usage.Totals
	both.Add(baseline)
	both.Add(candidate)
	var result []Measure
	for _, name := range both.ScoreNames() {
		before, after := baseline.Scores[name], candidate.Scores[name]
		result = append(result, Measure{
			Name: table.ScorePrefix + name + "_mean", Label: "Score " + name + ", mean", Unit: Score,
			Baseline:  divide(float64(before.Total)/table.ScoreScale, float64(before.Count)),
			Candidate: divide(float64(after.Total)/table.ScoreScale, float64(after.Count)),
		}, Measure{
			Name: table.ScorePrefix + name + "_count", Label: "Score " + name + ", requests", Unit: Number,
			Baseline: new(float64(before.Count)), Candidate: new(float64(after.Count)),
		}.asCount(baseline, candidate))
	}
	return result
}

// evaluateFailures passes a candidate only if it passes both with and without counting unanswered requests as failures,
// because their outcome is unknown.
func evaluateFailures(baseline, candidate *sample, r rigor) Verdict {
	answered := func(s *sample) share { return share{bad: s.failed, good: s.succeeded} }
	verdict := evaluateShares(answered(baseline), answered(candidate), failureAlpha/r.strictness, failureTolerance)
	ifAllFail := evaluateIfAllFail(baseline, candidate, r)
	if verdict != Worse && (ifAllFail == Worse || ifAllFail == TooFewRequests) {
		return TooFewRequests
	}
	return verdict
}

// evaluateIfAllFail counts the unanswered requests as failures.
func evaluateIfAllFail(baseline, candidate *sample, r rigor) Verdict {
	all := func(s *sample) share { return share{bad: s.failed.plus(s.unanswered), good: s.succeeded} }
	return evaluateShares(all(baseline), all(candidate), failureAlpha/r.strictness, failureTolerance)
}

// meanCost returns the cost per successful request, or nil if the cost of any request is unknown.
func meanCost(s *sample) *float64 {
	if !s.totals.Cost.Valid || s.totals.WithoutPrice > 0 || s.totals.WithoutTokens > 0 {
		return nil
	}
	return divide(s.totals.Cost.Decimal.InexactFloat64(), s.succeeded.weight)
}

func mean(sum table.Sum) *float64 {
	return divide(float64(sum.Total), float64(sum.Count))
}

func divide(total, count float64) *float64 {
	if count == 0 {
		return nil
	}
	return new(total / count)
}

func quantile(histogram table.Histogram, q float64) *float64 {
	if len(histogram) == 0 {
		return nil
	}
	return new(float64(histogram.Quantile(q)))
}
