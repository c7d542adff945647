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
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// maxMissingKeys limits the keys that are reported, because a client can send a pseudonym of any key.
const maxMissingKeys = 20

// maxGroups limits the pseudonyms that one query returns, because one is enough to identify its key.
const maxGroups = 100

// warningTimeout bounds the search for pseudonyms beside a query, which reads a column of all rows in its scope.
const warningTimeout = 5 * time.Second

// isOneValue reports whether the values of a field can be one value and its pseudonyms, of which each key makes one.
func isOneValue(field string, values []string) bool {
	keys := make(map[string]bool)
	for _, value := range values {
		keys[pseudonym.KeyID(value)] = true
	}
	return len(values) <= 1 || (table.PseudonymFields(field) != nil && len(keys) == len(values))
}

// FindMissingKeys returns the sorted IDs of the keys, other than accepted, whose pseudonyms could stand for a value of
// the filter, or for its text if that is an address. The filter has a key if it lists that key's pseudonym beside the
// value, so a server never needs the key itself. It ignores unreadable files, which the erasure reports.
func (t Table) FindMissingKeys(ctx context.Context, filter table.Filter, accepted []string) (missing []string, err error) {
	// A row can have pseudonyms in several fields, so no such field may narrow the search in another, except for the team.
	scope := filter.WithoutTexts()
	scope.Where = maps.Clone(filter.Where)
	maps.DeleteFunc(scope.Where, func(field string, _ []string) bool { return table.PseudonymFields(field) != nil })
	scope = scope.Within(filter, t.TeamBy)

	given := make(map[string][]string)
	for _, c := range filter.AllConditions() {
		if c.CanHavePseudonym() {
			given[c.Field] = append(given[c.Field], pseudonym.KeyID(c.Value))
		}
	}
	noteUnless := func(known []string) func(string) {
		return func(value string) {
			id := pseudonym.KeyID(value)
			if id != "" && !slices.Contains(known, id) && !slices.Contains(missing, id) && len(missing) < maxMissingKeys {
				missing = append(missing, id)
			}
		}
	}
	for name, ids := range given {
		if !slices.Contains(ids, "") {
			continue
		}
		known := slices.Concat(ids, accepted)
		for _, field := range table.PseudonymFields(name) {
			if err := t.visitValues(ctx, scope, field, known, noteUnless(known)); err != nil {
				return nil, fmt.Errorf("look for pseudonyms in %s: %w", field, err)
			}
		}
	}
	if pseudonym.IsAddress(filter.Text) {
		filter.Text = pseudonym.Prefix // The index then rules out most files without pseudonyms.
		if err := t.visitRows(ctx, filter, noteUnless(accepted), replaceableValues); err != nil {
			return nil, fmt.Errorf("look for pseudonyms: %w", err)
		}
	}
	return slices.Sorted(slices.Values(missing)), nil
}

// DescribeMissingKeys returns a warning if a query by the filter misses the pseudonyms of a value, or else "". It
// neither fails a query nor delays it for long, and says so if it could not tell.
func (t Table) DescribeMissingKeys(ctx context.Context, filter table.Filter) string {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	switch keys, err := t.FindMissingKeys(ctx, filter.WithoutTexts(), nil); {
	case err != nil:
		return "Whether the filter misses requests with pseudonyms could not be checked. Try a shorter period."
	case len(keys) > 0:
		return "Requests with pseudonyms may match too. On the command line, add --pseudonym-key-file for each of " +
			"these keys: " + strings.Join(keys, ", ")
	}
	return ""
}

// IsPseudonymKept reports whether an erasure by a text leaves rows or votes with the text's pseudonym under a key.
func (t Table) IsPseudonymKept(ctx context.Context, filter table.Filter, key *pseudonym.Key) (bool, error) {
	filter.Search = key.Pseudonym(filter.Text)
	matching, matchingErr := table.Count(ctx, t.Querier, filter)
	filter.Text = ""
	all, err := table.Count(ctx, t.Querier, filter)
	filter.Text, filter.Search = filter.Search, ""
	votes, votesErr := t.countScores(ctx, filter)
	return all.Exchanges > matching.Exchanges || votes.ofOthers > 0, cmp.Or(matchingErr, err, votesErr)
}

// candidates narrows scope to the rows whose field may have a pseudonym of a key that is not known.
func candidates(scope table.Filter, field string, known []string) table.Filter {
	for _, id := range known {
		if id != "" {
			scope = scope.Excluding(hasPrefix(field, pseudonym.Prefix+id))
		}
	}
	return scope.Matching(hasPrefix(field, pseudonym.Prefix))
}

// visitValues visits a value of a field for each key that is not known. It reads rows only if there are too many values
// to group by, and none of the groups has a new key.
func (t Table) visitValues(
	ctx context.Context, scope table.Filter, field string, known []string, visit func(string),
) error {
	if parsed := table.ParseField(field); parsed.IsMetadata() {
		scope = scope.With(table.MetadataField(parsed.MetadataKey), table.AnyValue)
	}
	query := table.AggregateQuery{Filter: candidates(scope, field, known), GroupBy: []string{field}, Limit: maxGroups}
	found, err := t.Querier.Aggregate(ctx, query)
	seen := slices.Clone(known)
	for _, group := range found.Groups {
		visit(group.Values[0])
		if id := pseudonym.KeyID(group.Values[0]); id != "" && !slices.Contains(seen, id) {
			seen = append(seen, id)
		}
	}
	switch {
	case err != nil, len(found.Others) == 0:
		return err
	case len(known) < len(seen) && len(seen) <= maxMissingKeys:
		return t.visitValues(ctx, scope, field, seen, visit)
	}
	return t.visitRows(ctx, query.Filter, visit, func(x *table.Exchange) []string {
		return rowfilter.MatchingValues(table.ParseField(field), x, t.TeamBy)
	})
}

func (t Table) visitRows(
	ctx context.Context, filter table.Filter, visit func(string), values func(*table.Exchange) []string,
) error {
	rows := t.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(rows, nil) {
		if err != nil {
			return err
		}
		for _, value := range values(x) {
			visit(value)
		}
	}
	return nil
}

// replaceableValues returns all values of a row that can be pseudonyms.
func replaceableValues(x *table.Exchange) []string {
	return slices.AppendSeq([]string{x.UserID, x.SessionID, x.RequestID, x.ClientRequestID}, maps.Values(x.Metadata))
}

// hasPrefix returns conditions that hold if a field continues prefix as a pseudonym does, with characters below ~.
func hasPrefix(field, prefix string) table.Conjunction {
	return table.Conjunction{
		{Field: field, Operator: table.Greater, Value: prefix}, {Field: field, Operator: table.Less, Value: prefix + "~"},
	}
}
