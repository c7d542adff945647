/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	utf16 "golang.org/x/text/encoding/unicode"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

func (t *Term) occursInDecoded(value string) bool {
	if wide := detectUTF16(value); wide != nil && t.phrase.occursIn(decode(wide, value)) {
		return true
	}
	needsDecoding := t.isLatin && !t.isASCII && !utf8.ValidString(value)
	return needsDecoding && t.phrase.occursIn(decode(bodyparse.FallbackCharset, value))
}

// IsOpaque reports whether a body is binary, or contains binary data in base64, so that a search can miss a text in it.
func IsOpaque(body string) bool {
	text, isText := readText(body)
	return !isText || hasBinaryBlob(text)
}

// IsUnicode reports whether a text is in UTF-8 or UTF-16, which a search reads whatever its content type declares.
func IsUnicode(text string) bool {
	return bodyparse.IsUTF8(jsonview.Bytes(text)) || detectUTF16(text) != nil
}

// readText converts a text body to UTF-8. isText is false for binary data, including a PDF that is all ASCII.
func readText(body string) (text string, isText bool) {
	if wide := detectUTF16(body); wide != nil {
		text := decode(wide, body)
		return text, !bodyparse.LooksBinary(jsonview.Bytes(text)) && !strings.ContainsRune(text, unicode.ReplacementChar)
	}
	// IsText allows a truncated character, but here that is more likely a letter of Latin-1.
	if last, _ := utf8.DecodeLastRuneInString(body); bodyparse.IsText(jsonview.Bytes(body)) &&
		(last != utf8.RuneError || utf8.ValidString(body)) {
		return body, !strings.HasPrefix(body, bodyparse.PDFHeader)
	}
	if bodyparse.LooksBinary(jsonview.Bytes(body)) || strings.Contains(body, bodyparse.PDFHeader) {
		return "", false
	}
	return decode(bodyparse.FallbackCharset, body), true
}

// Decode converts a value from UTF-16 or Latin-1. isDecoded is false for a value in UTF-8.
func Decode(value string) (text string, isDecoded bool) {
	if wide := detectUTF16(value); wide != nil {
		return decode(wide, value), true
	}
	if !utf8.ValidString(value) {
		return decode(bodyparse.FallbackCharset, value), true
	}
	return "", false
}

// detectUTF16 returns a value's UTF-16 encoding, or nil. A search reads a column without its content type, and an
// erasure must rather find too much, so two Latin characters count as much as a byte order mark.
func detectUTF16(value string) encoding.Encoding {
	if len(value) < 4 {
		return nil
	}
	switch [4]bool{value[0] == 0, value[1] == 0, value[2] == 0, value[3] == 0} {
	case [4]bool{false, true, false, true}:
		return utf16.UTF16(utf16.LittleEndian, utf16.IgnoreBOM)
	case [4]bool{true, false, true, false}:
		return utf16.UTF16(utf16.BigEndian, utf16.IgnoreBOM)
	}
	return bodyparse.MarkedCharset(value)
}

func decode(from encoding.Encoding, value string) string {
	text, _ := from.NewDecoder().String(value) // These decoders replace what is invalid.
	return text
}
