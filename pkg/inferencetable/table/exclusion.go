/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// WithoutParameter is the URL parameter of an [Exclusion]. It can be repeated. Its underscore keeps the name "without"
// free for an attribute.
const WithoutParameter = "_without"

// Exclusion leaves out the exchanges that meet all its conditions, as in service=gateway,model=llama.
type Exclusion []Comparison

// ParseExclusion parses conditions that are separated by commas. A value can be in double quotes. The error matches
// [ErrInvalid].
func ParseExclusion(text string) (Exclusion, error) {
	var exclusion Exclusion
	for rest, hasMore := text, true; hasMore; {
		c := splitComparison(strings.TrimSpace(rest))
		value := strings.TrimSpace(c.Value)
		quoted := ""
		if strings.HasPrefix(value, `"`) {
			quoted, _ = strconv.QuotedPrefix(value) // An unclosed quote is refused below.
		}
		c.Value, rest, hasMore = strings.Cut(value[len(quoted):], ",")
		c.Value = strings.TrimSpace(c.Value)
		isValid := c.Value != "" && !strings.ContainsAny(c.Value, `="`)
		if quoted != "" {
			isValid = c.Value == ""
			c.Value, _ = strconv.Unquote(quoted) // QuotedPrefix has checked it.
		}
		if !isValid || strings.Contains(c.Field, ",") {
			return nil, Invalidf(`cannot leave out %.100q: separate conditions by commas, as in `+
				`service=gateway,model=llama, and put a value with , or = in double quotes`, text)
		}
		exclusion = append(exclusion, c)
	}
	return exclusion, exclusion.validate()
}

// String is the inverse of [ParseExclusion].
func (e Exclusion) String() string {
	parts := make([]string, len(e))
	for i, c := range e {
		quoted := strconv.Quote(c.Value)
		if quoted[1:len(quoted)-1] != c.Value || strings.ContainsAny(c.Value, ",= ") {
			c.Value = quoted
		}
		parts[i] = c.String()
	}
	return strings.Join(parts, ",")
}

// Filter returns the filter that selects what a valid exclusion leaves out.
func (e Exclusion) Filter() (filter Filter) {
	for _, c := range e {
		_ = filter.addComparison(c, time.Time{}) // It is valid.
	}
	return filter
}

func (e Exclusion) validate() error {
	if len(e) == 0 {
		return Invalidf("missing condition in %s", WithoutParameter)
	}
	for _, c := range e {
		if c.Field == TimeColumn.Name || !isFieldParameter(c.Field) || IsScore(c.Field) || c.Operator.SearchesText() {
			return Invalidf("cannot leave out requests by %.100q: name a column or an attribute, such as service. "+
				"Times, scores and texts belong in the filter", c)
		}
		if err := c.validate(); err != nil {
			return err
		}
		if err := c.validateValue(); err != nil {
			return err
		}
	}
	return nil
}

// Excluding returns a copy of the filter with more exclusions.
func (f Filter) Excluding(exclusions ...Exclusion) Filter {
	f.Exclusions = slices.Concat(f.Exclusions, exclusions)
	return f
}

// Matching returns a copy of the filter that selects only the exchanges which an exclusion would leave out.
func (f Filter) Matching(exclusion Exclusion) Filter {
	for _, clause := range exclusion.Filter().Clauses() {
		if clause[0].Operator != Equal {
			f.Comparisons = slices.Concat(f.Comparisons, clause)
			continue
		}
		// Where may already have the field, so leave out the exchanges that differ from each value instead.
		for i := range clause {
			clause[i].Operator = NotEqual
		}
		f = f.Excluding(clause)
	}
	return f
}
