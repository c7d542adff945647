/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	utf16 "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/unicode/norm"
)

// singleByteEncoding is assumed for text that is neither UTF-8 nor UTF-16. It has all letters of Latin-1.
var singleByteEncoding = charmap.Windows1252

var bodyColumns = []*Column{
	MustColumn("request"), MustColumn("request_binary"), MustColumn("response"), MustColumn("response_binary"),
}

// textSearch finds a phrase in a value as it is stored, and in its decoded form if it is UTF-16 or Latin-1.
type textSearch struct {
	phrase phrase
	// isASCII is true if the phrase has the same bytes in UTF-8 and in singleByteEncoding.
	isASCII bool
	// isLatin is true if singleByteEncoding can express the phrase.
	isLatin bool
	// isShort is true if the phrase could occur in a random ID by chance.
	isShort bool
}

func newTextSearch(text string) (*textSearch, error) {
	wanted, err := newPhrase(text)
	if err != nil {
		return nil, err
	}
	_, err = singleByteEncoding.NewEncoder().String(norm.NFC.String(text))
	isASCII := !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
	return &textSearch{phrase: wanted, isASCII: isASCII, isLatin: err == nil, isShort: len(text) < minIDSearchBytes}, nil
}

// newPredicate returns a predicate for the values of one column. It is not safe for concurrent use.
func (s *textSearch) newPredicate(column *Column) func(Value) bool {
	scanner := phraseScanner{phrase: s.phrase}
	occursIn := func(value string) bool { return scanner.occursIn(value) || s.occursInDecoded(value) }
	return func(v Value) bool { return (occursIn(v.Text) || occursIn(v.Key)) && !s.ignores(column, v.Text) }
}

func (s *textSearch) occursInDecoded(value string) bool {
	if wide := detectUTF16(value); wide != nil && s.phrase.occursIn(decode(wide, value)) {
		return true
	}
	needsDecoding := s.isLatin && !s.isASCII && !utf8.ValidString(value)
	return needsDecoding && s.phrase.occursIn(decode(singleByteEncoding, value))
}

// cannotRead reports whether a body could contain the phrase in a form that a search does not find.
func (s *textSearch) cannotRead(body string) bool {
	if wide := detectUTF16(body); wide != nil {
		text := decode(wide, body)
		return strings.ContainsFunc(text, isBinaryControl) || strings.ContainsRune(text, unicode.ReplacementChar)
	}
	if utf8.ValidString(body) {
		// UTF-32, and UTF-16 within other data, can be valid UTF-8.
		return strings.Contains(body, "\x00")
	}
	return !s.isLatin || strings.ContainsFunc(body, isBinaryControl)
}

// isBinaryControl reports whether a character is a control character of ASCII that texts do not have.
func isBinaryControl(r rune) bool {
	return r < ' ' && !unicode.IsSpace(r)
}

// detectUTF16 returns nil unless a value begins with a byte order mark, or with two Latin characters in UTF-16.
func detectUTF16(value string) encoding.Encoding {
	if len(value) < 4 {
		return nil
	}
	isZero := [4]bool{value[0] == 0, value[1] == 0, value[2] == 0, value[3] == 0}
	switch {
	case value[:2] == "\xff\xfe" || isZero == [4]bool{false, true, false, true}:
		return utf16.UTF16(utf16.LittleEndian, utf16.IgnoreBOM)
	case value[:2] == "\xfe\xff" || isZero == [4]bool{true, false, true, false}:
		return utf16.UTF16(utf16.BigEndian, utf16.IgnoreBOM)
	default:
		return nil
	}
}

func decode(from encoding.Encoding, value string) string {
	text, _ := from.NewDecoder().String(value) // These decoders replace what is invalid.
	return text
}

// CountOpaqueBodies returns the number of bodies that a search for the filter's text can read only as bytes, in the
// rows that meet its other conditions. Such a body may hold the text compressed, as an image, or in an unknown
// encoding. It returns 0 for a filter without a text.
func (m *Matcher) CountOpaqueBodies(ctx context.Context, set RowSet) (int, error) {
	if m.search == nil {
		return 0, nil
	}
	rows, err := m.SelectWithoutWords(ctx, set, AllRows(set))
	if err != nil || len(rows) == 0 {
		return 0, err
	}

	isOpaque := func(v Value) bool {
		return slices.ContainsFunc(m.search.terms, func(term *textSearch) bool { return term.cannotRead(v.Text) })
	}
	count := 0
	for _, column := range bodyColumns {
		opaque, err := set.Match(ctx, column, rows, isOpaque)
		if err != nil {
			return 0, err
		}
		count += len(opaque)
	}
	return count, nil
}
