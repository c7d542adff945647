/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// maxMissingKeys limits the keys that are named, because a client can send a pseudonym of any key.
const maxMissingKeys = 20

// keyIDs returns one entry for each value: the ID of its key, or "" if it is no pseudonym.
func keyIDs(values []string) (ids []string) {
	for _, value := range values {
		ids = append(ids, pseudonym.KeyID(value))
	}
	return ids
}

// isOneValue reports whether the values of a field can be one value and its pseudonyms, of which each key makes one.
func isOneValue(field string, values []string) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(keyIDs(values))))
	return len(values) <= 1 || (table.PseudonymFields(field) != nil && len(distinct) == len(values))
}

// FindMissingKeys returns the sorted IDs of the keys, other than accepted, whose pseudonyms could stand for a value of
// the filter. The filter has a key if it lists that key's pseudonym beside the value, so a server never needs the key
// itself. It ignores unreadable files, which the erasure reports.
func (t Table) FindMissingKeys(ctx context.Context, filter table.Filter, accepted []string) (missing []string, err error) {
	// A row can have pseudonyms in several fields, so no such field may narrow the search in another, except for the team.
	scope := filter.WithoutTexts()
	scope.Where = maps.Clone(filter.Where)
	maps.DeleteFunc(scope.Where, func(field string, _ []string) bool { return table.PseudonymFields(field) != nil })
	scope = scope.Within(filter, t.TeamBy)
	scope.Engine = table.EngineEmbedded // Trino does not see the heads.

	for name := range filter.Where {
		given := keyIDs(filter.Accepted(name))
		if !slices.Contains(given, "") {
			continue
		}
		known := slices.Concat(given, accepted)
		note := func(value string) {
			id := pseudonym.KeyID(value)
			if !slices.Contains(known, id) && !slices.Contains(missing, id) && len(missing) < maxMissingKeys {
				missing = append(missing, id)
			}
		}
		for _, field := range table.PseudonymFields(name) {
			if err := t.visitValues(ctx, candidates(scope, field, known), field, note); err != nil {
				return nil, fmt.Errorf("look for pseudonyms in %s: %w", field, err)
			}
		}
	}
	return slices.Sorted(slices.Values(missing)), nil
}

// candidates narrows scope to the rows whose field may have a pseudonym of a key that is not known. Only a column can
// be compared by order.
func candidates(scope table.Filter, field string, known []string) table.Filter {
	if parsed := table.ParseField(field); parsed.IsMetadata() {
		return scope.With(table.MetadataField(parsed.MetadataKey), table.AnyValue)
	}
	for _, id := range known {
		if id != "" {
			scope = scope.Excluding(hasPrefix(field, pseudonym.Prefix+id))
		}
	}
	return scope.Matching(hasPrefix(field, pseudonym.Prefix))
}

// visitValues visits each value of a field at least once. It reads rows only if there are too many values to group by.
func (t Table) visitValues(ctx context.Context, filter table.Filter, field string, visit func(string)) error {
	query := table.AggregateQuery{Filter: filter, GroupBy: []string{field}, Limit: table.MaxGroups}
	found, err := t.Querier.Aggregate(ctx, query)
	for _, group := range found.Groups {
		visit(group.Values[0])
	}
	if err != nil || len(found.Others) == 0 {
		return err
	}
	rows := t.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(rows, nil) {
		if err != nil {
			return err
		}
		visit(cmp.Or(rowfilter.MatchingValues(table.ParseField(field), x)...))
	}
	return nil
}

// hasPrefix returns conditions that hold if a column continues prefix as a pseudonym does, with characters below ~.
func hasPrefix(column, prefix string) table.Exclusion {
	return table.Exclusion{
		{Field: column, Operator: table.Greater, Value: prefix}, {Field: column, Operator: table.Less, Value: prefix + "~"},
	}
}
