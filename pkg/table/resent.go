/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table/search"
)

var (
	inputColumn   = MustColumn("input")
	outputColumn  = MustColumn("output")
	requestColumn = MustColumn("request")
)

// SelectResent returns those of some matching rows that owe their match to a chat's history: their request has one,
// and the words are not all in its new messages, the output, the reasoning and the short columns. The filter must have
// words.
func (m *Matcher) SelectResent(ctx context.Context, set RowSet, rows Selection) (Selection, error) {
	found := make(map[int]search.Set)
	for _, column := range searchedColumns {
		// Throughout a loop of tool calls, the input is the same old message.
		if column.Class == ClassBody || column == inputColumn || len(rows) == 0 {
			continue
		}
		var complete Selection
		err := set.Scan(ctx, column, rows, func(row int, value Value) {
			if found[row] == m.search.All() {
				return
			}
			for i, term := range m.search.Terms {
				occurs := term.OccursIn(value.Key) || term.OccursIn(value.Text)
				if occurs && !isCoincidence(term, column, value.Text) {
					found[row] |= 1 << i
				}
			}
			if found[row] == m.search.All() {
				complete = append(complete, row)
			}
		})
		if err != nil {
			return nil, err
		}
		rows = rows.Without(complete)
	}
	if len(rows) == 0 {
		return nil, nil
	}

	var resent Selection
	err := set.Scan(ctx, requestColumn, rows, func(row int, value Value) {
		messages, hasHistory := payload.NewMessages(value.Text)
		if hasHistory && m.search.AddOccurring(found[row], messages) != m.search.All() {
			resent = append(resent, row)
		}
	})
	return resent, err
}
