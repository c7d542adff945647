/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Value is a key or a value on a [Tape]. The zero Value is a missing one.
type Value struct {
	tape *Tape
	node node
	// index is that of the node, if the value has children.
	index uint32
}

func (t *Tape) value(index uint32) Value {
	return Value{tape: t, node: t.nodes[index], index: index}
}

// Start returns the offset of the value in the text.
func (v Value) Start() int { return int(v.node.start) }

// End returns the offset after the value.
func (v Value) End() int { return int(v.node.end) }

// Raw returns the JSON of the value.
func (v Value) Raw() string {
	if v.tape == nil {
		return ""
	}
	return v.tape.text[v.node.start:v.node.end]
}

func (v Value) first() byte {
	if v.node.start == v.node.end {
		return 0
	}
	return v.tape.text[v.node.start]
}

// Exists reports whether the value is not missing.
func (v Value) Exists() bool { return v.node.start != v.node.end }

// IsObject reports whether the value is an object.
func (v Value) IsObject() bool { return v.first() == '{' }

// IsArray reports whether the value is an array.
func (v Value) IsArray() bool { return v.first() == '[' }

// IsContainer reports whether the value is an object or an array.
func (v Value) IsContainer() bool { return v.first()|0x20 == '{' }

// IsString reports whether the value is a string.
func (v Value) IsString() bool { return v.first() == '"' }

// IsNumber reports whether the value is a number.
func (v Value) IsNumber() bool { return v.first() == '-' || v.first()-'0' < 10 }

// IsEmpty reports whether the value is missing, null, "", {} or [].
func (v Value) IsEmpty() bool { return isEmptyJSON(v.Raw()) }

// HasStrings reports whether the value is a container with a key or a string at any depth.
func (v Value) HasStrings() bool { return v.node.link&flagHasStrings != 0 }

// HasLists reports whether the value is or contains an array for which HasStrings is true.
func (v Value) HasLists() bool { return v.node.link&flagHasLists != 0 }

// IsEscaped reports whether the value is a string that Str must decode.
func (v Value) IsEscaped() bool { return v.node.link&flagEscaped != 0 }

// IsOpen reports whether the value is a string that lacks its closing quote.
func (v Value) IsOpen() bool { return v.node.link&flagOpen != 0 }

// Fields yields the keys and the values of an object, and nothing for another value.
func (v Value) Fields() iter.Seq2[Value, Value] {
	return func(yield func(Value, Value) bool) {
		if !v.IsObject() {
			return
		}
		for key := v.index + 1; key < v.node.link>>flagBits; key = v.tape.nodes[key+1].link >> flagBits {
			if !yield(v.tape.value(key), v.tape.value(key+1)) {
				return
			}
		}
	}
}

// Elements yields the elements of an array with their positions, and nothing for another value.
func (v Value) Elements() iter.Seq2[int, Value] {
	return func(yield func(int, Value) bool) {
		if !v.IsArray() {
			return
		}
		child, offset := v.index+1, v.Start()+1
		for i := 0; ; i++ {
			element := v.elementAt(offset, &child)
			if !element.Exists() || !yield(i, element) {
				return
			}
			offset = element.End()
		}
	}
}

// elementAt returns the first element after offset. child is the next node of the array, and moves on if that is used.
func (v Value) elementAt(offset int, child *uint32) Value {
	text := v.tape.text[:v.node.end]
	for offset < len(text) && (text[offset] == ',' || skipSpace(text, offset) > offset) {
		offset = max(offset+1, skipSpace(text, offset))
	}
	if *child < v.node.link>>flagBits && int(v.tape.nodes[*child].start) <= offset {
		element := v.tape.value(*child)
		*child = element.node.link >> flagBits
		return element
	}
	if offset >= len(text) {
		return Value{}
	}
	end := scalarEnd(text, offset)
	if text[offset]|0x20 == '{' {
		var scanner ValueScanner
		size, _ := scanner.Scan(text[offset:])
		end = offset + size
	}
	return Value{tape: v.tape, node: node{start: int32(offset), end: int32(end)}}
}

// First returns the first element of an array.
func (v Value) First() Value {
	for _, element := range v.Elements() {
		return element
	}
	return Value{}
}

// Len returns the number of elements of an array.
func (v Value) Len() (length int) {
	for range v.Elements() {
		length++
	}
	return length
}

// Get returns the last field of an object with this name, which is the one that servers use.
func (v Value) Get(name string) (last Value) {
	for key, value := range v.Fields() {
		if key.Str() == name {
			last = value
		}
	}
	return last
}

// Has reports whether any field with this name matches. Masking uses it, so that a repeated key hides no secret.
func (v Value) Has(name string, matches func(Value) bool) bool {
	for key, value := range v.Fields() {
		if key.Str() == name && matches(value) {
			return true
		}
	}
	return false
}

// Content returns what is between the quotes of a string, still escaped.
func (v Value) Content() string {
	if v.IsOpen() {
		return v.tape.text[v.node.start+1 : v.node.end]
	}
	return v.tape.text[v.node.start+1 : v.node.end-1]
}

// Str returns the text of a string, and "" for any other value. It aliases the JSON unless the string has escapes.
func (v Value) Str() string {
	switch {
	case !v.IsString():
		return ""
	case v.IsEscaped():
		return View(v.AppendStr(nil))
	}
	return v.Content()
}

// AppendStr appends the text of a string. An invalid escape stays as it is.
func (v Value) AppendStr(target []byte) []byte {
	raw, n := v.Content(), len(target)
	target = slices.Grow(target, len(raw))[:n+len(raw)]
	for at := 0; at < len(raw); {
		if at+8 <= len(raw) {
			word := load(raw[at : at+8])
			binary.LittleEndian.PutUint64(target[n:n+8], word)
			backslashes := ((word ^ (ones * '\\')) - ones) &^ word & highs
			if backslashes == 0 {
				at, n = at+8, n+8
				continue
			}
			plain := bits.TrailingZeros64(backslashes) / 8
			at, n = at+plain, n+plain
		}
		switch {
		case raw[at] != '\\':
			target[n] = raw[at]
			at, n = at+1, n+1
		case at+1 < len(raw) && shortEscaped[raw[at+1]] != 0:
			target[n] = shortEscaped[raw[at+1]]
			at, n = at+2, n+1
		default:
			r, size := decodeEscape(raw[at:])
			at, n = at+size, n+utf8.EncodeRune(target[n:], r)
		}
	}
	return target[:n]
}

// decodeEscape returns the character of the escape that begins a text. An invalid escape is only its backslash.
func decodeEscape(text string) (r rune, size int) {
	const unitBytes = len(`\u0000`)

	if len(text) > 1 && shortEscaped[text[1]] != 0 {
		return rune(shortEscaped[text[1]]), 2
	}
	if r = decodeUnit(text); r < 0 {
		return '\\', 1
	}
	if !utf16.IsSurrogate(r) {
		return r, unitBytes
	}
	if r = utf16.DecodeRune(r, decodeUnit(text[unitBytes:])); r == utf8.RuneError {
		return r, unitBytes
	}
	return r, 2 * unitBytes
}

// decodeUnit returns the UTF-16 unit of the escape that begins a text, or a negative number.
func decodeUnit(text string) rune {
	if len(text) < len(`\u0000`) || text[:2] != `\u` {
		return -1
	}
	return hexValues[text[2]]<<12 | hexValues[text[3]]<<8 | hexValues[text[4]]<<4 | hexValues[text[5]]
}

// shortEscaped maps the byte after a backslash to what it stands for, or to 0.
var shortEscaped = func() (table [256]byte) {
	for i := range len(ShortEscapes) {
		table[ShortEscapes[i]] = ShortEscaped[i]
	}
	return table
}()

// hexValues maps a hexadecimal digit to its value, and any other byte to -1.
var hexValues = func() (table [256]rune) {
	for b := range table {
		lower, upper := strings.IndexByte("0123456789abcdef", byte(b)), strings.IndexByte("0123456789ABCDEF", byte(b))
		table[b] = rune(max(lower, upper))
	}
	return table
}()

// Locator maps offsets in the text of a string to offsets in its content, which is what is between its quotes.
type Locator struct {
	Content      string
	raw, decoded int
}

// Locate returns the offset in Content of the character that begins at or after an offset in the text. The offsets must
// not decrease from call to call.
func (l *Locator) Locate(offset int) int {
	for l.decoded < offset && l.raw < len(l.Content) {
		ahead := l.Content[l.raw:min(len(l.Content), l.raw+offset-l.decoded)]
		plain := strings.IndexByte(ahead, '\\')
		if plain < 0 {
			l.raw, l.decoded = l.raw+len(ahead), l.decoded+len(ahead)
			break
		}
		r, size := decodeEscape(l.Content[l.raw+plain:])
		l.raw, l.decoded = l.raw+plain+size, l.decoded+plain+utf8.RuneLen(r)
	}
	return l.raw
}
