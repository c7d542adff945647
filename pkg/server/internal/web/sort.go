/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// sortParameter is a [table.Sort]. A sorted list has a row for each exchange, and is not live.
const sortParameter = "_sort"

// sortPresets are the orders that have a name.
var sortPresets = []struct {
	label string
	sort  table.Sort
}{
	{"newest first", table.Sort{}},
	{"slowest first", table.Sort{By: "duration_ms", IsDescending: true}},
	{"most tokens first", table.Sort{By: table.TotalTokens, IsDescending: true}},
	{"oldest first", table.Sort{By: table.TimeColumn.Name}},
}

type sortMenu struct {
	// Current is the value of sortParameter, and Label describes it.
	Current, Label string
	Presets        []link
	Names          []string
}

func newSortMenu(filter urlFilter) sortMenu {
	menu := sortMenu{Current: filter.sort.String(), Label: filter.sort.By + ", smallest first", Names: table.SortNames()}
	if filter.sort.IsDescending {
		menu.Label = filter.sort.By + ", largest first"
	}
	for _, preset := range sortPresets {
		menu.Presets = append(menu.Presets, filter.link(preset.label, sortParameter, preset.sort.String()))
		if preset.sort == filter.sort {
			menu.Label = preset.label
		}
	}
	return menu
}

// parseListSort returns the zero value for the list's own order.
func parseListSort(text string) (table.Sort, error) {
	sort, err := table.ParseSort(text)
	if sort.By == table.TimeColumn.Name && sort.IsDescending {
		return table.Sort{}, nil
	}
	return sort, err
}

// querySortedList returns a page of a sorted list, and the URL of the next one, if there is one.
func querySortedList(r *request, hits listHits) (page table.ConversationPage, nextURL string, err error) {
	sort := r.filter.sort
	query := table.Query{
		Filter:     r.filter.Filter,
		Sort:       sort,
		Projection: table.WithoutBodies,
		WithScores: true,
		Limit:      rowsPerPage + maxPageOverflow + 1,
	}
	if text := r.URL.Query().Get(beforeParameter); text != "" {
		after, err := sort.ParsePosition(text)
		if err != nil {
			return page, "", fmt.Errorf("parameter %s: %w", beforeParameter, err)
		}
		query.After = &after
	}

	var last table.Position
	end, err := readPage(hits.search(r, query), func(x *table.Exchange) bool {
		last = sort.Position(x)
		page.Conversations = append(page.Conversations, table.Conversation{Latest: withExcerpts(x), Turns: 1})
		return len(page.Conversations) >= rowsPerPage
	})
	page.Unreadable = end.unreadable
	if end.next != nil {
		nextURL = r.filter.url("/", beforeParameter, sort.FormatPosition(last))
	}
	return page, nextURL, err
}

// describeSortValue returns the value that a row is sorted by, or "" if every row shows that anyway.
func describeSortValue(sort table.Sort, x *table.Exchange) string {
	for _, preset := range sortPresets {
		if preset.sort.By == sort.By {
			return ""
		}
	}
	return sort.Describe(x)
}
