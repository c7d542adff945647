/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/unescape"
)

const (
	// deepEscape is the beginning of \uXXXX in JSON that is nested in strings more than once, as in the result of a tool
	// that quotes a document. A search reads only two levels of escapes.
	deepEscape = `\\\u`
	// escapedAmpersand is how the JSON encoders of Go, Java and .NET write "&", which begins HTML escapes like &eacute;.
	escapedAmpersand = `\u0026`
	// backslashMarkers lists the bytes after the backslash of \u00e9, \U0001f4de, \xa0 and \'. Looking for those is
	// faster than looking for the backslash, of which code is full.
	backslashMarkers = "uUx'"
	// escapeStrideBytes is how many bytes decodeEscapes skips after finding an escape, before it looks for the next. It
	// decodes the text around each escape that it finds, which includes the skipped bytes.
	escapeStrideBytes = 64
	// maxEscapeBytes is how far to look ahead to recognize an escape. It exceeds any HTML character reference.
	maxEscapeBytes = 40
	// maxBlobDepth is how many nested levels of base64 are decoded. Anything deeper counts as binary.
	maxBlobDepth = 2
)

var (
	quotedAmpersand = regexp.MustCompile(`\\+u0026`)
	formStart       = regexp.MustCompile(`^[\w.%\[\]-]+=`)
)

// Reveal decodes the parts of a text that a search cannot match directly: percent escapes, HTML character references,
// Python's escapes, deeply nested JSON escapes, and base64. The caller stores the returned excerpts beside the text, so
// that they are indexed and searched without further decoding.
func Reveal(text string) []string {
	lines := decodeEscapes(text)
	visitBlobs(text, maxBlobDepth, func(blob unescape.Blob) {
		if blob.IsText {
			lines = append(append(lines, blob.Text), decodeEscapes(blob.Text)...)
		}
	})
	return lines
}

// HasBlob reports whether a text has base64 that Reveal would try to decode.
func HasBlob(text string) (isFound bool) {
	visitBlobs(text, maxBlobDepth, func(unescape.Blob) { isFound = true })
	return isFound
}

// hasBinaryBlob reports whether a text has base64 that Reveal cannot turn into text.
func hasBinaryBlob(text string) (isFound bool) {
	visitBlobs(text, maxBlobDepth, func(blob unescape.Blob) { isFound = isFound || !blob.IsText })
	return isFound
}

// decodeEscapes returns decoded excerpts around the escapes in text that a search does not read.
func decodeEscapes(text string) []string {
	return decodeEscapesAt(text, "%&"+backslashMarkers)
}

// decodeEscapesAt is decodeEscapes for the escapes with some markers.
func decodeEscapesAt(text, markers string) []string {
	var offsets []int
	// Search for each marker separately, which is faster.
	for _, sign := range []byte(markers) {
		for position := 0; position < len(text); position++ {
			distance := strings.IndexByte(text[position:], sign)
			if distance < 0 {
				break
			}
			if position += distance; isEscapeAt(text, position) {
				offsets = append(offsets, position, position+escapeStrideBytes)
				position += escapeStrideBytes
			}
		}
	}
	slices.Sort(offsets)

	excerpts := excerptsAround(text, offsets)
	for i, excerpt := range excerpts {
		// Restore ampersands first, so that they use up none of the levels that Decode resolves.
		if strings.Contains(excerpt, escapedAmpersand) {
			excerpt = quotedAmpersand.ReplaceAllLiteralString(excerpt, "&")
		}
		excerpts[i] = unescape.Decode(excerpt).String()
	}
	return excerpts
}

// isEscapeAt reports whether the marker at a position belongs to an escape that a search does not read.
func isEscapeAt(text string, position int) bool {
	ahead := text[position:min(position+maxEscapeBytes, len(text))]
	if ahead[0] == '%' || ahead[0] == '&' {
		return unescape.Index(ahead) == 0
	}
	if position == 0 || text[position-1] != '\\' {
		return false
	}
	if ahead[0] != 'u' {
		return unescape.Index(text[position-1:position+len(ahead)]) == 0
	}
	name, isAmpersand := strings.CutPrefix(ahead, escapedAmpersand[1:])
	isEscapedEntity := isAmpersand && unescape.Index("&"+name) == 0
	return strings.HasSuffix(text[:position+1], deepEscape) || isEscapedEntity
}

// visitValue calls visit for each base64 blob in an unescaped value, and for nested blobs down to depth.
func visitValue(key, value string, depth int, visit func(unescape.Blob)) {
	for blob := range unescape.Blobs(key, value) {
		blob.IsText = blob.IsText && depth > 0
		visit(blob)
		if blob.IsText {
			visitBlobs(blob.Text, depth-1, visit)
		}
	}
}

// visitFile calls visit if the content of a form's field is binary or in UTF-16.
func visitFile(content string, visit func(unescape.Blob)) {
	if text, isText := readText(content); !isText || detectUTF16(content) != nil {
		visit(unescape.Blob{Text: text, IsText: isText})
	}
}

// visitFormField reads a URL-encoded field like a body, because its value may be a file, or JSON that holds one.
func visitFormField(field string, depth int, visit func(unescape.Blob)) {
	key, value, _ := strings.Cut(field, "=")
	if isPadding := strings.Trim(value, "=\r\n") == "" || strings.Contains(key, ","); isPadding {
		key, value = "", field
	}
	content, _ := url.QueryUnescape(value) // Only the lenient decoder below reads a value with an invalid escape.
	visitFile(content, visit)

	// Keep plus signs outside JSON, because some clients do not escape those of base64.
	if text := unescape.Decode(value).String(); !strings.Contains(text, `"`) {
		visitValue(key, text, depth, visit)
		return
	}
	visitStrings("", unescape.Decode(strings.ReplaceAll(value, "+", " ")).String(), depth, visit)
}

// visitBlobs calls visitValue for the values in a form, in JSON or in another text.
func visitBlobs(text string, depth int, visit func(unescape.Blob)) {
	if text == "" {
		return
	}
	if bodyparse.Sniff("", jsonview.Bytes(text)) == bodyparse.Multipart {
		for part := range bodyparse.FormParts(text) {
			content := part.Content.In(text)
			visitFile(content, visit)
			visitStrings(part.Name, content, depth, visit)
		}
		return
	}
	isEncoded := func(text string) bool { return !strings.Contains(text, `"`) && !strings.Contains(text, " ") }
	// The first byte rules out a form for most bodies, and is much cheaper to test than the pattern.
	if !isEncoded(text) && (text[0] == '{' || !formStart.MatchString(text)) {
		visitStrings("", text, depth, visit)
		return
	}
	for field := range strings.SplitSeq(text, "&") {
		if isEncoded(field) {
			visitFormField(field, depth, visit)
		} else { // curl -d does not encode its field.
			visitStrings("", field, depth, visit)
		}
	}
}

// visitStrings calls visitValue for whatever is between two quotes, which works at any depth of JSON in strings, in
// streams and in truncated bodies. name is the key of a text without quotes.
func visitStrings(name, text string, depth int, visit func(unescape.Blob)) {
	hasDataURL := strings.Contains(text, ";base64,")
	beforeLast, last := name, ":"
	for value := range strings.SplitSeq(text, `"`) {
		value = strings.TrimRight(value, `\`)
		key := ""
		if strings.TrimSpace(last) == ":" {
			key = beforeLast
		}
		beforeLast, last = last, value

		isProse := key != "b64" && strings.Contains(value, " ") && (!hasDataURL || !strings.Contains(value, ";base64,"))
		if isProse || unescape.IsTooShortForBlob(key, value) {
			continue
		}
		// Undo JSON escapes first, because some encoders escape base64's /, + and =, or wrap its lines.
		for level := 0; level <= maxEscapeDepth && strings.Contains(value, `\`); level++ {
			value = jsonview.Unescape(value)
		}
		visitValue(key, value, depth, visit)
	}
}
