/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

var (
	randomIDColumns = []*table.Column{
		table.CorrelationIDColumn, table.MustColumn("trace_id"), table.MustColumn("span_id"),
	}
	// randomIDPattern matches UUIDs and the IDs of W3C Trace Context, and not what a client of KServe might choose.
	randomIDPattern = regexp.MustCompile(`^[0-9a-f-]{16,}$`)
)

// isCoincidence reports whether a match is probably accidental: a short term found in a random ID, such as a UUID.
func isCoincidence(term *search.Term, column *table.Column, value string) bool {
	isShort := len(term.String()) < search.MinDistinctiveChars
	return isShort && slices.Contains(randomIDColumns, column) && randomIDPattern.MatchString(value)
}

// Search locates the words and phrases of a filter in an exchange. It is safe for concurrent use.
type Search struct {
	search.Terms
}

// NewSearch returns the search for [table.Filter.Text] and [table.Filter.Search], or nil if the filter has neither. The
// error matches [table.ErrInvalid].
func NewSearch(filter table.Filter) (*Search, error) {
	terms, err := search.Parse(filter.Search, filter.Text)
	if err != nil {
		return nil, table.Invalidf("%w", err)
	}
	if len(terms) == 0 {
		return nil, nil
	}
	return &Search{Terms: terms}, nil
}

// Matches reports whether an exchange has all of the words and phrases.
func (s *Search) Matches(x *table.Exchange) bool {
	return (&Matcher{conditions: s.conditions()}).Matches(x)
}

func (s *Search) conditions() []condition {
	if s == nil {
		return nil
	}
	var conditions []condition
	for _, term := range s.Terms {
		newPredicate := func(column *table.Column) func(table.Value) bool {
			occursIn := term.NewScanner()
			return func(v table.Value) bool {
				return (occursIn(v.Text) || occursIn(v.Key)) && !isCoincidence(term, column, v.Text)
			}
		}
		conditions = append(conditions, condition{columns: table.SearchedColumns, newPredicate: newPredicate})
	}
	// Attach the index lookup for all terms to the first condition, so that the index is read only once.
	conditions[0].lookup = &rowset.Lookup{Terms: s.Terms}
	return conditions
}

// FindAcrossDigits returns the rows that have the filter's phrase with digits between its words, as when a numbered line
// ends in the middle of a name. Pass the rows that do not match. The result has [table.ShortColumns].
func (m *Matcher) FindAcrossDigits(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection,
) ([]*table.Exchange, error) {
	if m.search == nil {
		return nil, nil
	}
	term := m.search.Terms[0].AcrossDigits() // An erasure has one term.
	if term == nil {
		return nil, nil
	}
	rows, err := m.SelectWithoutWords(ctx, set, rows)
	if err == nil {
		rows, err = (&Search{Terms: search.Terms{term}}).conditions()[0].apply(ctx, set, rows)
	}
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return set.Read(ctx, rows, table.ShortColumns)
}

var bodyColumns = []*table.Column{
	table.MustColumn("request"), table.MustColumn("request_binary"),
	table.MustColumn("response"), table.MustColumn("response_binary"),
}

// CountOpaqueBodies counts the bodies that may hide the filter's text from a search, such as token IDs, images,
// compressed data and unknown encodings, also within base64. It checks the rows that meet the filter's other
// conditions. A row with a truncated search_text counts as one. It returns 0 for a filter without a text.
func (m *Matcher) CountOpaqueBodies(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (int, error) {
	if m.search == nil {
		return 0, nil
	}
	rows, err := m.SelectWithoutWords(ctx, set, rows)
	if err != nil || len(rows) == 0 {
		return 0, err
	}

	// isPlain reports whether a binary tensor's string is fully searchable. Searches do not decode base64 in tensors.
	isPlain := func(text string) bool { return !search.IsOpaque(text) && !search.HasBlob(text) }
	isCutOff := func(v table.Value) bool { return len(v.Text) >= table.MaxSearchTextBytes }
	cutOff, err := set.Match(ctx, table.MustColumn("search_text"), rows, isCutOff)
	if err != nil {
		return 0, err
	}
	count := len(cutOff)
	rows = rows.Without(cutOff)

	isLLMPath := func(v table.Value) bool { return payload.ForPath(v.Text).Family() == payload.FamilyLLM }
	llmRows, err := set.Match(ctx, table.MustColumn("path"), rows, isLLMPath)
	if err != nil {
		return 0, err
	}
	for _, column := range bodyColumns {
		isRequest := strings.HasPrefix(column.Name, "request")
		undecodable, err := matchWithType(ctx, set, column, rows, func(contentType, body string) bool {
			return m.search.mayHideInBody(contentType, body) && !search.HasOnlyTextTensors([]byte(body), isRequest, isPlain)
		})
		if err != nil {
			return 0, err
		}
		count += len(undecodable)

		for isLLM, rows := range map[bool]rowset.Selection{true: llmRows, false: rows.Without(llmRows)} {
			isOpaque := func(v table.Value) bool {
				isBinary := search.IsOpaque(v.Text) && !search.HasOnlyTextTensors([]byte(v.Text), isRequest, isPlain)
				return isBinary || search.HasTokenIDs(v.Text, isLLM)
			}
			opaque, err := set.Match(ctx, column, rows.Without(undecodable), isOpaque)
			if err != nil {
				return 0, err
			}
			count += len(opaque)
		}
	}
	return count, nil
}
