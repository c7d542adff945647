/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"html/template"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// listHits maps each listed exchange to its search hit.
type listHits map[*table.Exchange]table.Hit

// countHits counts the rows that the list has for a text search.
func countHits(ctx context.Context, querier table.Querier, query table.Query) (int, error) {
	query.Projection = table.ShortColumns
	count := 0
	for _, err := range table.SkipUnreadable(querier.Search(ctx, table.SearchQuery{Query: query}), nil) {
		if err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

// rowMatch says why a row of the list matches.
type rowMatch struct {
	// Input and Output replace the row's input and output, if they are set.
	Input, Output template.HTML
	Snippets      []snippetView
	// Resent counts the later turns that are hidden because they only resend the match.
	Resent int
}

type snippetView struct {
	Place string
	HTML  template.HTML
}

// showHit adds snippets to a row, and makes its link lead to the first match.
func (row *listRow) showHit(filter site.Filter, hit table.Hit) {
	row.Match.Resent = hit.Resent
	if len(hit.Snippets) > 0 {
		// The chat format shows only messages, so a match elsewhere in a body links to the JSON format.
		if slices.Contains([]string{"request", "response", "tools"}, hit.Snippets[0].Place) {
			row.URL = filter.PageURL(site.ExchangePath(hit.Exchange.Key()), formatParameter, jsonFormat.name)
		}
		row.URL += "#" + markup.MatchAnchor
	}
	for _, snippet := range hit.Snippets {
		marked := markup.MarkRanges(snippet.Text, snippet.Marks, false)
		switch {
		case snippet.Place == "input" && row.Match.Input == "":
			row.Match.Input = marked
		case snippet.Place == "output" && row.Match.Output == "":
			row.Match.Output = markup.WithoutBold(marked)
		default:
			row.Match.Snippets = append(row.Match.Snippets, snippetView{Place: snippet.Place, HTML: marked})
		}
	}
}
