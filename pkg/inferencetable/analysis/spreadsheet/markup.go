/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/orisano/gosax"
)

// markup steps through the tags of a sheet, or of the shared strings. These parts have millions of tags, and package xml
// allocates for each one.
type markup struct {
	reader *gosax.Reader
	source *tokenLimiter
	// name is that of the current tag, without a namespace. An empty element has a start and an end.
	name, attributes []byte
	isStart          bool
	// text collects the content of the elements v and t. The caller empties it.
	text []byte
	// err is the first error.
	err error

	depth              int
	isText, isPhonetic bool
}

var errCellTooLong = fmt.Errorf("a cell exceeds %d MiB: shorten it, or remove its column", MaxLineBytes>>20)

// tokenLimiter ends the reading of a text or a tag that is too long, because package gosax buffers each one whole.
type tokenLimiter struct {
	part io.Reader
	// tokenBytes is how much has been read for the current token.
	tokenBytes int
	isExceeded bool
}

func (l *tokenLimiter) Read(p []byte) (int, error) {
	if l.isExceeded = l.tokenBytes > MaxLineBytes; l.isExceeded {
		return 0, errCellTooLong
	}
	n, err := l.part.Read(p)
	l.tokenBytes += n
	return n, err
}

func newMarkup(part io.Reader) *markup {
	source := &tokenLimiter{part: part}
	reader := gosax.NewReaderSize(source, 64<<10)
	reader.EmitSelfClosingTag = true
	return &markup{reader: reader, source: source}
}

// next moves to the next tag. It returns false at the end, and after an error.
func (m *markup) next() bool {
	for m.err == nil {
		var event gosax.Event
		m.source.tokenBytes = 0
		event, m.err = m.reader.Event()
		switch kind := event.Type(); {
		case len(m.text) > MaxLineBytes || m.source.isExceeded:
			m.err = errCellTooLong
		case kind == gosax.EventStart, kind == gosax.EventEnd:
			m.enter(event)
			return true
		case kind == gosax.EventText && m.isText:
			event.Bytes, m.err = gosax.Unescape(event.Bytes)
			m.text = append(m.text, event.Bytes...)
		case kind == gosax.EventCData && m.isText:
			m.text = append(m.text, bytes.TrimSuffix(bytes.TrimPrefix(event.Bytes, []byte("<![CDATA[")), []byte("]]>"))...)
		case kind == gosax.EventEOF && m.depth != 0:
			m.err = io.ErrUnexpectedEOF
		case kind == gosax.EventEOF:
			return false
		}
	}
	return false
}

func (m *markup) enter(tag gosax.Event) {
	m.name, m.attributes = gosax.Name(tag.Bytes)
	m.name = m.name[bytes.LastIndexByte(m.name, ':')+1:]
	if m.isStart = tag.Type() == gosax.EventStart; m.isStart {
		m.depth++
	} else {
		m.depth--
	}
	if string(m.name) == "rPh" { // It says how a Japanese text is pronounced.
		m.isPhonetic = m.isStart
	}
	m.isText = m.isStart && !m.isPhonetic && (string(m.name) == "v" || string(m.name) == "t")
}

// attribute returns an attribute of the current tag, or nil. It is valid until the next tag.
func (m *markup) attribute(name string) []byte {
	for rest := m.attributes; len(rest) > 0 && m.err == nil; {
		var attribute gosax.Attribute
		attribute, rest, m.err = gosax.NextAttribute(rest)
		if quoted := attribute.Value; string(attribute.Key) == name && len(quoted) >= len(`""`) {
			return quoted[1 : len(quoted)-1]
		}
	}
	return nil
}

// number returns an attribute that is an integer, or else the default.
func (m *markup) number(name string, defaultValue int) int {
	digits := m.attribute(name)
	if len(digits) == 0 {
		return defaultValue
	}
	var number int
	number, m.err = strconv.Atoi(string(digits))
	return number
}

var escapes = regexp.MustCompile(`(_x[[:xdigit:]]{4}_)+`)

// value returns the collected text without the spaces around it. It reverses [escape].
func (m *markup) value() string {
	if !utf8.Valid(m.text) {
		m.err = errors.New("a text is not in UTF-8")
	}
	text := string(m.text)
	if strings.Contains(text, "_x") {
		text = escapes.ReplaceAllStringFunc(text, func(run string) string {
			var units []uint16
			for ; run != ""; run = run[len("_x0000_"):] {
				unit, _ := strconv.ParseUint(run[len("_x"):len("_x0000")], 16, 16) // The pattern has checked it.
				units = append(units, uint16(unit))
			}
			return string(utf16.Decode(units))
		})
	}
	return strings.TrimSpace(text)
}
