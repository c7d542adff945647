/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import "slices"

// Status says whether a column, or a whole model, has drifted.
type Status string

const (
	// Drifted means that the values are unusual.
	Drifted Status = "drifted"
	// Usual means that the values were compared, and that no change stands out.
	Usual Status = "usual"
	// Changing means that the latest hours of a day, or of a shorter period, are grossly unusual, but the whole is not
	// yet. Bad weather or one large customer can do that for a few hours, so it raises no alarm. It does not rule out
	// drift.
	Changing Status = "changing"
	// TooFewRows means that sampling noise could hide even a large change. It does not rule out drift.
	TooFewRows Status = "too_few_rows"
	// Partial means that some columns or rows were not compared, and that the rest is usual. Report.Notes names what was
	// skipped. It does not rule out drift.
	Partial Status = "partial"
	// NotCompared is the verdict on an output whose values say nothing about the model, such as IDs or a constant. It
	// applies only to a Finding, never to a Report.
	NotCompared Status = "not_compared"
)

// Reason says how a column drifted. It contains nothing from a payload.
type Reason string

// The reasons for the verdict Drifted.
const (
	ReasonMissing    Reason = "missing"      // The share of missing values changed, or the column appeared or vanished.
	ReasonType       Reason = "type"         // Numbers became strings, or the reverse.
	ReasonStuck      Reason = "stuck"        // One value became much more common.
	ReasonOutOfRange Reason = "out_of_range" // Numbers are far outside the usual range.
	ReasonShifted    Reason = "shifted"      // The distribution changed in another way.
)

// Report is the result of Compare. Its Findings contain names and values from payloads. All its numbers are finite.
type Report struct {
	// Verdict is Drifted if any finding drifted. Otherwise it is TooFewRows if any finding is TooFewRows or either sample
	// is empty, Changing if any finding is, Partial if IsPartial is true, and else Usual.
	Verdict Status `json:"verdict"`
	// Rows and ReferenceRows are the sizes of the samples.
	Rows          int `json:"rows"`
	ReferenceRows int `json:"reference_rows"`
	// ReferencePeriods counts the periods of the reference, such as days, that contain rows.
	ReferencePeriods int `json:"reference_periods"`
	// VariationKnown is false with fewer than MinDays days of history. An ordinary change may then count as drift.
	VariationKnown bool `json:"variation_known"`
	// IsPartial is true if something was not compared. The verdict is then never Usual.
	IsPartial bool `json:"partial,omitempty"`
	// Notes are whole sentences about the limits of this comparison, to be shown with it. They may name columns.
	Notes []string `json:"notes,omitempty"`
	// Findings lists the features and then the outputs, each in the order of their first appearance.
	Findings []Finding `json:"findings"`
}

// Drifted returns the findings with the verdict Drifted, for both features and outputs.
func (r *Report) Drifted() []Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool { return f.Verdict != Drifted })
}

// skip adds a note on something that was not compared, and marks the report as partial. Call skip after the verdict is
// set.
func (r *Report) skip(note string) {
	r.Notes = append(r.Notes, note)
	r.IsPartial = true
	if r.Verdict == Usual {
		r.Verdict = Partial
	}
}

// Finding is the result for one feature or output.
type Finding struct {
	Column
	Verdict Status `json:"verdict"`
	// Reason is set if the verdict is Drifted or Changing.
	Reason Reason `json:"reason,omitempty"`
	// Sentence is always set, for example to "missing in 60 % of rows, usually 0 %". It may quote untrusted values.
	Sentence string `json:"sentence"`
	// Period is set if only a part of the report's period is unusual: a day, or its latest hours. Sentence, Condition and
	// Histogram then describe that part.
	Period *Period `json:"period,omitempty"`
	// Condition selects the rows that Sentence describes. It is set together with Reason.
	Condition *Condition `json:"condition,omitempty"`
	// Histogram holds up to 26 bins: ranges of numbers in ascending order, then categories, then missing values.
	Histogram []Bin `json:"histogram"`

	// isContentIgnored reports that the values look like text, IDs or a counter, and so could not have drifted.
	isContentIgnored bool
	// isConstant reports that the current period and the reference together contain at most one distinct value.
	isConstant bool
	// usualRatio is the reference's share of the rows that a day's finding describes, divided by the day's share.
	usualRatio float64
}

// Bin is one bar of a histogram.
type Bin struct {
	// Label is for example "1.5 to 2", "red", "other" or "missing".
	Label string `json:"label"`
	// Condition selects the values in the bin.
	Condition Condition `json:"condition"`
	// Current and Usual are the bin's shares of all rows in the current period and in the reference, from 0 to 1. Each
	// adds up to 1 over the bins, if there are rows.
	Current float64 `json:"current"`
	Usual   float64 `json:"usual"`
}

// Operator is the kind of a Condition.
type Operator string

// The operators of a Condition.
const (
	IsMissing  Operator = "missing"  // No value.
	IsPresent  Operator = "present"  // Any value.
	InRange    Operator = "range"    // A number with Min <= number <= Max.
	OutOfRange Operator = "outside"  // A number below Min or above Max.
	IsCategory Operator = "category" // One of the strings in Categories.
	IsOther    Operator = "other"    // A string that is not in Categories.
)

// Condition is a predicate on the values of one column. It survives a round trip through JSON.
type Condition struct {
	Operator Operator `json:"operator"`
	// Min and Max are the inclusive, finite bounds of a range. A nil bound leaves that end open, infinity included.
	Min        *float64 `json:"min,omitempty"`
	Max        *float64 `json:"max,omitempty"`
	Categories []string `json:"categories,omitempty"`
}

// Matches reports whether the value satisfies the condition. Pass the zero Value for a row that lacks the column.
// Nothing matches an unknown operator.
func (c Condition) Matches(value Value) bool {
	below := c.Min != nil && value.number < *c.Min
	above := c.Max != nil && value.number > *c.Max
	switch c.Operator {
	case IsMissing:
		return value.isMissing()
	case IsPresent:
		return !value.isMissing()
	case InRange:
		return value.isNumber && !below && !above
	case OutOfRange:
		return value.isNumber && (below || above)
	case IsCategory:
		return value.category != "" && slices.Contains(c.Categories, value.category)
	case IsOther:
		return value.category != "" && !slices.Contains(c.Categories, value.category)
	default:
		return false
	}
}
