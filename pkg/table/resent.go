/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

var (
	inputColumn   = MustColumn("input")
	outputColumn  = MustColumn("output")
	requestColumn = MustColumn("request")
)

// termSet has a bit for each term of a Search.
type termSet uint64

func (s *Search) allTerms() termSet {
	return 1<<len(s.terms) - 1
}

// addTerms returns a set with the terms that occur in a text added.
func (s *Search) addTerms(found termSet, text string) termSet {
	for i, term := range s.terms {
		if found&(1<<i) == 0 && term.phrase.occursIn(text) {
			found |= 1 << i
		}
	}
	return found
}

// SelectResent returns those of some matching rows that owe their match to a chat's history: their request has one,
// and the words are not all in its new messages, the output, the reasoning and the short columns. The filter must have
// words.
func (m *Matcher) SelectResent(ctx context.Context, set RowSet, rows Selection) (Selection, error) {
	found := make(map[int]termSet)
	for _, column := range searchedColumns {
		// Throughout a loop of tool calls, the input is the same old message.
		if column.Class == ClassBody || column == inputColumn || len(rows) == 0 {
			continue
		}
		var complete Selection
		err := set.Scan(ctx, column, rows, func(row int, value Value) {
			if found[row] == m.search.allTerms() {
				return
			}
			for i, term := range m.search.terms {
				occurs := term.phrase.occursIn(value.Key) || term.phrase.occursIn(value.Text)
				if occurs && !term.ignores(column, value.Text) {
					found[row] |= 1 << i
				}
			}
			if found[row] == m.search.allTerms() {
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
		if hasHistory && m.search.addTerms(found[row], messages) != m.search.allTerms() {
			resent = append(resent, row)
		}
	})
	return resent, err
}
