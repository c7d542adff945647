/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import (
	"bytes"
	"cmp"
	"mime"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/japanese"
	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// PDFHeader begins a PDF, which can be all ASCII and still hide its text.
const PDFHeader = "%PDF-"

// FallbackCharset is the second reading of bytes that are not UTF-8. It has all letters of Latin-1. No body is
// converted by it: only a search and redaction try it, because they must rather find too much.
var FallbackCharset = charmap.Windows1252

// IsText reports whether data is UTF-8 without NUL bytes. The last character may be truncated.
func IsText(data []byte) bool {
	for i := len(data) - 1; i >= max(0, len(data)-utf8.UTFMax+1); i-- {
		if utf8.RuneStart(data[i]) && !utf8.FullRune(data[i:]) {
			data = data[:i]
			break
		}
	}
	return utf8.Valid(data) && bytes.IndexByte(data, 0) < 0
}

// LooksBinary reports whether data has a sign of a binary format: it is a PDF, or has a control character other than
// white space and the ESC of colored logs. Ask it wherever bytes can pass for text by chance.
func LooksBinary(data []byte) bool {
	isControl := func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) && r != '\x1b' }
	return bytes.HasPrefix(data, []byte(PDFHeader)) || bytes.ContainsFunc(data, isControl)
}

// Decode converts a text to UTF-8 from the charset that its byte order mark or its content type declares. It returns
// data itself if that is UTF-8 already, whatever is declared, or is binary, or does not fit its charset.
func Decode(contentType string, data []byte) (text []byte, isDecoded bool) {
	// A picture can have a charset too, because Spring adds one to every type. Its head spares us the rest.
	const headBytes = 512

	hasMark := MarkedCharset(jsonview.View(data)) != nil
	charset := declaredCharset(contentType)
	// ISO-2022-JP has only ASCII bytes, and shifts to Japanese with an ESC.
	isShifted := charset == japanese.ISO2022JP && bytes.Contains(data, []byte("\x1b$"))
	if (charset == nil && !hasMark) || (IsUTF8(data) && !isShifted) || Declared(contentType) == Binary ||
		findBoundary(jsonview.View(data)) >= 0 || LooksBinary(transcode(charset, data[:min(len(data), headBytes)])) {
		return data, false
	}
	text = transcode(charset, data)
	// Almost any bytes are valid UTF-16, but if they are in another charset or byte order, no ASCII comes out.
	isASCII := func(r rune) bool { return r < utf8.RuneSelf }
	isFalseUTF16 := !hasMark && isUTF16(charset) && !bytes.ContainsFunc(text, isASCII)
	if isFalseUTF16 || LooksBinary(text) || bytes.ContainsRune(text, utf8.RuneError) {
		return data, false
	}
	return text, true
}

// IsUTF8 is [IsText], but takes an invalid end for a truncated character only if the text has a whole one beyond ASCII.
func IsUTF8(data []byte) bool {
	isMultibyte := func(r rune) bool { return r >= utf8.RuneSelf && r != utf8.RuneError }
	return IsText(data) && (utf8.Valid(data) || bytes.ContainsFunc(data, isMultibyte))
}

// transcode converts data to UTF-8 from a charset, unless a byte order mark names another. A nil charset is UTF-8. What
// is invalid becomes U+FFFD.
func transcode(charset encoding.Encoding, data []byte) []byte {
	if charset == nil {
		charset = xunicode.UTF8
	}
	text, _, _ := transform.Bytes(xunicode.BOMOverride(charset.NewDecoder()), data) // Decoders do not fail.
	return text
}

// Encode is the inverse of [Decode] for an edited text. ok is false if the charset lacks one of its characters.
func Encode(contentType string, original, edited []byte) (data []byte, ok bool) {
	data, err := cmp.Or(MarkedCharset(jsonview.View(original)), declaredCharset(contentType)).NewEncoder().Bytes(edited)
	return data, err == nil
}

// MarkedCharset returns the UTF-16 whose byte order mark begins a text, or nil.
func MarkedCharset(text string) encoding.Encoding {
	switch text[:min(len(text), 2)] {
	case "\xff\xfe":
		return xunicode.UTF16(xunicode.LittleEndian, xunicode.UseBOM)
	case "\xfe\xff":
		return xunicode.UTF16(xunicode.BigEndian, xunicode.UseBOM)
	}
	return nil
}

// declaredCharset returns the charset of a content type, or nil if it is UTF-8, unknown or missing.
func declaredCharset(contentType string) encoding.Encoding {
	if i := strings.IndexByte(contentType, '='); i < 0 || strings.EqualFold(contentType[i+1:], "utf-8") {
		return nil
	}
	_, parameters, _ := mime.ParseMediaType(contentType) // An invalid type has no parameters.
	if charset, err := htmlindex.Get(parameters["charset"]); err == nil && charset != xunicode.UTF8 {
		return charset
	}
	return nil
}

func isUTF16(charset encoding.Encoding) bool {
	name, _ := htmlindex.Name(charset)
	return strings.HasPrefix(name, "utf-16")
}
