/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"golang.org/x/text/unicode/norm"
)

// search returns the rows of a group that a filter chooses, the last row first. Rows are in the order of their time.
func search(file *parquet.File, group parquet.RowGroup, f *Filter) (rows []int64, err error) {
	s := searching{file: file, group: group, out: make([]bool, group.NumRows())}
	if !f.From.IsZero() {
		s.where(func(v parquet.Value) bool { return Micros(v.Int64()) >= MicrosOf(f.From) }, "time")
	}
	if !f.To.IsZero() {
		s.where(func(v parquet.Value) bool { return Micros(v.Int64()) < MicrosOf(f.To) }, "time")
	}
	switch {
	case f.Of == nil:
	case f.Of.By == "":
		s.where(func(v parquet.Value) bool { return slices.Contains(f.Of.Names, textIn(v)) }, "namespace")
	default:
		s.whereMetadata(f.Of.By, f.Of.Names...)
	}
	for name, wanted := range f.Where {
		if field := FieldOf(name); field != nil {
			s.where(func(v parquet.Value) bool { return !v.IsNull() && field.is(wanted, textIn(v)) }, field.columns...)
		} else {
			s.whereMetadata(attributeOf(name), wanted)
		}
	}
	if f.Text != "" {
		s.whereText(newWord(f.Text))
	}
	for row, out := range slices.Backward(s.out) {
		if !out {
			rows = append(rows, int64(row))
		}
	}
	return rows, s.err
}

// textIn returns the text of a value. It is valid as long as the page of the value.
func textIn(v parquet.Value) string {
	if v.Kind() == parquet.ByteArray {
		return unsafe.String(unsafe.SliceData(v.ByteArray()), len(v.ByteArray())) // A copy would take most of the time.
	}
	return v.String()
}

// searching is what is known of the rows of a group: whether a condition has ruled them out.
type searching struct {
	file  *parquet.File
	group parquet.RowGroup
	out   []bool
	err   error
}

// where rules out the rows that have no value in one of some columns for which a condition holds.
func (s *searching) where(holds func(parquet.Value) bool, columns ...string) {
	found := make([]bool, len(s.out))
	for _, name := range columns {
		s.find(found, holds, name)
	}
	s.keep(found)
}

// keep rules out the rows that weren't found.
func (s *searching) keep(found []bool) {
	for row, found := range found {
		s.out[row] = s.out[row] || !found
	}
}

// find marks the rows that have a value in a column for which a condition holds.
func (s *searching) find(found []bool, holds func(parquet.Value) bool, path ...string) {
	wanted := func(row int64) bool { return !s.out[row] && !found[row] }
	s.each(holds, func(row, _ int64) { found[row] = true }, wanted, path...)
}

// whereMetadata rules out the rows whose metadata don't have one of some values under a name.
func (s *searching) whereMetadata(name string, values ...string) {
	is := func(texts ...string) func(parquet.Value) bool {
		return func(v parquet.Value) bool { return !v.IsNull() && slices.Contains(texts, textIn(v)) }
	}
	all := func(int64) bool { return true }
	// The keys and values are in the same order. Most files don't have the value, and their dictionaries say so.
	valued, found := make(map[int64]bool), make([]bool, len(s.out))
	s.each(is(values...), func(_, place int64) { valued[place] = true }, all, "metadata", "key_value", "value")
	if len(valued) > 0 {
		s.each(is(name), func(row, place int64) { found[row] = found[row] || valued[place] }, all, "metadata", "key_value", "key")
	}
	s.keep(found)
}

// whereText rules out the rows that don't have a text. The bodies come last: they have most bytes, and what a person reads of
// them is in other columns, too.
func (s *searching) whereText(w word) {
	found := make([]bool, len(s.out))
	for _, path := range schema.Columns() {
		column, _ := schema.Lookup(path...)
		if column.Node.Type().Kind() == parquet.ByteArray && !slices.Contains(bodyColumns, path[0]) {
			s.find(found, func(v parquet.Value) bool { return w.in(textIn(v)) }, path...)
		}
	}
	for _, name := range []string{"search_text", "request", "response"} {
		s.find(found, func(v parquet.Value) bool { return w.inJSON(textIn(v)) }, name)
	}
	s.keep(found)
}

// each gives the row and the place of each value in a column for which a condition holds. It reads only pages with a wanted
// row.
func (s *searching) each(holds func(parquet.Value) bool, use func(row, place int64), wanted func(row int64) bool, path ...string) {
	at := columnOf(s.file, path...)
	if at < 0 || s.err != nil {
		return // A file may be older than a column.
	}
	column := s.group.ColumnChunks()[at]
	// Without the index, SeekToRow reads every page before the row. Small columns have none.
	if _, err := column.OffsetIndex(); err != nil && !errors.Is(err, parquet.ErrMissingOffsetIndex) {
		s.err = err
		return
	}
	pages := column.Pages()
	defer pages.Close()
	for row, end, place := int64(0), int64(0), int64(0); ; row = end {
		for row < int64(len(s.out)) && !wanted(row) {
			row++
		}
		if row == int64(len(s.out)) {
			return
		}
		if row != end {
			s.err = pages.SeekToRow(row)
		}
		var page parquet.Page
		if s.err == nil {
			page, s.err = pages.ReadPage()
		}
		if s.err == nil && page.NumRows() > 0 {
			s.err = eachIn(page, holds, func(r, p int64) { use(row+r, place+p) })
			end, place = row+page.NumRows(), place+page.NumValues()
			parquet.Release(page)
		} else if s.err == nil {
			s.err = errDamaged
		}
		if s.err != nil {
			return
		}
	}
}

// eachIn gives the row and the place in a page of each value for which a condition holds.
func eachIn(page parquet.Page, holds func(parquet.Value) bool, use func(row, place int64)) error {
	if dictionary := page.Dictionary(); dictionary != nil {
		at, last := int32(0), int32(dictionary.Len())
		for at < last && !holds(dictionary.Index(at)) {
			at++
		}
		if at == last {
			return nil
		}
	}
	var some [1024]parquet.Value
	row, place := int64(-1), int64(0)
	for values := page.Values(); ; {
		n, err := values.ReadValues(some[:])
		for _, value := range some[:n] {
			if value.RepetitionLevel() == 0 {
				row++
			}
			if holds(value) {
				use(row, place)
			}
			place++
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// word is a text to be found, whatever the case of its letters, and what is between its words: a line may end there, or a sign of
// Markdown stand.
type word struct {
	// phrases are its words in each form that Unicode has for its letters.
	phrases []phrase
	// escaped says that an encoder of JSON may write it in another way.
	escaped bool
}

type phrase struct {
	first string
	rest  []string
	// at is the place of the rarest letter in the first word, which lower and upper have in both cases: a search looks for it
	// first. It is -1 if there is none.
	at           int
	lower, upper string
}

// rare has the letters as they are in texts and JSON, the rarest first.
const rare = "jqzxkvbwygpfmhudclornsiate"

func newWord(text string) word {
	w := word{escaped: strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII || unicode.IsPunct(r) || unicode.IsSymbol(r) })}
	for _, form := range slices.Compact([]string{norm.NFC.String(text), norm.NFD.String(text)}) {
		words := strings.Fields(form)
		if len(words) == 0 {
			words = []string{form}
		}
		p, best := phrase{first: words[0], rest: words[1:], at: -1}, len(rare)
		for i := range len(p.first) {
			letter := strings.ToLower(p.first[i : i+1])
			if place := strings.Index(rare, letter); place >= 0 && place < best {
				best, p.at, p.lower, p.upper = place, i, letter, strings.ToUpper(letter)
			}
		}
		w.phrases = append(w.phrases, p)
	}
	return w
}

// in reports whether a text has the word.
func (w *word) in(text string) bool {
	return slices.ContainsFunc(w.phrases, func(p phrase) bool { return p.in(text) })
}

func (p *phrase) in(text string) bool {
	if p.at < 0 {
		return p.inLower(strings.ToLower(text))
	}
	// next is the place of a letter from a place on.
	next := func(letter string, from int) int {
		if i := strings.Index(text[from:], letter); i >= 0 {
			return from + i
		}
		return len(text)
	}
	for lower, upper := next(p.lower, 0), next(p.upper, 0); ; {
		at := min(lower, upper)
		start := at - p.at
		end := start + len(p.first)
		if end > len(text) {
			return false
		}
		if start >= 0 && strings.EqualFold(text[start:end], p.first) && follow(text[end:], p.rest) {
			return true
		}
		if at == lower {
			lower = next(p.lower, at+1)
		} else {
			upper = next(p.upper, at+1)
		}
	}
}

// inLower is in for a word without Latin letters.
func (p *phrase) inLower(text string) bool {
	first := strings.ToLower(p.first)
	for {
		at := strings.Index(text, first)
		if at < 0 {
			return false
		}
		if text = text[at+len(first):]; follow(text, p.rest) {
			return true
		}
	}
}

// follow reports whether a text begins with words, each after a few signs or digits, or after a line's end as JSON writes it.
func follow(text string, words []string) bool {
	const most = 16
next:
	for _, word := range words {
		for start := 0; start < most && start+len(word) <= len(text); {
			if start > 0 && strings.EqualFold(text[start:start+len(word)], word) {
				text = text[start+len(word):]
				continue next
			}
			sign, size := utf8.DecodeRuneInString(text[start:])
			if unicode.IsLetter(sign) && !(start > 0 && text[start-1] == '\\' && strings.ContainsRune("nrt", sign)) {
				return false
			}
			start += size
		}
		return false
	}
	return true
}

// inJSON reports whether a text has the word, also as JSON may write its letters.
func (w *word) inJSON(text string) bool { return w.in(text) || w.escaped && w.in(unescaped(text)) }

// escapes are letters as many encoders of JSON write them.
var escapes = regexp.MustCompile(`(\\u[0-9a-fA-F]{4}|\\/)+`)

// unescaped returns a text with its letters as people read them.
func unescaped(text string) string {
	if !strings.Contains(text, `\u`) && !strings.Contains(text, `\/`) {
		return text
	}
	return escapes.ReplaceAllStringFunc(text, func(escaped string) string {
		var letters string
		if json.Unmarshal([]byte(`"`+escaped+`"`), &letters) != nil {
			return escaped
		}
		return letters
	})
}

// has reports whether a word is anywhere in an exchange.
func (x *Exchange) has(w word) bool {
	if w.in(x.Input) || w.in(x.Output) || w.in(x.Context) || w.in(x.Reasoning) || w.inJSON(x.Request) || w.inJSON(x.Response) {
		return true
	}
	if w.inJSON(x.SearchText) {
		return true
	}
	fields := reflect.ValueOf(x).Elem()
	if slices.ContainsFunc(texts, func(i int) bool { return w.in(fields.Field(i).String()) }) {
		return true
	}
	for name, value := range x.Metadata {
		if w.in(name) || w.in(value) {
			return true
		}
	}
	return false
}
