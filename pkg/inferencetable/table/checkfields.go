/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/agnivade/levenshtein"
)

// CheckFields detects misspelled fields. It returns an [UnknownFieldError] if the filter names a metadata attribute or
// a score that occurs in no exchange of its scope. The web UI, the API and the CLI call it on user input. A single
// server cannot decide this, because the attribute may occur only in another server's unflushed rows.
func CheckFields(ctx context.Context, querier Querier, filter Filter) error {
	wholeTable := Filter{Scope: filter.Scope, Engine: filter.Engine}
	var names []string
	for _, condition := range filter.AllConditions() {
		if condition.ParsedField().IsMetadata() {
			names = append(names, condition.Field)
		} else if IsScore(condition.Field) {
			if err := checkScore(ctx, querier, wholeTable, condition.Field); err != nil {
				return err
			}
		}
	}
	if len(names) == 0 {
		return nil
	}

	// Check the latest day first. The whole table is scanned only for a name that is not found there.
	err := checkLatestDay(ctx, querier, filter, names)
	if _, isUnknown := errors.AsType[*UnknownFieldError](err); !isUnknown {
		return err
	}
	err = checkAttributes(ctx, querier, wholeTable, names)
	if unknown, isUnknown := errors.AsType[*UnknownFieldError](err); isUnknown && isTextField(unknown.Name) {
		unknown.Similar = suggestTextCondition(filter, unknown.Name)
	} else if isUnknown {
		unknown.isOrdered = slices.ContainsFunc(filter.AllConditions(), func(c Comparison) bool {
			return c.OrdersAttribute() && c.ParsedField().MetadataKey == unknown.Name
		})
	}
	return err
}

// suggestTextCondition returns the text search that the user probably meant, such as input:refund for input=refund.
func suggestTextCondition(filter Filter, field string) string {
	conditions := filter.AllConditions()
	isMeant := func(c Comparison) bool { return c.ParsedField().MetadataKey == field }
	meant := conditions[slices.IndexFunc(conditions, isMeant)]
	suggested := Comparison{Field: field, Operator: Contains, Value: meant.Value}
	if meant.Operator == NotEqual {
		suggested.Operator = NotContains
	}
	return JoinSearch([]Comparison{suggested}, "")
}

func checkScore(ctx context.Context, querier Querier, wholeTable Filter, field string) error {
	filter := Filter{Scope: wholeTable.Scope, Where: map[string][]string{field: {AnyValue}}}
	for _, err := range SkipUnreadable(querier.Select(ctx, Query{Filter: filter, Projection: ShortColumns, Limit: 1}), nil) {
		return err
	}
	names, err := ScoreNames(ctx, querier, wholeTable)
	if err != nil {
		return err
	}
	if slices.Contains(names, strings.TrimPrefix(field, ScorePrefix)) {
		return nil // All of its scores are withdrawn.
	}
	unknown := &UnknownFieldError{Name: field}
	for _, name := range names[:min(len(names), maxListedNames)] {
		unknown.listed = append(unknown.listed, ScorePrefix+name)
	}
	return unknown
}

// checkLatestDay fails unless all named attributes occur on the day of the newest exchange before filter.Until.
func checkLatestDay(ctx context.Context, querier Querier, filter Filter, names []string) error {
	filter = Filter{Scope: filter.Scope, Until: filter.Until, Engine: filter.Engine}
	query := Query{Filter: filter, Projection: ShortColumns, Limit: 1}
	for x, err := range SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return fmt.Errorf("list metadata attributes: %w", err)
		}
		if findUnknown(names, slices.Collect(maps.Keys(x.Metadata))) == nil {
			return nil
		}
		query.Filter.Since = x.Time.Time().Truncate(24 * time.Hour)
		return checkAttributes(ctx, querier, query.Filter, names)
	}
	return findUnknown(names, nil)
}

func checkAttributes(ctx context.Context, querier Querier, filter Filter, names []string) error {
	attributes, err := querier.MetadataKeys(ctx, filter)
	if err != nil {
		return fmt.Errorf("list metadata attributes: %w", err)
	}
	return findUnknown(names, attributes)
}

func findUnknown(names, attributes []string) error {
	for _, name := range names {
		if attribute := ParseField(name).MetadataKey; !slices.Contains(attributes, attribute) {
			return newUnknownFieldError(attribute, attributes)
		}
	}
	return nil
}

// maxNameBytes bounds the names in suggestions. The names are untrusted, and edit distance takes quadratic time.
const maxNameBytes = 100

// maxListedNames bounds the attributes or scores that an error lists.
const maxListedNames = 100

// UnknownFieldError names a field that is neither a column nor the attribute or score of an exchange. It matches
// [ErrInvalid].
type UnknownFieldError struct {
	Name string
	// Similar is the field or the condition that was probably meant, or empty.
	Similar string
	listed  []string
	// isOrdered is true if the field was compared with a number, as users try with a model's feature.
	isOrdered bool
}

func (e *UnknownFieldError) Error() string {
	switch {
	case len(e.listed) == 0:
		return fmt.Sprintf("unknown score %.100q: no request has a score yet", e.Name)
	case IsScore(e.listed[0]):
		return fmt.Sprintf("unknown score %.100q: use %s", e.Name, listChoices(e.listed))
	case e.isOrdered && e.Similar == "":
		return fmt.Sprintf("unknown column or attribute %.100q: use %s. To select by a feature or a prediction, write "+
			"the rows with sidenote export --format rows, and query that file", e.Name, listChoices(e.listed))
	}
	return fmt.Sprintf("unknown column or attribute %.100q: use %s", e.Name, cmp.Or(e.Similar, listChoices(e.listed)))
}

func (e *UnknownFieldError) Unwrap() error {
	return ErrInvalid
}

func newUnknownFieldError(wrong string, attributes []string) error {
	var names []string
	for _, attribute := range attributes {
		if len(attribute) <= maxNameBytes {
			names = append(names, MetadataField(attribute))
		}
	}
	listed := slices.Concat(names[:min(len(names), maxListedNames)], ColumnFields())
	return &UnknownFieldError{Name: wrong, Similar: similarName(wrong, append(names, ColumnFields()...)), listed: listed}
}

// suggestName returns the name that is most like a wrong one, or the listed names if none is similar.
func suggestName(wrong string, names, listed []string) string {
	return cmp.Or(similarName(wrong, names), listChoices(listed))
}

func listChoices(names []string) string {
	return "one of " + strings.Join(names, ", ")
}

// similarName returns the name closest to a misspelled one, or "" if all are more than two edits away (fewer for a very
// short name). A missing suffix _id or _ms, as in "user" for "user_id", does not count as an edit.
func similarName(wrong string, names []string) string {
	const maxEdits = 2

	wrong = strings.ToLower(wrong[:min(len(wrong), maxNameBytes)])
	distance := func(name string) int {
		if name == wrong+"_id" || name == wrong+"_ms" {
			return 0
		}
		return levenshtein.ComputeDistance(wrong, name)
	}
	closest := slices.MinFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(distance(a), distance(b)), cmp.Compare(a, b))
	})
	if wrong == "" || distance(closest) > min(maxEdits, len(wrong)/2) {
		return ""
	}
	return closest
}
