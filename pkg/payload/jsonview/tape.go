/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"math/bits"
	"strings"
	"sync"
	"unsafe"
)

// Tape indexes one JSON value in a single pass, which also checks its syntax. Afterwards a [Value] is skipped in
// constant time, and only the strings that are needed are decoded.
//
// It accepts what servers and truncation produce besides RFC 8259: NaN, the infinities, and a text that ends early.
type Tape struct {
	// Reserve, if set, is asked before the index grows by a number of bytes. If it refuses, reading fails.
	Reserve func(bytes int) bool

	text string
	// nodes are in the order of the text. A container is followed by its children, and a field is a key and a value. An
	// element of an array has a node only if it has a string, so a tensor takes no memory.
	nodes []node
	// reservedNodes is how many nodes may be used, which can be fewer than a pooled tape has room for.
	reservedNodes int

	isLenient, isMalformed, isStopped, isClosed bool
}

type node struct {
	start, end int32
	// link has the index of the node after this one's children, above the flags.
	link uint32
}

const (
	// A container has these flags if it has a string, or an array with a string, at any depth.
	flagHasStrings = 1 << iota
	flagHasLists
	// flagEscaped marks a string with a backslash, and flagOpen one that lacks its closing quote.
	flagEscaped
	flagOpen
	flagBits = iota
)

const (
	// maxTapeBytes keeps offsets and links within their types.
	maxTapeBytes = 1 << 28
	// maxTapeDepth bounds the recursion. A deeper value counts as malformed.
	maxTapeDepth = 512
	// scalarsPerSkip is how many scalars of a list a lenient tape reads before it tries to skip the next ones.
	scalarsPerSkip = 16
	// maxPooledNodes keeps the tape of an unusual body from staying in memory.
	maxPooledNodes = 1 << 17
)

var tapes = sync.Pool{New: func() any { return new(Tape) }}

// NewTape returns an empty tape. Call Release when its values are no longer used.
func NewTape() *Tape {
	return tapes.Get().(*Tape)
}

// Release ends the use of a tape, and returns the number of bytes that Reserve has granted.
func (t *Tape) Release() (reservedBytes int) {
	reservedBytes = t.reservedNodes * int(unsafe.Sizeof(node{}))
	if *t = (Tape{nodes: t.nodes}); cap(t.nodes) <= maxPooledNodes {
		tapes.Put(t)
	}
	return reservedBytes
}

// Read indexes the value that begins at text[start], and ends the use of the previous one. If the value is malformed, it
// ends at the error, and must not be read.
func (t *Tape) Read(text string, start int) (value Value, isValid bool) {
	return t.read(text, start, false)
}

// ReadLenient is like Read, but goes on after an error, so that the fields of malformed JSON can be found.
func (t *Tape) ReadLenient(text string, start int) Value {
	value, _ := t.read(text, start, true)
	return value
}

// IsMalformed reports whether the last container has an error other than an early end. An early end after a brace counts
// as one, because an earlier brace may be the missing one.
func (t *Tape) IsMalformed() bool {
	return t.isMalformed || (!t.isClosed && strings.HasSuffix(strings.TrimRight(t.text, whiteSpace), "}"))
}

func (t *Tape) read(text string, start int, isLenient bool) (value Value, isValid bool) {
	t.text, t.nodes = text[:min(len(text), maxTapeBytes)], t.nodes[:0]
	t.isLenient, t.isMalformed, t.isStopped, t.isClosed = isLenient, false, false, false
	if start >= len(t.text) {
		return Value{tape: t, node: node{start: int32(len(t.text)), end: int32(len(t.text))}}, false
	}
	end := t.readValue(start, 0)
	if t.isStopped {
		return Value{tape: t, node: node{start: int32(start), end: int32(end)}}, false
	}
	return t.value(0), !t.isMalformed && len(text) <= maxTapeBytes
}

func (t *Tape) fail() {
	t.isMalformed = true
	t.isStopped = t.isStopped || !t.isLenient
}

// add appends a node without children.
func (t *Tape) add(start, end int, flags uint32) {
	if len(t.nodes) >= t.reservedNodes {
		t.grow(end)
	}
	t.nodes = append(t.nodes, node{start: int32(start), end: int32(end), link: uint32(len(t.nodes)+1)<<flagBits | flags})
}

// grow extrapolates the number of nodes from the text up to position, which leaves less garbage than doubling.
func (t *Tape) grow(position int) {
	const minNodes, maxFactor = 64, 16

	used := len(t.nodes)
	expected := int(int64(used) * int64(len(t.text)) / int64(max(position, 1)))
	size := min(expected, used*maxFactor) + used/4 + minNodes
	if t.isStopped || (t.Reserve != nil && !t.Reserve((size-t.reservedNodes)*int(unsafe.Sizeof(node{})))) {
		t.isMalformed, t.isStopped = true, true
		return
	}
	if t.reservedNodes = size; size > cap(t.nodes) {
		t.nodes = append(make([]node, 0, size), t.nodes...)
	}
}

// readValue adds the value at i, and returns its end.
func (t *Tape) readValue(i, depth int) int {
	switch t.text[i] {
	case '"':
		return t.readString(i)
	case '{', '[':
		return t.readContainer(i, depth)
	}
	end := t.readScalar(i)
	t.add(i, end, 0)
	return end
}

func (t *Tape) readContainer(start, depth int) int {
	text, self := t.text, len(t.nodes)
	if depth == maxTapeDepth {
		t.fail()
		var scanner ValueScanner
		size, _ := scanner.Scan(text[start:])
		t.add(start, start+size, flagHasStrings)
		return start + size
	}
	t.add(start, start, 0)

	var flags uint32
	isObject, needsComma, needsMember, scalars := text[start] == '{', false, false, 0
	i := skipSpace(text, start+1)
	for ; i < len(text) && !t.isStopped; i = skipSpace(text, i) {
		c := text[i]
		if c == ',' {
			if !needsComma {
				t.fail()
			}
			needsComma, needsMember = false, true
			i++
			continue
		}
		if c == '}' || c == ']' {
			if needsMember || isObject != (c == '}') {
				t.fail()
			}
			t.isClosed = depth == 0
			i++
			break
		}
		if needsComma {
			t.fail()
			if c == '{' && text[i-1] == '\n' {
				break // A corrupt line of JSON must not swallow the next one.
			}
		}
		needsComma, needsMember = true, false

		switch child := len(t.nodes); {
		case isObject && c == '"':
			i = t.readField(i, depth)
			flags |= flagHasStrings | t.nodes[child+1].link&flagHasLists
		case isObject:
			t.fail()
			i++
		case c == '"':
			i = t.readString(i)
			flags |= flagHasStrings | flagHasLists
		case c != '{' && c != '[':
			i = t.readScalar(i)
			if scalars++; t.isLenient && scalars%scalarsPerSkip == 0 && strings.HasPrefix(text[i:], ",") {
				i = skipScalars(text, i) // In a list without commas, each try would scan far and skip nothing.
			}
		default:
			if i = t.readContainer(i, depth+1); t.nodes[child].link&flagHasStrings != 0 {
				flags |= flagHasStrings | flagHasLists
			} else {
				t.nodes = t.nodes[:child]
			}
		}
	}
	t.nodes[self] = node{start: int32(start), end: int32(i), link: uint32(len(t.nodes))<<flagBits | flags}
	return i
}

// skipScalars returns a later comma, or i, before which the text has no string and no bracket. It does not check the
// scalars on the way, which would take most of the time for a tensor.
func skipScalars(text string, i int) int {
	const maxBytes = 4 << 10 // Without a bound, each short list could scan the rest of the text.
	run := text[i:min(i+maxBytes, len(text))]
	for _, c := range []byte(`]["{}`) {
		if end := strings.IndexByte(run, c); end >= 0 {
			run = run[:end]
		}
	}
	return i + max(strings.LastIndexByte(run, ','), 0)
}

// readField adds the key at i and its value, which is empty if it is missing.
func (t *Tape) readField(i, depth int) int {
	text := t.text
	i = skipSpace(text, t.readString(i))
	hasColon := i < len(text) && text[i] == ':'
	if hasColon {
		i = skipSpace(text, i+1)
	}
	if hasColon && i < len(text) && !endsScalar[text[i]] {
		end := t.readScalar(i)
		t.add(i, end, 0)
		return end
	}
	if hasColon && i < len(text) && (text[i] == '"' || text[i] == '{' || text[i] == '[') {
		return t.readValue(i, depth+1)
	}
	if i < len(text) {
		t.fail()
	}
	t.add(i, i, 0)
	return i
}

func skipSpace(text string, i int) int {
	for i < len(text) && text[i] <= ' ' && (text[i] == ' ' || text[i] == '\n' || text[i] == '\t' || text[i] == '\r') {
		i++
	}
	return i
}

// ones and highs have the lowest and the highest bit of each byte, for tests on eight bytes at once.
const ones, highs = 0x0101010101010101, 0x8080808080808080

// load returns the first eight bytes of a text, the first one lowest.
func load(text string) uint64 {
	_ = text[7]
	return uint64(text[0]) | uint64(text[1])<<8 | uint64(text[2])<<16 | uint64(text[3])<<24 |
		uint64(text[4])<<32 | uint64(text[5])<<40 | uint64(text[6])<<48 | uint64(text[7])<<56
}

func (t *Tape) readString(start int) int {
	text, flags := t.text, uint32(0)
	for i := start + 1; i < len(text); {
		if i+8 <= len(text) {
			// The lowest bit that is set belongs to the first quote, backslash or control character.
			word := load(text[i : i+8])
			special := (((word ^ (ones * 2)) - ones*0x21) | ((word ^ (ones * '\\')) - ones)) &^ word & highs
			if special == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(special) / 8
		}
		switch c := text[i]; {
		case c == '"':
			t.add(start, i+1, flags)
			return i + 1
		case c == '\\' && i+1 < len(text) && shortEscaped[text[i+1]] != 0:
			flags = flagEscaped
			i += 2
		case c == '\\':
			flags = flagEscaped
			if !isUnicodeEscapePrefix(text[i:]) {
				t.fail()
			}
			i++
		case c < ' ':
			if t.fail(); t.isStopped || strings.HasPrefix(text[i:], "\n{") {
				t.add(start, i, flags|flagOpen)
				return i
			}
			i++
		default:
			i++
		}
	}
	t.add(start, len(text), flags|flagOpen)
	return len(text)
}

// isUnicodeEscapePrefix reports whether a text begins with an escape such as \u00e9, or ends within one.
func isUnicodeEscapePrefix(text string) bool {
	for i := 2; i < min(len(text), len(`\u0000`)); i++ {
		if hexValues[text[i]] < 0 {
			return false
		}
	}
	return len(text) == 1 || text[1] == 'u'
}

// endsScalar marks the bytes that cannot belong to a number or a literal, even a malformed one.
var endsScalar = func() (table [256]bool) {
	for _, c := range []byte(whiteSpace + `,"[]{}`) {
		table[c] = true
	}
	return table
}()

func scalarEnd(text string, i int) int {
	for i < len(text) && !endsScalar[text[i]] {
		i++
	}
	return i
}

// readScalar checks the number or literal at i, and returns its end.
func (t *Tape) readScalar(i int) int {
	text := t.text
	end, isComplete := numberEnd(text, i)
	if end == len(text) || (isComplete && endsScalar[text[end]]) {
		return end
	}
	end = scalarEnd(text, i)
	for _, word := range [...]string{"true", "false", "null", "NaN", "Infinity", "-Infinity"} {
		if text[i:end] == word || (end == len(text) && strings.HasPrefix(word, text[i:])) {
			return end
		}
	}
	t.fail()
	return end
}

// numberEnd returns how far the text at i follows the syntax of a number, and whether a number may end there.
func numberEnd(text string, i int) (end int, isComplete bool) {
	if text[i] == '-' {
		i++
	}
	if end = skipDigits(text, i); end == i || (end > i+1 && text[i] == '0') {
		return i, false
	}
	if end < len(text) && text[end] == '.' {
		if i, end = end+1, skipDigits(text, end+1); end == i {
			return end, false
		}
	}
	if end < len(text) && text[end]|0x20 == 'e' {
		if i = end + 1; i < len(text) && (text[i] == '+' || text[i] == '-') {
			i++
		}
		end = skipDigits(text, i)
	}
	return end, end > i
}

func skipDigits(text string, i int) int {
	for ; i+8 <= len(text); i += 8 {
		word := load(text[i:i+8]) ^ (ones * '0')
		if others := (word + ones*0x76 | word) & highs; others != 0 {
			return i + bits.TrailingZeros64(others)/8
		}
	}
	for i < len(text) && text[i]-'0' < 10 {
		i++
	}
	return i
}
