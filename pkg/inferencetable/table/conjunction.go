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

// WithoutParameter is the URL parameter of [Filter.Exclusions]. It can be repeated. Its underscore keeps the name
// "without" free for an attribute.
const WithoutParameter = "_without"

// Conjunction selects the exchanges that meet all its conditions, as in service=gateway,model=llama.
type Conjunction []Comparison

// ParseConjunction parses one of [Filter.Exclusions], whose conditions are separated by commas. A value can be in
// double quotes. The error matches [ErrInvalid].
func ParseConjunction(text string) (Conjunction, error) {
	var conditions Conjunction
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
		conditions = append(conditions, c)
	}
	return conditions, conditions.validate()
}

// String is the inverse of [ParseConjunction].
func (conditions Conjunction) String() string {
	parts := make([]string, len(conditions))
	for i, c := range conditions {
		quoted := strconv.Quote(c.Value)
		if quoted[1:len(quoted)-1] != c.Value || strings.ContainsAny(c.Value, ",= ") {
			c.Value = quoted
		}
		parts[i] = c.String()
	}
	return strings.Join(parts, ",")
}

// Filter returns the filter that selects the same exchanges as valid conditions.
func (conditions Conjunction) Filter() (filter Filter) {
	for _, c := range conditions {
		_ = filter.addComparison(c, time.Time{}) // It is valid.
	}
	return filter
}

func (conditions Conjunction) validate() error {
	if len(conditions) == 0 {
		return Invalidf("missing condition in %s", WithoutParameter)
	}
	for _, c := range conditions {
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

// Excluded returns, for each of f.Exclusions, the filter of the exchanges that it leaves out.
func (f Filter) Excluded() []Filter {
	filters := make([]Filter, len(f.Exclusions))
	for i, exclusion := range f.Exclusions {
		filters[i] = exclusion.Filter()
		filters[i].TeamBy = f.TeamBy
	}
	return filters
}

// Excluding returns a copy of the filter with more exclusions.
func (f Filter) Excluding(exclusions ...Conjunction) Filter {
	f.Exclusions = slices.Concat(f.Exclusions, exclusions)
	return f
}

// Matching returns a copy of the filter that selects only the exchanges which also meet the conditions.
func (f Filter) Matching(conditions Conjunction) Filter {
	for _, clause := range conditions.Filter().Clauses() {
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
