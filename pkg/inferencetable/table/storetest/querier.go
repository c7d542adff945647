/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const maxPages = 4

func (s *suite) checkSelect() error {
	invalid := []table.Query{{Limit: -1}, {Sort: table.Sort{By: "input"}}, {Sample: table.Sample{From: 0.5, To: 0.1}}}
	for _, filter := range invalidFilters {
		invalid = append(invalid, table.Query{Filter: filter})
	}
	for _, query := range invalid {
		_, err := s.selectPage(query)
		if err := expectInvalid(query, err); err != nil {
			return err
		}
	}
	if err := s.trySelect(table.Query{}); err != nil {
		return fmt.Errorf("whole table: %w", err)
	}
	if err := repeat(s, s.randomQuery, s.trySelect); err != nil {
		return err
	}
	return s.tryAlternatives(func(filter table.Filter) error { return s.trySelect(table.Query{Filter: filter}) })
}

func (s *suite) selectPage(query table.Query) ([]table.Hit, error) {
	return collect(table.Hits(s.querier.Select(s.t.Context(), query)))
}

func (s *suite) trySelect(query table.Query) error {
	return s.comparePages(query, s.model.selected(query), nil, s.selectPage)
}

func (s *suite) checkSearch() error {
	invalid := []table.Query{
		{Filter: table.Filter{Search: "parcel"}, Limit: -1},
		{Filter: table.Filter{Search: "parcel"}, Sample: table.Sample{To: 0.5}},
	}
	for _, filter := range invalidFilters {
		invalid = append(invalid, table.Query{Filter: filter})
	}
	for _, query := range invalid {
		_, err := collect(s.querier.Search(s.t.Context(), table.SearchQuery{Query: query}))
		if err := expectInvalid(query, err); err != nil {
			return err
		}
	}
	return repeat(s, s.randomSearch, s.trySearch)
}

func (s *suite) trySearch(query table.SearchQuery) error {
	want := s.model.selected(query.Query)
	var resent map[*row]int
	if !query.IncludeResent {
		want, resent = want.fold(query.Filter)
	}
	s.cover("resent turns", len(resent) > 0)
	s.cover("a conversation with several hits", len(resent) > 0 && len(want.conversations()) < len(want))

	patterns := wordPatterns(query.Filter)
	return s.comparePages(query.Query, want, resent, func(page table.Query) ([]table.Hit, error) {
		query.Query = page
		hits, err := collect(s.querier.Search(s.t.Context(), query))
		for i := range hits {
			err = errors.Join(err, checkSnippets(hits[i], patterns))
			hits[i].Snippets = nil
		}
		return hits, err
	})
}

// checkSnippets verifies that a hit includes snippets exactly if words were searched, and that they mark those words.
func checkSnippets(hit table.Hit, patterns []*regexp.Regexp) error {
	if (len(hit.Snippets) > 0) != (len(patterns) > 0) {
		return fmt.Errorf("%s has %d snippets for %d terms", hit.Exchange.RequestID, len(hit.Snippets), len(patterns))
	}
	for _, snippet := range hit.Snippets {
		isValid := snippet.Place != "" && len(snippet.Marks) > 0
		for _, mark := range snippet.Marks {
			marked := fold(snippet.Text[mark.Start:mark.End])
			isValid = isValid && slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(marked) })
		}
		if !isValid {
			return fmt.Errorf("%s has a snippet that does not mark the words: %+v", hit.Exchange.RequestID, snippet)
		}
	}
	return nil
}

// comparePages pages through a query's results, and compares each page with the expected rows.
func (s *suite) comparePages(
	query table.Query, matches model, resent map[*row]int, readPage func(table.Query) ([]table.Hit, error),
) error {
	s.coverRows(matches.ordered(query))
	isNull := func(r *row) bool { return r.value(query.Sort.By) == nil }
	nulls := len(matches.keep(isNull))
	s.cover("a sort by a column with some NULLs", nulls > 0 && nulls < len(matches))

	hasScores := slices.ContainsFunc(matches, func(r *row) bool { return len(r.scores) > 1 })
	s.cover("several scores of an exchange", hasScores && returnsScores(query))

	for page := 1; page <= maxPages; page++ {
		got, err := readPage(query)
		if err != nil {
			return fmt.Errorf("page %d: %w", page, err)
		}
		rows := matches.ordered(query)
		alignTies(rows, got)
		if query.Limit > 0 {
			rows = rows[:min(len(rows), query.Limit)]
		}
		var want []table.Hit
		for _, r := range rows {
			want = append(want, table.Hit{Exchange: r.project(query.Projection, returnsScores(query)), Resent: resent[r]})
		}
		if err := compareHits(got, want); err != nil {
			return fmt.Errorf("page %d: %w", page, err)
		}

		s.cover("a third page", page == 3 && len(rows) > 0)
		if query.Limit == 0 || len(rows) < query.Limit {
			break
		}
		query.After = new(rows.last().position(query.Sort))
	}
	return nil
}

// alignTies reorders the expected rows with equal keys to match got, because their order is unspecified.
func alignTies(rows model, got []table.Hit) {
	for i := range min(len(rows), len(got)) {
		for j := i + 1; j < len(rows) && rows[j].Key() == rows[i].Key(); j++ {
			if rows[j].RequestID == got[i].Exchange.RequestID {
				rows[i], rows[j] = rows[j], rows[i]
			}
		}
	}
}

// compareHits compares the IDs first, because the difference of two lists of whole exchanges is hard to read.
func compareHits(got, want []table.Hit) error {
	ids := func(hits []table.Hit) (lines []string) {
		for _, hit := range hits {
			lines = append(lines, fmt.Sprint(hit.Exchange.Key(), " ", hit.Exchange.RequestID, " resent=", hit.Resent))
		}
		return lines
	}
	if err := compare("exchanges", ids(got), ids(want)); err != nil {
		return err
	}
	for i := range got {
		if err := compare("columns in "+want[i].Exchange.RequestID, got[i].Exchange, want[i].Exchange); err != nil {
			return err
		}
	}
	return nil
}

func collect(results iter.Seq2[table.Hit, error]) ([]table.Hit, error) {
	var hits []table.Hit
	for hit, err := range results {
		if err != nil {
			return nil, err
		}
		normalize(hit.Exchange)
		hits = append(hits, hit)
	}
	return hits, nil
}

// normalize clears IsPending and replaces empty metadata with nil, because implementations may differ in both.
func normalize(x *table.Exchange) {
	x.IsPending = false
	if len(x.Metadata) == 0 {
		x.Metadata = nil
	}
}

func expectInvalidFilters[T any](call func(table.Filter) (T, error)) error {
	for _, filter := range invalidFilters {
		_, err := call(filter)
		if err := expectInvalid(filter, err); err != nil {
			return err
		}
	}
	return nil
}

// checkScope counts with filters that differ only in their scope, which a cache must tell apart.
func (s *suite) checkScope() error {
	for range 20 {
		filter := table.Filter{Scope: s.randomScope()}
		visible := len(s.model.matching(filter))
		s.cover("a scope that shows exchanges", visible > 0)
		s.cover("a scope that hides exchanges", visible < len(s.model))
		if err := s.tryCount(filter); err != nil {
			return fmt.Errorf("query %s: %w", toJSON(filter), err)
		}
	}
	return s.checkCoverage()
}

func (s *suite) checkMetadataKeys() error {
	list := func(filter table.Filter) ([]string, error) { return s.querier.MetadataKeys(s.t.Context(), filter) }
	if err := expectInvalidFilters(list); err != nil {
		return err
	}
	return repeat(s, s.randomFilter, func(filter table.Filter) error {
		rows := s.model.matching(filter)
		want := rows.metadataKeys()
		s.coverRows(rows)
		s.cover("only some of the attributes", len(want) > 0 && len(want) < len(s.model.metadataKeys()))
		got, err := list(filter)
		if err != nil {
			return err
		}
		return compare("attributes", got, want)
	})
}

func (s *suite) checkConversations() error {
	invalid := []table.ConversationQuery{{Limit: 0}, {Limit: table.MaxConversationsPerPage + 1}}
	for _, filter := range invalidFilters {
		invalid = append(invalid, table.ConversationQuery{Filter: filter, Limit: 1})
	}
	for _, query := range invalid {
		_, err := s.querier.Conversations(s.t.Context(), query)
		if err := expectInvalid(query, err); err != nil {
			return err
		}
	}
	return repeat(s, s.randomConversationQuery, s.tryConversations)
}

func (s *suite) tryConversations(query table.ConversationQuery) error {
	rows := s.model.matching(query.Filter).keep(func(r *row) bool {
		return query.AsOf == nil || compareKeys(r.Key(), *query.AsOf) <= 0
	})
	remaining := rows.conversations()
	s.coverRows(rows)
	s.cover("a conversation of several turns", len(remaining) < len(rows))

	for number := 1; number <= maxPages; number++ {
		got, err := s.querier.Conversations(s.t.Context(), query)
		if err != nil {
			return fmt.Errorf("page %d: %w", number, err)
		}
		want, summed := nextPage(query, remaining)
		normalizeConversations(got.Conversations, summed)
		if err := compare("conversations", got, want); err != nil {
			return fmt.Errorf("page %d: %w", number, err)
		}

		s.cover("a third page", number == 3)
		if got.Next == nil {
			break
		}
		remaining = remaining[len(want.Conversations):]
		query.Before, query.AsOf = got.Next, got.AsOf
	}
	return nil
}

// nextPage returns the expected next page, given the conversations that remain after the earlier pages. For each
// conversation on the page, it also returns the turns that count toward its totals.
func nextPage(query table.ConversationQuery, remaining []model) (table.ConversationPage, []model) {
	var page table.ConversationPage
	for i, turns := range remaining {
		if i >= query.Limit && turns.last().Key() != remaining[i-1].last().Key() {
			page.Next = new(remaining[i-1].last().Key())
			page.AsOf = query.AsOf
			if page.AsOf == nil {
				page.AsOf = new(remaining[0].last().Key())
			}
			if since := midnight(page.Next.Time).AddDate(0, 0, -1); since.After(query.Filter.Since) {
				page.Since = since
			}
			remaining = remaining[:i]
			break
		}
	}
	var summed []model
	for _, turns := range remaining {
		turns = turns.matching(table.Filter{Since: page.Since})
		summed = append(summed, turns)
		page.Conversations = append(page.Conversations, turns.summarize(query.WithScores))
	}
	return page, summed
}

// normalizeConversations rewrites got to match the reference model where the result is unspecified: the order of
// conversations with equal keys, and which of several simultaneous turns is the first.
func normalizeConversations(got []table.Conversation, remaining []model) {
	for i := range got {
		normalize(got[i].Latest)
		// Order ties by request ID. One swap suffices, because at most two exchanges share a key.
		if i > 0 && got[i].Latest.Key() == got[i-1].Latest.Key() && got[i].Latest.RequestID < got[i-1].Latest.RequestID {
			got[i-1], got[i] = got[i], got[i-1]
		}
	}
	for i, turns := range remaining[:min(len(remaining), len(got))] {
		first := turns.firstWithInput()
		isFirst := func(r *row) bool { return r.Time == first.Time && excerpt(r.Input) == got[i].FirstInput }
		if first != nil && got[i].FirstInput != "" && slices.ContainsFunc(turns, isFirst) {
			got[i].FirstInput = excerpt(first.Input)
		}
	}
}
