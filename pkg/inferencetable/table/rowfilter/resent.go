/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

var (
	inputColumn   = table.MustColumn("input")
	outputColumn  = table.MustColumn("output")
	requestColumn = table.MustColumn("request")
)

// SelectResent narrows a selection of matching rows to the rows that owe their match to a chat's history: the request
// has a history, and some word is missing from its new messages, the output, the reasoning and the short columns. The
// filter must have words.
//
// For example, a user asks about a "refund" in turn 1, and says "thanks" in turn 2. Turn 2 matches "refund" as well as
// "refund thanks", but is resent in both cases, because only its history has "refund".
func (m *Matcher) SelectResent(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (rowset.Selection, error) {
	found := make(map[int]search.Set)
	for _, column := range table.SearchedColumns {
		// Skip the bodies, and the input too: during a loop of tool calls, it repeats an old user message.
		if column.Class == table.ClassBody || column == inputColumn || len(rows) == 0 {
			continue
		}
		var complete rowset.Selection
		err := set.Scan(ctx, column, rows, func(row int, value table.Value) {
			if found[row] == m.search.All() {
				return
			}
			for i, term := range m.search.Terms {
				occurs := term.OccursIn(value.Key) || term.OccursIn(value.Text)
				if occurs && !isCoincidence(term, column, value.Text) {
					found[row] |= 1 << i
				}
			}
			found[row] = m.search.AddRevealed(found[row], value.Text)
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

	var resent rowset.Selection
	err := set.Scan(ctx, requestColumn, rows, func(row int, value table.Value) {
		messages, hasHistory := llmtext.NewMessages(value.Text)
		if hasHistory && m.search.AddRevealed(m.search.AddOccurring(found[row], messages), messages) != m.search.All() {
			resent = append(resent, row)
		}
	})
	return resent, err
}
