/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// Measure is a number that the web UI and the CLI show for some requests.
type Measure struct {
	// Name identifies the measure in URLs, and is empty if it cannot be charted. Label is the text that users see.
	Name, Label string
	Value       func(Totals) (value float64, isKnown bool)
	Format      func(float64) string
	// Unit labels the axis of a chart: count, share, ms or a currency.
	Unit string
	// IsSum is true if the values of groups add up, so that their bars can be stacked.
	IsSum bool

	isEstimate func(Totals) bool
	// base returns the denominator of a share, and baseName says which requests those are, such as "answered".
	base     func(Totals) int64
	baseName string
	// isExpected reports whether these requests should have a value. If so, or if isExpected is nil, a missing value is
	// shown as "unknown" instead of as a dash.
	isExpected func(Totals) bool
	// isOptional is true if any request may lack the value, which is then always shown as a dash.
	isOptional bool
}

// Describe writes the value, "unknown", or a dash if none applies, as for the tokens of a predictive model. It marks a
// sum that sampling or shedding has made an estimate.
func (m Measure) Describe(totals Totals) string {
	value, isKnown := m.Value(totals)
	switch {
	case !isKnown && !m.expectsValue(totals):
		return "–"
	case !isKnown:
		return "unknown"
	case m.isEstimate != nil && m.isEstimate(totals):
		return "~" + m.Format(value)
	default:
		return m.Format(value)
	}
}

// DescribeBase names the denominator of a share, as in "of 50 answered". It returns "" if that is all requests, or
// makes no difference.
func (m Measure) DescribeBase(totals Totals) string {
	if value, _ := m.Value(totals); m.base == nil || value == 0 || m.base(totals) == totals.Requests {
		return ""
	}
	count := format.Count(m.base(totals))
	if totals.IsEstimate() {
		count = "~" + count
	}
	return "of " + count + " " + m.baseName
}

func (m Measure) expectsValue(totals Totals) bool {
	if m.isOptional {
		return false
	}
	return m.isExpected == nil || m.isExpected(totals)
}

// These are the predefined measures. [Cost] and [Score] build the measures that depend on an argument.
var (
	Requests = newCount("requests", "Requests", func(t Totals) table.Sum {
		return table.Sum{Total: t.Requests, Count: max(t.Requests, t.EmptyBodies)}
	})
	EmptyBodies = newCount("", "Empty body", func(t Totals) table.Sum {
		return table.Sum{Total: t.EmptyBodies, Count: 1}
	})
	Failures = Measure{
		Label:  "Failures",
		Value:  func(t Totals) (float64, bool) { return float64(t.Failures), t.Ended() > 0 },
		Format: format.Count[float64],
		Unit:   "count",
		IsSum:  true,
		// Sampling keeps all failures, so their count is an estimate only if an overloaded sidecar dropped some.
		isEstimate: func(t Totals) bool { return t.Failures != int64(t.LoggedFailures) },
	}
	FailureRate = newShare("failure_rate", "Failure rate", "answered", Totals.Answered,
		func(t Totals) int64 { return t.Failures })
	CancelledShare = newShare("cancelled_share", "Cancelled", "ended", Totals.Ended,
		func(t Totals) int64 { return t.Cancelled })

	Tokens = newCount("tokens", "Tokens", func(t Totals) table.Sum {
		t.InputTokens.Add(t.OutputTokens)
		return t.InputTokens
	})
	InputTokens  = newCount("", "Input tokens", func(t Totals) table.Sum { return t.InputTokens })
	CachedTokens = newCount("", "Cached", func(t Totals) table.Sum { return t.CachedTokens })
	OutputTokens = newCount("", "Output tokens", func(t Totals) table.Sum { return t.OutputTokens })

	WithoutTokens = newGap("Without tokens", func(t Totals) int64 { return t.WithoutTokens })
	WithoutPrice  = newGap("Without price", func(t Totals) int64 { return t.WithoutPrice })

	MedianLatency = newLatency("duration_p50_ms", "Median latency", 0.5, durations)
	TailLatency   = newLatency("", "p95 latency", 0.95, durations)
	FirstToken    = newLatency("first_token_p50_ms", "First token", 0.5, firstTokens).asOptional()
)

// Cost returns the Measure for costs. Amounts are followed by currency, which may be empty. To align a table column,
// pass its rows as column: all amounts then get the same number of decimals.
func Cost(currency string, column ...Totals) Measure {
	measure := Measure{
		Name:       "cost",
		Label:      "Cost",
		Value:      func(t Totals) (float64, bool) { return t.Cost.Decimal.InexactFloat64(), t.Cost.Valid },
		Format:     func(amount float64) string { return format.Money(amount, currency) },
		Unit:       currency,
		IsSum:      true,
		isEstimate: Totals.IsEstimate,
		isExpected: func(t Totals) bool { return t.WithoutPrice > 0 || hasNotFailed(t) || lacksTokens(t) },
	}
	if len(column) > 0 {
		amounts := make([]float64, len(column))
		for i, totals := range column {
			amounts[i], _ = measure.Value(totals)
		}
		measure.Format = format.MoneyColumn(amounts, currency)
	}
	return measure
}

// Score returns the mean of the scores with a name, and the number of requests that have one.
func Score(name string) (mean, count Measure) {
	value := func(t Totals) (float64, bool) { return t.MeanScore(name) }
	count = newCount("", "Votes on "+name, func(t Totals) table.Sum {
		return table.Sum{Total: t.Scores[name].Count, Count: 1}
	})
	return Measure{Label: "Mean " + name, Value: value, Format: format.Mean, isOptional: true}, count
}

// newCount returns a measure that shows a sum, such as of tokens. It is unknown if no request reported a value.
func newCount(name, label string, count func(Totals) table.Sum) Measure {
	return Measure{
		Name:       name,
		Label:      label,
		Value:      func(t Totals) (float64, bool) { return float64(count(t).Total), count(t).Count > 0 },
		Format:     format.Count[float64],
		Unit:       "count",
		IsSum:      true,
		isEstimate: func(t Totals) bool { return t.IsEstimate() && count(t).Total > 0 },
		isExpected: lacksTokens,
	}
}

// newShare returns a measure that divides part by base. It is unknown if base is 0.
func newShare(name, label, baseName string, base, part func(Totals) int64) Measure {
	value := func(t Totals) (float64, bool) { return float64(part(t)) / float64(max(base(t), 1)), base(t) > 0 }
	return Measure{
		Name: name, Label: label, Value: value, Format: format.Percent, Unit: "share", base: base, baseName: baseName,
	}
}

// newGap returns a measure that counts the requests without tokens or a price. It is never marked as an estimate.
func newGap(label string, count func(Totals) int64) Measure {
	value := func(t Totals) (float64, bool) { return float64(count(t)), true }
	return Measure{Label: label, Value: value, Format: format.Count[float64]}
}

func (m Measure) asOptional() Measure {
	m.isOptional = true
	return m
}

func newLatency(name, label string, quantile float64, histogram func(Totals) table.Histogram) Measure {
	value := func(t Totals) (float64, bool) { return float64(histogram(t).Quantile(quantile)), len(histogram(t)) > 0 }
	return Measure{
		Name: name, Label: label, Value: value, Format: format.Milliseconds[float64], Unit: "ms", isExpected: hasNotFailed,
	}
}

func lacksTokens(t Totals) bool  { return t.WithoutTokens > 0 }
func hasNotFailed(t Totals) bool { return t.chargeable() > 0 }

func durations(t Totals) table.Histogram   { return t.Duration }
func firstTokens(t Totals) table.Histogram { return t.FirstToken }
