/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxListedValues limits the values of one field in RedactedRows.Filter. A field with more values gets no condition.
const maxListedValues = 20

// redactedSession is the field that has what the table's rules left of a session.
var redactedSession = table.MetadataPrefix + table.RedactedIDKey(cloudevent.SessionID)

// RedactedRows counts the rows that might have matched an erasure, had their attribute or session not been redacted.
type RedactedRows struct {
	Exchanges int `json:"exchanges"`
	// Filter is a URL query that lists the rows.
	Filter string `json:"filter"`
}

// countRedacted sets Result.Redacted. It reads rows, because there may be too many sessions to group by.
func (l *leftoverCounter) countRedacted(ctx context.Context) error {
	others, wanted := l.splitRedactable()
	if len(wanted) == 0 || !others.Admits("redacted", "true") {
		return nil
	}
	others = others.With("redacted", "true")

	count, listed := 0, map[string][]string{}
	rows := l.Querier.Select(ctx, table.Query{Filter: others, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(rows, l.unreadable) {
		if err != nil {
			return fmt.Errorf("count the requests with redacted values: %w", err)
		}
		stored, mayMatch := readRedactable(x, wanted)
		isErased := l.previewed.contains(x)
		if isErased || !mayMatch || !slices.ContainsFunc(slices.Collect(maps.Values(stored)), table.HasPlaceholder) {
			continue
		}
		count++
		for name, value := range stored {
			if len(listed[name]) <= maxListedValues && !slices.Contains(listed[name], value) {
				listed[name] = append(listed[name], value)
			}
		}
	}
	if count > 0 {
		maps.DeleteFunc(listed, func(_ string, values []string) bool { return len(values) > maxListedValues })
		if listed["session_id"] != nil && listed[redactedSession] != nil {
			delete(listed, "session_id") // No row has both.
			delete(listed, redactedSession)
		}
		maps.Copy(others.Where, listed)
		l.result.Redacted = []RedactedRows{{Exchanges: count, Filter: others.Values().Encode()}}
	}
	return nil
}

// splitRedactable separates the filter's values that redaction may have replaced from its other conditions.
func (l *leftoverCounter) splitRedactable() (others table.Filter, wanted map[string][]string) {
	others, wanted = l.filter, map[string][]string{}
	for name, values := range l.filter.Where {
		attribute := table.ParseField(name).MetadataKey
		switch {
		case slices.ContainsFunc(values, table.HasPlaceholder), attribute != "" && attribute == l.TeamBy:
		case name == "session_id", attribute == cloudevent.SessionID:
			wanted["session_id"] = values
			others = others.With(name, "")
		case attribute != "":
			wanted[name] = values
			others = others.With(name, "")
		}
	}
	return others, wanted
}

// readRedactable returns a row's values of the wanted fields, if each is a wanted value or holds a placeholder.
func readRedactable(x *table.Exchange, wanted map[string][]string) (stored map[string]string, mayMatch bool) {
	stored = map[string]string{}
	for name, values := range wanted {
		if name == "session_id" && x.SessionID == "" {
			name = redactedSession
		}
		stored[name] = x.SessionID
		if field := table.ParseField(name); field.IsMetadata() {
			stored[name] = x.Metadata[field.MetadataKey]
		}
		if !slices.Contains(values, stored[name]) && !table.HasPlaceholder(stored[name]) {
			return nil, false
		}
	}
	return stored, true
}
