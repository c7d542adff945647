/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// CheckFields tells a misspelled field from a filter that selects nothing. It returns an error that matches
// [ErrInvalid], and suggests a name, if the filter uses a metadata attribute that no exchange in its scope has.
func CheckFields(ctx context.Context, querier Querier, filter Filter) error {
	names := slices.Sorted(maps.Keys(filter.Where))
	for _, comparison := range filter.Comparisons {
		names = append(names, comparison.Field)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !Comparison{Field: name}.field().IsMetadata() })
	if len(names) == 0 {
		return nil
	}

	attributes, err := querier.MetadataKeys(ctx, Filter{Scope: filter.Scope})
	if err != nil {
		return fmt.Errorf("list metadata attributes: %w", err)
	}
	for _, name := range names {
		if attribute := ParseField(name).MetadataKey; !slices.Contains(attributes, attribute) {
			return Invalidf("unknown column or attribute %.100q: use %s", attribute, suggestField(attribute, attributes))
		}
	}
	return nil
}

// maxNameBytes bounds the names that are compared. Senders and callers choose them, and it takes quadratic time.
const maxNameBytes = 100

// suggestField returns the field whose name is most like a wrong one, or lists the fields if none is similar.
func suggestField(wrong string, attributes []string) string {
	const maxListedAttributes = 100

	var names []string
	for _, attribute := range attributes {
		if len(attribute) <= maxNameBytes {
			names = append(names, MetadataField(attribute))
		}
	}
	listed := slices.Concat(names[:min(len(names), maxListedAttributes)], ColumnFields())
	return suggestName(wrong, append(names, ColumnFields()...), listed)
}

// suggestName returns the name that is most like a wrong one, or the listed names if none is similar.
func suggestName(wrong string, names, listed []string) string {
	wrong = strings.ToLower(wrong[:min(len(wrong), maxNameBytes)])
	distance := func(name string) int {
		if strings.HasPrefix(name, wrong) { // Such as user for user_id.
			return 0
		}
		return levenshtein.ComputeDistance(wrong, name)
	}
	closest := slices.MinFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(distance(a), distance(b)), cmp.Compare(a, b))
	})
	if wrong == "" || 2*distance(closest) > len(wrong) {
		return "one of " + strings.Join(listed, ", ")
	}
	return closest
}
