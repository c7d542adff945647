/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// TotalTokens is the name by which a [Sort] orders by the sum of input_tokens and output_tokens. The sum is NULL only
// if both are.
const TotalTokens = "total_tokens"

// TokenColumns are the parts of [TotalTokens]. The list must not be modified.
var TokenColumns = []*Column{MustColumn("input_tokens"), MustColumn("output_tokens")}

// Sort is the order of a [Query]. NULL comes last in both directions. The zero value orders by [Key] alone.
type Sort struct {
	// By is one of [SortNames], or score.NAME.
	By           string
	IsDescending bool
}

// ParseSort is the inverse of [Sort.String]. The error matches [ErrInvalid].
func ParseSort(text string) (Sort, error) {
	if text == "" {
		return Sort{}, nil
	}
	var sort Sort
	sort.By, sort.IsDescending = strings.CutPrefix(text, "-")
	if err := sort.Validate(); err != nil {
		return Sort{}, err
	}
	return sort, nil
}

// String returns the name to sort by, after a minus sign if the order is descending.
func (s Sort) String() string {
	if s.IsDescending {
		return "-" + s.By
	}
	return s.By
}

// Validate returns an error that matches [ErrInvalid], and suggests a name, if exchanges cannot be sorted like this.
func (s Sort) Validate() error {
	if s == (Sort{}) || IsScore(s.By) {
		return checkScoreName(s.By)
	}
	if names := SortNames(); !slices.Contains(names, s.By) {
		return Invalidf("cannot sort by %.100q: use %s. A minus sign puts the largest first, as in -duration_ms",
			s.By, suggestName(s.By, names, names))
	}
	return nil
}

// SortNames returns the sorted names of the scalar columns, and TotalTokens.
func SortNames() []string {
	return sortedFields(TimeColumn.Name, TotalTokens)
}

// Columns returns the columns whose values [Sort.Add] needs. The result must not be modified.
func (s Sort) Columns() []*Column {
	if s.By == TotalTokens {
		return TokenColumns
	}
	if IsScore(s.By) {
		return []*Column{ScoresColumn}
	}
	if column, exists := LookupColumn(s.By); exists {
		return []*Column{column}
	}
	return nil
}

// Position is the place of an exchange in the order of a [Sort], and the cursor of a [Query].
type Position struct {
	// HasValue, Int and Text hold the row's value in the sort column, as in [Value]. HasValue is false for NULL.
	HasValue bool
	Int      int64
	Text     string
	Key      Key
}

// Position returns the position of an exchange, which needs only its short columns and scores. The sort must be valid.
func (s Sort) Position(x *Exchange) Position {
	position := Position{Key: x.Key()}
	for _, column := range s.Columns() {
		column.Values(x, func(value Value) { s.Add(&position, value) })
	}
	return position
}

// Add adds the value of one of [Sort.Columns] to a row's sort position. It copies the value's text.
func (s Sort) Add(p *Position, value Value) {
	if IsScore(s.By) && !IsScoreNumber(value, s.By) {
		return
	}
	if p.HasValue {
		// A sender can forge token counts, so the sum ignores a negative one, and saturates.
		sum := max(p.Int, 0)
		p.Int = sum + min(max(value.Int, 0), math.MaxInt64-sum)
		return
	}
	p.HasValue = true
	p.Int = value.Int
	p.Text = strings.Clone(value.Text)
}

// CompareValues compares two rows by their sort values, with NULL last. It is negative if a comes first.
func (s Sort) CompareValues(a, b Position) int {
	switch {
	case a.HasValue && !b.HasValue:
		return -1
	case !a.HasValue && b.HasValue:
		return 1
	case s.IsDescending:
		a, b = b, a
	}
	return cmp.Or(cmp.Compare(a.Int, b.Int), strings.Compare(a.Text, b.Text))
}

// Describe returns the value by which an exchange is sorted, for people: "total_tokens 12", or "no total_tokens". The
// sort must be valid, and not be the zero value.
func (s Sort) Describe(x *Exchange) string {
	position := s.Position(x)
	if !position.HasValue {
		return "no " + s.By
	}
	return s.By + " " + s.Columns()[0].Format(Value{Int: position.Int, Text: position.Text})
}

// FormatPosition returns a position as VALUE:KEY. VALUE is percent-encoded, and empty for NULL. A boolean is 0 or 1,
// and a score is in units of [ScoreScale].
func (s Sort) FormatPosition(position Position) string {
	value := url.QueryEscape(position.Text)
	if position.HasValue && s.isNumeric() {
		value = strconv.FormatInt(position.Int, 10)
	}
	return value + ":" + position.Key.String()
}

// ParsePosition is the inverse of [Sort.FormatPosition]. The error matches [ErrInvalid].
func (s Sort) ParsePosition(text string) (Position, error) {
	value, keyText, _ := strings.Cut(text, ":")
	key, keyErr := ParseKey(keyText)
	position := Position{HasValue: value != "", Key: key}

	var valueErr error
	if position.HasValue && s.isNumeric() {
		position.Int, valueErr = strconv.ParseInt(value, 10, 64)
	} else {
		position.Text, valueErr = url.QueryUnescape(value)
	}
	if keyErr != nil || valueErr != nil {
		return Position{}, Invalidf("invalid position %.100q: must be VALUE:MICROSECONDS-CORRELATION_ID, "+
			"with the value that the requests are sorted by", text)
	}
	return position, nil
}

func (s Sort) isNumeric() bool {
	return IsScore(s.By) || slices.ContainsFunc(s.Columns(), (*Column).IsNumeric)
}
