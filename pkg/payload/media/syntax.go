/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package media

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// alphabet is both alphabets of RFC 4648, and the padding.
	alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/-_="
	// maxBackslashes limits the backslashes that are read as one escape sequence. It is even, so no \\ pair is split.
	maxBackslashes = 8
)

var (
	isBase64 [1 << 8]bool
	// isBase64Pair says whether both bytes of its index are base64. Checking pairs halves the number of lookups.
	isBase64Pair [1 << 16]bool
)

func init() {
	for _, first := range alphabet {
		isBase64[first] = true
		for _, second := range alphabet {
			isBase64Pair[first<<8|second] = true
		}
	}
}

// base64Length returns how many bytes at the beginning of data are in the alphabet.
func base64Length(data []byte) int {
	length := 0
	for ; length <= len(data)-8; length += 8 {
		word := binary.LittleEndian.Uint64(data[length : length+8])
		isAllBase64 := isBase64Pair[word&0xffff] && isBase64Pair[word>>16&0xffff] &&
			isBase64Pair[word>>32&0xffff] && isBase64Pair[word>>48]
		if !isAllBase64 {
			break
		}
	}
	for length < len(data) && isBase64[data[length]] {
		length++
	}
	return length
}

// commonEscapeLength returns the length of the escaped slash or plus sign with which data begins, or 0.
func commonEscapeLength(data []byte) int {
	const slash, plus = `\/`, `\u002B`
	switch {
	case bytes.HasPrefix(data, []byte(slash)):
		return len(slash)
	case bytes.HasPrefix(data, []byte(plus)):
		return len(plus)
	default:
		return 0
	}
}

// endsInString reports whether a string is open after text, which must not begin within an escape sequence. No string
// spans lines, so a stray quote in a comment of an event stream does not affect the next event.
func endsInString(text []byte, inString bool) bool {
	// IndexByte is many times faster than LastIndexByte, and most JSON is one line.
	if bytes.IndexByte(text, '\n') >= 0 {
		text = text[bytes.LastIndexByte(text, '\n'):]
		inString = false
	}
	for {
		quote := bytes.IndexByte(text, '"')
		if quote < 0 {
			return inString
		}
		backslashes := quote - len(bytes.TrimRight(text[:quote], `\`))
		if backslashes%2 == 0 {
			inString = !inString
		}
		text = text[quote+1:]
	}
}

// continuesEscape reports whether next belongs to an escape sequence. JSON within a string is escaped again, so a
// sequence can begin with several backslashes: \/ becomes \\/ or \\\/.
func continuesEscape(escape []byte, next byte) bool {
	name := bytes.TrimLeft(escape, `\`)
	switch {
	case len(name) > 0:
		return name[0] == 'u' && len(name) < len("u0000") && strings.IndexByte("0123456789abcdefABCDEF", next) >= 0
	case next == '\\':
		return len(escape) < maxBackslashes
	case next == '"':
		return len(escape)%2 == 1
	default:
		return strings.IndexByte("/bfnrtu", next) >= 0
	}
}

// decodeEscape returns the character of an escape sequence, or 0 if it is outside ASCII.
func decodeEscape(escape []byte) byte {
	lastBackslash := len(escape) - len(bytes.TrimLeft(escape, `\`)) - 1
	if char, _, _ := jsonview.ReadEscape(jsonview.View(escape), lastBackslash, 0); char < utf8.RuneSelf {
		return byte(char)
	}
	return 0
}
