/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// Operator says how a [Comparison] compares.
type Operator string

// Values of Operator.
const (
	Equal          Operator = "="
	NotEqual       Operator = "!="
	Less           Operator = "<"
	LessOrEqual    Operator = "<="
	Greater        Operator = ">"
	GreaterOrEqual Operator = ">="
	// Contains and NotContains apply only to the columns input and output. The value is a phrase, as [Filter.Text] is.
	Contains    Operator = ":"
	NotContains Operator = "!:"
)

// AnyValue is a wildcard in filters: team=(any) selects the exchanges with a team, and team!=(any) the others. It works
// on any [Field].
const AnyValue = "(any)"

// operators lists <= before <, and >= before >, so that the longest match is found first.
var operators = []Operator{NotEqual, LessOrEqual, GreaterOrEqual, Equal, Less, Greater}

// textConditionStart matches the field and the operator of a condition such as input:refund. After any other name, a
// colon is part of a word or of a value.
var textConditionStart = regexp.MustCompile(`^(input|output)(!?:)`)

// Comparison is a condition on a [Field] or on the time, such as duration_ms>2000. It is written the same way in URLs,
// in the search box of the web UI, and in --where.
//
// NotEqual selects exactly the exchanges that Equal does not, so it includes those in which the field is NULL, and so
// does NotContains. No other operator matches NULL. Strings are ordered by their bytes, and false is less than true. A
// status class and a date are ranges: status>4xx begins at 500. A metadata attribute is ordered as a number, and
// matches only if [ParseNumber] accepts it. The fields id and tool have no order.
type Comparison struct {
	Field    string
	Operator Operator
	Value    string
}

// ParseComparison splits a text at its first operator, and trims the spaces around that. It checks neither the field
// nor the value. The error matches [ErrInvalid].
func ParseComparison(text string) (Comparison, error) {
	c := splitComparison(text)
	c.Value = strings.TrimSpace(c.Value)
	if c.Operator.SearchesText() {
		c.Value = strings.Trim(c.Value, `"`)
	}
	if c.Field == "" || c.Value == "" {
		return Comparison{}, Invalidf(
			"invalid condition %.100q: must be NAME=VALUE, or the same with !=, <, <=, > or >=", text)
	}
	return c, nil
}

// splitComparison splits a text at its first operator. Without an operator, it returns the zero value.
func splitComparison(text string) Comparison {
	if match := textConditionStart.FindStringSubmatch(text); match != nil {
		return Comparison{Field: match[1], Operator: Operator(match[2]), Value: text[len(match[0]):]}
	}
	for i := range text {
		for _, operator := range operators {
			if value, isFound := strings.CutPrefix(text[i:], string(operator)); isFound {
				return Comparison{Field: strings.TrimSpace(text[:i]), Operator: operator, Value: value}
			}
		}
	}
	return Comparison{}
}

// String is the inverse of [ParseComparison].
func (c Comparison) String() string {
	return c.Field + string(c.Operator) + c.Value
}

// Parameter encodes the comparison as a URL parameter, by splitting it at the operator's equals sign. For example,
// status!=200 gives ("status!", "200"), and duration_ms>2000 gives ("duration_ms>2000", "").
func (c Comparison) Parameter() (name, value string) {
	if prefix, hasEqualsSign := strings.CutSuffix(string(c.Operator), "="); hasEqualsSign {
		return c.Field + prefix, c.Value
	}
	return c.String(), ""
}

// IsComparisonParameter reports whether the name of a URL parameter has an operator other than [Equal]. Such a
// parameter can lack a value.
func IsComparisonParameter(name string) bool {
	return strings.ContainsAny(name, "<>") || strings.Contains(name+"=", string(NotEqual)) ||
		textConditionStart.MatchString(name)
}

// ParameterComparison is the inverse of [Comparison.Parameter].
func ParameterComparison(name, value string) Comparison {
	if value == "" && splitComparison(name).Operator != "" {
		return splitComparison(name)
	}
	return splitComparison(name + "=" + value)
}

// HasOrder reports whether the operator is one of <, <=, > and >=.
func (o Operator) HasOrder() bool {
	return o != Equal && o != NotEqual && !o.SearchesText()
}

// SearchesText reports whether the operator is [Contains] or [NotContains].
func (o Operator) SearchesText() bool {
	return o == Contains || o == NotContains
}

// IsWildcard reports whether the comparison asks only whether its field is set: see [AnyValue].
func (c Comparison) IsWildcard() bool {
	return c.Value == AnyValue && (c.Operator == Equal || c.Operator == NotEqual)
}

// ParsedField resolves c.Field as [ParseField] does. It also accepts time, and input or output in a text condition.
func (c Comparison) ParsedField() Field {
	if c.Field == TimeColumn.Name || c.searchesText() {
		return Field{Columns: []*Column{MustColumn(c.Field)}}
	}
	return ParseField(c.Field)
}

func (c Comparison) searchesText() bool {
	return c.Operator.SearchesText() && isTextField(c.Field)
}

func isTextField(name string) bool {
	return name == "input" || name == "output"
}

// Range returns the least and the greatest [Value.Int] that the value stands for, such as 500 and 599 for status>=5xx.
// The field must be the time, or an integer or boolean column. The error matches [ErrInvalid].
func (c Comparison) Range() (low, high int64, err error) {
	return parseIntRange(c.ParsedField().Columns[0], c.Value)
}

// parseIntRange returns the inclusive range of stored integers that a filter's value stands for.
func parseIntRange(column *Column, wanted string) (low, high int64, err error) {
	if column.Type == TypeBool {
		if wanted != "true" && wanted != "false" {
			return 0, 0, Invalidf("invalid value %q for %s: must be true or false", wanted, column.Name)
		}
		value := boolValue(wanted == "true")
		return value.Int, value.Int, nil
	}
	if column.Type == TypeTimestamp {
		return parseTimeRange(wanted)
	}
	if column.Name == "status" {
		return parseStatusRange(wanted)
	}

	number, err := strconv.ParseInt(wanted, 10, 64)
	if err != nil {
		return 0, 0, Invalidf("invalid value %q for %s: must be an integer", wanted, column.Name)
	}
	return number, number, nil
}

func parseStatusRange(wanted string) (low, high int64, err error) {
	digits, isClass := strings.CutSuffix(wanted, "xx")
	low, err = strconv.ParseInt(digits, 10, 64)
	high = low
	if isClass {
		low, high = 100*low, 100*low+99
	}
	if err != nil || len(wanted) != 3 || low < 100 || high > 599 {
		return 0, 0, Invalidf("invalid status %q: must be a code such as 503 or a class such as 5xx", wanted)
	}
	return low, high, nil
}

func (c Comparison) validate() error {
	switch {
	case c.Field == "":
		return Invalidf("missing field in %.100q: write a condition such as duration_ms>2000", c)
	case c.searchesText() && strings.TrimSpace(c.Value) == "":
		return Invalidf(`missing word after %[1]s%[2]s: write it without a space, as in %[1]s%[2]srefund or `+
			`%[1]s%[2]s"not sure"`, c.Field, c.Operator)
	case c.searchesText():
		return nil
	case !slices.Contains(operators, c.Operator):
		return Invalidf("invalid operator %q for %s: must be =, !=, <, <=, > or >=", c.Operator, c.Field)
	case c.Value == "":
		return Invalidf("missing value for %s", c.Field)
	case !c.Operator.HasOrder():
		return nil
	case strings.ContainsAny(c.Value[:1], "<=>"):
		return Invalidf("invalid operator in %.100q: must be =, !=, <, <=, > or >=", c)
	case c.Field == anyIDField:
		return Invalidf("cannot compare id with %s, because it stands for several columns: name one of them", c.Operator)
	case c.Field == ToolField:
		return Invalidf("cannot compare tool with %s: use = or !=", c.Operator)
	default:
		return nil
	}
}

// validateValue checks that the value of an otherwise valid comparison suits its field.
func (c Comparison) validateValue() error {
	switch {
	case c.searchesText():
		if err := search.Validate("", c.Value); err != nil {
			return Invalidf("invalid value for %s: %w", c.Field, err)
		}
		return nil
	case IsScore(c.Field):
		if _, isNumber := c.ScoreNumber(); c.Operator.HasOrder() && !isNumber {
			return Invalidf("invalid value %.100q for %s: %s needs a number, as in 0.5", c.Value, c.Field, c.Operator)
		}
		return checkScoreName(c.Field)
	case c.OrdersAttribute():
		if _, isNumber := ParseNumber(c.Value); isNumber {
			return nil
		}
		remedy := "use a number such as 800, -3 or 0.5"
		if column := similarName(c.Field, sortedFields(TimeColumn.Name)); column != "" {
			remedy += ", or the column " + column
		}
		return Invalidf("invalid value %.100q for the attribute %.100q with %s: %s", c.Value, c.Field, c.Operator, remedy)
	case c.IsWildcard():
		return nil
	case c.ParsedField().Columns[0].IsNumeric():
		_, _, err := c.Range()
		return err
	default:
		return nil
	}
}

// addComparison adds a condition that a user wrote.
func (f *Filter) addComparison(c Comparison, now time.Time) error {
	if err := c.validate(); err != nil {
		return err
	}
	switch {
	case c.Field == TimeColumn.Name:
		return f.addTimeComparison(c, now)
	case c.Operator != Equal:
		f.Comparisons = append(f.Comparisons, c)
	case f.Where == nil:
		f.Where = map[string][]string{c.Field: {c.Value}}
	case !slices.Contains(f.Where[c.Field], c.Value):
		f.Where[c.Field] = append(f.Where[c.Field], c.Value)
	}
	return nil
}

// addTimeComparison adds a condition on the time. Except for !=, it is stored in Since and Until, because only these
// fields let queries skip files, and set the period of charts and tombstones.
func (f *Filter) addTimeComparison(c Comparison, now time.Time) error {
	start, end, err := parsePeriod(c.Value, now)
	if err != nil {
		return err
	}
	switch c.Operator {
	case Equal:
		f.narrow(start, end)
	case NotEqual:
		c.Value = start.UTC().Format(time.RFC3339Nano) + "/" + end.UTC().Format(time.RFC3339Nano)
		f.Comparisons = append(f.Comparisons, c)
	case Less:
		f.narrow(time.Time{}, start)
	case LessOrEqual:
		f.narrow(time.Time{}, end)
	case Greater:
		f.narrow(end, time.Time{})
	case GreaterOrEqual:
		f.narrow(start, time.Time{})
	}
	return nil
}

// narrow intersects the filter's period with another. Zero means unbounded.
func (f *Filter) narrow(since, until time.Time) {
	if since.After(f.Since) {
		f.Since = since
	}
	if !until.IsZero() && (f.Until.IsZero() || until.Before(f.Until)) {
		f.Until = until
	}
}

// parsePeriod parses the value of a time condition into [start, end). The value is START/END, "START to END", a date
// (the whole day) or an instant (one microsecond). An END without a date is on START's day, and an END that is only a
// date includes that day.
func parsePeriod(text string, now time.Time) (start, end time.Time, err error) {
	startText, endText, hasEnd := strings.Cut(strings.Replace(text, " to ", "/", 1), "/")
	if start, err = parseTime(TimeColumn.Name, startText, now); err != nil {
		return time.Time{}, time.Time{}, err
	}
	if hasEnd {
		if isClock(endText) {
			now = start.In(now.Location())
		}
		end, err = parseTime(TimeColumn.Name, endText, now)
		if isDay(endText, now) {
			end = end.AddDate(0, 0, 1)
		}
		if err == nil && !start.Before(end) {
			err = Invalidf("invalid value %.100q for time: the start must be before the end", text)
		}
		return start, end, err
	}
	if isDay(text, now) {
		return start, start.AddDate(0, 0, 1), nil
	}
	return start, start.Add(time.Microsecond), nil
}

func isDay(text string, now time.Time) bool {
	_, err := time.Parse(time.DateOnly, resolveDay(text, now))
	return err == nil
}

// parseTimeRange parses an RFC 3339 time, or START/END, into an inclusive range of Unix microseconds.
func parseTimeRange(text string) (low, high int64, err error) {
	for part := range strings.SplitSeq(text, "/") {
		if _, err := time.Parse(time.RFC3339, part); err != nil {
			return 0, 0, Invalidf("invalid value %.100q for time: must be a time such as 2026-12-21T14:00:00Z", text)
		}
	}
	start, end, err := parsePeriod(text, time.Time{})
	return start.UnixMicro(), end.UnixMicro() - 1, err
}

// CheckNegations is [CheckFields] for the conditions with [NotEqual] alone. A query must pass it before it runs,
// because a misspelled name in such a condition would select every exchange.
func CheckNegations(ctx context.Context, querier Querier, filter Filter) error {
	negations := Filter{Comparisons: filter.Negations(), Scope: filter.Scope, Until: filter.Until, Engine: filter.Engine}
	return CheckFields(ctx, querier, negations)
}

// Negations returns the conditions with [NotEqual].
func (f Filter) Negations() []Comparison {
	return slices.DeleteFunc(slices.Clone(f.Comparisons), func(c Comparison) bool { return c.Operator != NotEqual })
}
