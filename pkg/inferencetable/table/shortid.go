/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"time"
)

// checksumDigits is the number of hexadecimal digits at the end of a short ID.
const checksumDigits = 4

// ShortID returns the time of an exchange in base 36, followed by a checksum of its correlation ID. The time lets a
// lookup skip almost all files, which a prefix of the correlation ID would not.
func ShortID(x *Exchange) string {
	checksum := uint16(crc32.ChecksumIEEE([]byte(x.CorrelationID)))
	return fmt.Sprintf("%s%0*x", strconv.FormatInt(int64(x.Time), 36), checksumDigits, checksum)
}

// FindByShortID returns the results of a query whose [ShortID] is id. It replaces the query's period. Files that cannot
// be read are added to unreadable, unless that is nil.
func FindByShortID(
	ctx context.Context, querier Querier, query Query, id string, unreadable *UnreadableFiles,
) (matches []*Exchange, err error) {
	const maxYear = 9999 // RFC 3339 has four digits.

	micros, parseErr := strconv.ParseInt(id[:max(len(id)-checksumDigits, 0)], 36, 64)
	at := Timestamp(micros)
	if isTime := parseErr == nil && at >= 0 && at.Time().Year() < maxYear; !isTime {
		return nil, nil
	}
	query.Filter.Since, query.Filter.Until = at.Time(), (at + 1).Time()
	for x, err := range SkipUnreadable(querier.Select(ctx, query), unreadable) {
		if err != nil {
			return nil, fmt.Errorf("look up the ID %q: %w", id, err)
		}
		if ShortID(x) == id {
			matches = append(matches, x)
		}
	}
	return matches, nil
}

// ResolveShortIDs returns a filter in which each [ShortID] after id= or id!= has become a correlation ID, because no
// column has the short form. Call it where a user's filter enters. For an ambiguous ID, the error matches [ErrInvalid].
func ResolveShortIDs(ctx context.Context, querier Querier, filter Filter) (Filter, error) {
	resolved := filter
	resolved.Where, resolved.Comparisons = maps.Clone(filter.Where), slices.Clone(filter.Comparisons)
	delete(resolved.Where, anyIDField)
	visible := Filter{Scope: filter.Scope}.Within(filter, "")
	for _, c := range filter.Conditions() {
		if c.Field != anyIDField {
			continue
		}
		isAlone := c.Operator == Equal && len(filter.Where[anyIDField]) == 1
		id, instant, err := resolveID(ctx, querier, visible, c.Value, isAlone)
		if err != nil {
			return filter, err
		}
		if c.Operator == Equal {
			resolved.Where[anyIDField] = append(resolved.Where[anyIDField], id)
		} else {
			resolved.Comparisons[slices.Index(resolved.Comparisons, c)].Value = id
		}
		resolved.Comparisons = append(resolved.Comparisons, instant...)
	}
	return resolved, nil
}

// resolveID turns a short ID into its correlation ID, and returns other IDs unchanged. If isAlone, meaning the filter's
// only ID, it also returns conditions on the time, because clients of KServe's logger can reuse an ID.
func resolveID(
	ctx context.Context, querier Querier, visible Filter, id string, isAlone bool,
) (resolved string, instant []Comparison, err error) {
	matches, err := FindByShortID(ctx, querier, Query{Filter: visible, Projection: ShortColumns}, id, nil)
	if err != nil || len(matches) == 0 {
		return id, nil, err
	}
	x := matches[0]
	at := x.Time.Time().Format(time.RFC3339Nano)
	selected := visible.With(anyIDField, x.CorrelationID)
	if isAlone {
		selected.Since, selected.Until = x.Time.Time(), (x.Time + 1).Time()
		instant = []Comparison{{TimeColumn.Name, GreaterOrEqual, at}, {TimeColumn.Name, LessOrEqual, at}}
	}
	// Check for ambiguity: count the rows with the resolved ID, and those in which a client used the short ID itself.
	rows := 0
	for _, meaning := range []Filter{selected, visible.With(anyIDField, id)} {
		found := querier.Select(ctx, Query{Filter: meaning, Projection: ShortColumns, Limit: 2})
		for _, err := range SkipUnreadable(found, nil) {
			if err != nil {
				return "", nil, fmt.Errorf("look up the ID %q: %w", id, err)
			}
			rows++
		}
	}
	if len(matches) > 1 || rows > 1 {
		return "", nil, Invalidf("the ID %q is ambiguous: select the request by time=%s, service and correlation_id", id, at)
	}
	return x.CorrelationID, instant, nil
}
