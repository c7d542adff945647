/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"context"
	"mime"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// formType stands for the content types of all multipart forms, which differ only in their boundary.
const formType = "multipart/form-data"

// FindUndecoded returns the rows that have the filter's text in a body with a declared charset, or in a multipart form. A
// search finds such a text only in search_text, which earlier releases did not always fill, so this decodes the bodies
// again. Pass the rows that do not match. The result has [table.ShortColumns].
func (m *Matcher) FindUndecoded(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection,
) ([]*table.Exchange, error) {
	if m.search == nil {
		return nil, nil
	}
	rows, err := m.SelectWithoutWords(ctx, set, rows)
	if err != nil || len(rows) == 0 {
		return nil, err
	}

	var found rowset.Selection
	for _, side := range []string{"request", "response"} {
		byType, err := groupByEncoding(ctx, set, table.MustColumn(side+"_type"), rows)
		if err != nil {
			return nil, err
		}
		for contentType, candidates := range byType {
			hasText := func(v table.Value) bool {
				return m.search.occursInDecoded(payload.Body{ContentType: contentType, Data: jsonview.Bytes(v.Text)})
			}
			for _, column := range []string{side, side + "_binary"} {
				matched, err := set.Match(ctx, table.MustColumn(column), candidates, hasText)
				if err != nil {
					return nil, err
				}
				found = append(found, matched...)
			}
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	slices.Sort(found)
	return set.Read(ctx, slices.Compact(found), table.ShortColumns)
}

// matchWithType returns the rows for whose content type and body in a binary column isMatch is true. The type is empty
// unless groupByEncoding returns it.
func matchWithType(
	ctx context.Context, set rowset.RowSet, column *table.Column, rows rowset.Selection,
	isMatch func(contentType, body string) bool,
) (rowset.Selection, error) {
	side, isBinary := strings.CutSuffix(column.Name, "_binary")
	if !isBinary {
		return nil, nil
	}
	byType, err := groupByEncoding(ctx, set, table.MustColumn(side+"_type"), rows)
	if err != nil {
		return nil, err
	}
	for _, declared := range byType {
		rows = rows.Without(declared)
	}
	byType[""] = rows

	var found rowset.Selection
	for contentType, candidates := range byType {
		matched, err := set.Match(ctx, column, candidates, func(v table.Value) bool { return isMatch(contentType, v.Text) })
		if err != nil {
			return nil, err
		}
		found = append(found, matched...)
	}
	slices.Sort(found)
	return found, nil
}

// mayHideInBody is mayHideIn for a body, which can be a form whose parts each declare a charset.
func (s *Search) mayHideInBody(contentType, body string) bool {
	if contentType != formType || bodyparse.Sniff("", jsonview.Bytes(body)) != bodyparse.Multipart {
		return s.mayHideIn(contentType, body)
	}
	for part := range bodyparse.FormParts(body) {
		if s.mayHideIn("", part.Header.In(body)) || s.mayHideIn(part.ContentType, part.Content.In(body)) {
			return true
		}
	}
	return false
}

// mayHideIn reports whether a text that does not match can have the terms in a charset that the search has not read. An
// undeclared charset is taken to agree with ASCII, but a declared one that is unknown can be EBCDIC.
func (s *Search) mayHideIn(contentType, text string) bool {
	if text == "" || search.IsUnicode(text) {
		return false
	}
	if decoded, isDecoded := bodyparse.Decode(contentType, jsonview.Bytes(text)); isDecoded {
		return s.occursInDecoded(payload.Body{Data: decoded})
	}
	_, parameters, _ := mime.ParseMediaType(contentType)
	charset, err := htmlindex.Get(parameters["charset"])
	isUnknown := parameters["charset"] != "" && (err != nil || charset == encoding.Replacement)
	isBeyondASCII := func(term *search.Term) bool { return len(term.String()) > utf8.RuneCountInString(term.String()) }
	return isUnknown || slices.ContainsFunc(s.Terms, isBeyondASCII)
}

// groupByEncoding returns the rows of each content type that names a form, or a charset other than UTF-8.
func groupByEncoding(
	ctx context.Context, set rowset.RowSet, typeColumn *table.Column, rows rowset.Selection,
) (map[string]rowset.Selection, error) {
	byType := make(map[string]rowset.Selection)
	err := set.Scan(ctx, typeColumn, rows, func(row int, v table.Value) {
		switch contentType := strings.ToLower(v.Text); {
		case strings.Contains(contentType, "multipart/"):
			byType[formType] = append(byType[formType], row)
		case strings.Contains(contentType, "charset") && !strings.Contains(contentType, "utf-8"):
			byType[strings.Clone(contentType)] = append(byType[contentType], row)
		}
	})
	return byType, err
}

// occursInDecoded reports whether all terms are in what ingestion makes searchable of a body.
func (s *Search) occursInDecoded(body payload.Body) bool {
	text := body.InUTF8().Data
	lines := append(search.Supplement(text, ""), jsonview.View(text))
	return !slices.ContainsFunc(s.Terms, func(term *search.Term) bool {
		return !slices.ContainsFunc(lines, term.NewScanner())
	})
}
