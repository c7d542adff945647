/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package unescape

import (
	"encoding/base64"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

const (
	// dataURLMarker precedes the data of a data URL (RFC 2397).
	dataURLMarker = ";base64,"
	// minUndeclaredChars is the shortest string that is guessed to be base64. Shorter words often decode by chance.
	minUndeclaredChars = 8
	// maxIDChars is the longest base64 that may be an ID rather than a file: a 512-bit hash. Any PNG is longer.
	maxIDChars = 88
	// minLineChars is the shortest length at which encoders wrap their lines.
	minLineChars = 60
	// sniffedChars is how much base64 is decoded first to detect binary data, so that images are not decoded in full.
	sniffedChars = 64
)

var (
	// contentKey matches the fields in which Anthropic, Gemini, OpenAI, A2A and MCP send a file.
	contentKey = regexp.MustCompile(`(data|bytes|blob|raw)$`)
	// textlessKey matches the fields whose binary values are no content: IDs, signatures, hashes and vectors.
	textlessKey = regexp.MustCompile(`(^id|_id|signature|integrity|embedding)$`)
	// fileHeaders are the beginnings of gzip, ZIP, PDF, PNG and JPEG in base64.
	fileHeaders = []string{"H4sI", "UEsDB", "JVBERi", "iVBORw", "/9j/"}
)

// Blob is base64 in a string.
type Blob struct {
	// Start and End are the byte offsets of the base64 in the string, excluding the prefix of a data URL.
	Start, End int
	// Text is the decoded content, or empty unless IsText is true.
	Text string
	// IsText reports whether the content is UTF-8 without binary control characters. A PDF never counts as text.
	IsText bool
}

// Blobs yields the base64 in a string of JSON, in ascending order. value is unquoted. key is the name of its field, and
// is empty for an element of an array, and for text outside JSON. These count as base64:
//
//   - The data of each data URL, anywhere in the string.
//   - The whole string, if the key has b64 or base64 in it. Under KServe's key b64, it need not be valid.
//   - The whole string, if it has at least 8 characters, and decodes to text.
//   - The whole string, if it looks like encoded bytes, and is longer than any ID, in a field that is named like
//     content, or begins like a well-known kind of file. Signatures and embeddings do not count.
func Blobs(key, value string) iter.Seq[Blob] {
	// Keep this wrapper small enough to be inlined, so that a string without base64 costs no allocation.
	return func(yield func(Blob) bool) { yieldBlobs(key, value, yield) }
}

// IsTooShortForBlob is a fast check that [Blobs] yields nothing for a value, or for any shorter one.
func IsTooShortForBlob(key, value string) bool {
	return len(value) < min(minUndeclaredChars, len(dataURLMarker)) && !strings.Contains(key, "64")
}

func yieldBlobs(key, value string, yield func(Blob) bool) {
	if IsTooShortForBlob(key, value) {
		return
	}
	if value != "" && base64Length(value, true) == len(value) {
		if blob, isBase64 := wholeBlob(key, value); isBase64 {
			yield(blob)
		}
		return
	}
	isKServeFile := key == "b64" && len(value) >= minUndeclaredChars
	if isKServeFile && !strings.Contains(value, dataURLMarker) && !media.HasNote(value) {
		yield(Blob{End: len(value)})
		return
	}
	for end := 0; ; {
		distance := strings.Index(value[end:], dataURLMarker)
		if distance < 0 {
			return
		}
		start := end + distance + len(dataURLMarker)
		// Allow line breaks in the base64 only if the data URL is the whole string. In prose, a line break ends it.
		isFirst := end == 0 && strings.HasPrefix(value, "data:")
		isWhole := isFirst && start+base64Length(value[start:], true) == len(value)
		end = start + base64Length(value[start:], isWhole)
		if end > start && !yield(newBlob(value, start, end)) {
			return
		}
	}
}

func newBlob(value string, start, end int) Blob {
	text, isText := decodeText(value[start:end])
	return Blob{Start: start, End: end, Text: text, IsText: isText}
}

// wholeBlob decodes a string of base64 characters, and guesses whether it really is base64 rather than a word or an ID.
func wholeBlob(key, value string) (blob Blob, isBase64 bool) {
	key = strings.ToLower(key)
	isDeclared := strings.Contains(key, "b64") || strings.Contains(key, "base64")
	if !isDeclared && (len(value) < minUndeclaredChars || !strings.ContainsFunc(value, unicode.IsUpper)) {
		return Blob{}, false
	}
	blob = newBlob(value, 0, len(value))
	return blob, isDeclared || blob.IsText || isEncodedFile(key, value)
}

// isEncodedFile guesses whether value is a base64 file, rather than hex digits, a protein, words, a path or an ID.
func isEncodedFile(key, value string) bool {
	firstLine := value
	if end := strings.IndexAny(value[:min(len(value), minLineChars)], "\r\n"); end >= 0 {
		firstLine = value[:end]
	}
	hasShortLines := len(firstLine) < len(strings.TrimSpace(value))
	if hasShortLines || !strings.ContainsFunc(value, unicode.IsLower) || !strings.ContainsAny(value, "0123456789+/=") {
		return false
	}
	if len(value) > maxIDChars {
		mixesAlphabets := strings.Contains(value, "/") && (strings.Contains(value, "-") || strings.Contains(value, "_"))
		return !mixesAlphabets && !textlessKey.MatchString(key)
	}
	isFile := slices.ContainsFunc(fileHeaders, func(header string) bool { return strings.HasPrefix(value, header) })
	return isFile || (key != "" && len(firstLine)%4 == 0 && contentKey.MatchString(key))
}

// base64Length returns how many bytes at the beginning of a text are of either alphabet of RFC 4648, or padding.
func base64Length(text string, allowsLineBreaks bool) int {
	isPadded := false
	for i := range len(text) {
		c := text[i]
		switch {
		case isBase64Char[c] && !isPadded:
		case c == '=' && i > 0:
			isPadded = true
		case allowsLineBreaks && (c == '\n' || c == '\r'):
		default:
			return i
		}
	}
	return len(text)
}

// isBase64Char marks the bytes of both base64 alphabets. On image data, a lookup is faster than range comparisons.
var isBase64Char = func() (table [256]bool) {
	for c := range table {
		table[c] = isAlphanumeric(byte(c)) || strings.ContainsRune("+/-_", rune(c))
	}
	return table
}()

// decodeText decodes either alphabet of RFC 4648, with or without padding and line breaks.
func decodeText(encoded string) (text string, isText bool) {
	encoded = strings.TrimRight(encoded, "=\r\n")
	if len(encoded) > sniffedChars {
		var buffer [sniffedChars]byte
		if head, _ := appendDecoded(buffer[:0], encoded[:sniffedChars]); bodyparse.LooksBinary(head) {
			return "", false
		}
	}
	data, err := appendDecoded(make([]byte, 0, sniffedChars), encoded)
	if err != nil || !utf8.Valid(data) || bodyparse.LooksBinary(data) {
		return "", false
	}
	return string(data), true
}

func appendDecoded(buffer []byte, unpadded string) ([]byte, error) {
	if strings.Contains(unpadded, "-") || strings.Contains(unpadded, "_") {
		return base64.RawURLEncoding.AppendDecode(buffer, []byte(unpadded))
	}
	return base64.RawStdEncoding.AppendDecode(buffer, []byte(unpadded))
}
