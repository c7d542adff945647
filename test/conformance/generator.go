/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Attribute values are concatenations of these tokens. The tokens cannot form a value that looks like a credential,
// which the agent would drop.
var (
	asciiTokens = []string{
		"a", "Z", "7", "-", "_", ".", " ", "  ", `"`, "'", `\`, "%", "%20", "%zz", "%E6%9D%B1", "+", "&", "&h0=", "=",
		";", ",", ":", "/", "?", "#", "<", "{", "$", "$$", "$(PORT)",
	}
	latin1Tokens = []string{"ü", "é", "ß", "ÿ", "Ã¼", "\u00a0"}
	cjkTokens    = []string{"東", "京", "大", "阪", "한", "\u3000"}
	astralTokens = []string{"😀", "𝒳", "𠮷"}
	// Tokens that change if they are normalized or re-encoded: a combining accent, a line separator, a byte order mark
	// and the replacement character.
	fragileTokens = []string{"e\u0301", "\u2028", "\ufeff", "\ufffd"}

	allTokens = slices.Concat(asciiTokens, latin1Tokens, cjkTokens, astralTokens, fragileTokens)
	alphabets = [][]string{asciiTokens, latin1Tokens, cjkTokens, astralTokens, allTokens, allTokens}
)

var (
	// jsonScalars change if they are parsed and written again.
	jsonScalars = []string{
		"1.10", "1.0", "-0", "-0.0", "1e400", "1E-400", "1e2", "0.1234567890123456789012345", "9007199254740993",
		"123456789012345678901234567890", `"\u00fc"`, `"\/"`, `"\ud83d\ude00"`, `"\ud800"`, `"東京 <&>"`,
		"null", "true",
	}
	// jsonKeys are few, so that objects often have duplicates.
	jsonKeys       = []string{`"a"`, `"b"`, `""`, `"data"`}
	jsonWhitespace = []string{"", "", " ", "\n\t", "\r\n"}

	invalidJSON = []string{`{"a":NaN}`, `[Infinity]`, `{"a":`, `{'a':1}`, `[1,]`, "{}{}", "\ufeff{}", " ", "\"\xff\""}

	contentTypes = []string{
		"application/json", "application/json", "application/json", "application/json; charset=utf-8", "text/json",
		"application/problem+json", "application/cloudevents+json", "application/x-ndjson", "text/plain",
		"text/plain; charset=iso-8859-1", "text/csv", "application/xml", "application/x-www-form-urlencoded",
		`multipart/form-data; boundary="a b"`, "application/octet-stream", "image/png", "not a media type", "",
	}
)

const (
	shortValueBytes = 40
	// minValueBytes leaves room for the longest token.
	minValueBytes = 10
	maxBodyBytes  = 32 << 10
	maxJSONDepth  = 4
)

// generator produces random, valid input for the agent.
type generator struct {
	*rand.Rand
}

func pick[E any](g generator, choices []E) E {
	return choices[g.IntN(len(choices))]
}

// text returns tokens of the alphabet, padded with "x" to exactly size bytes.
func (g generator) text(alphabet []string, size int) string {
	var text strings.Builder
	for {
		token := pick(g, alphabet)
		if text.Len()+len(token) > size {
			return text.String() + strings.Repeat("x", size-text.Len())
		}
		text.WriteString(token)
	}
}

// valueSize returns a size of at most maxBytes, which must be at least minValueBytes. It favors short values and the
// limit itself.
func (g generator) valueSize(maxBytes int) int {
	switch g.IntN(6) {
	case 0:
		return maxBytes
	case 1:
		return minValueBytes + g.IntN(maxBytes-minValueBytes+1)
	default:
		return min(minValueBytes+g.IntN(shortValueBytes-minValueBytes), maxBytes)
	}
}

// shrinkToFit calls generate with decreasing sizes, starting at size, until the attribute takes at most budgetBytes as
// metadata.Size counts them. It returns an empty string if not even minValueBytes fit.
func shrinkToFit(name string, size, budgetBytes int, generate func(size int) string) string {
	for ; size >= minValueBytes; size -= max(size/32, 1) {
		if value := generate(size); metadata.Size(name, value) <= budgetBytes {
			return value
		}
	}
	return ""
}

// headerValue returns a value of exactly size bytes without leading or trailing spaces, which HTTP would remove.
func (g generator) headerValue(alphabet []string, size int) string {
	value := strings.Trim(g.text(alphabet, size), " ")
	return value + strings.Repeat("x", size-len(value))
}

// annotations returns count annotation values, keyed by attribute. Each takes at most budgetBytes, and often has a
// leading or trailing space. size returns the size at which to try a value first.
func (g generator) annotations(count, budgetBytes int, size func() int) map[string]string {
	annotations := make(map[string]string)
	for i := range count {
		name := fmt.Sprintf("a%d", i)
		alphabet := pick(g, alphabets)
		prefix := pick(g, []string{"", "", " "})
		suffix := pick(g, []string{"", "", " "})
		annotations[name] = shrinkToFit(name, size(), budgetBytes, func(size int) string {
			return prefix + g.headerValue(alphabet, size-len(prefix)-len(suffix)) + suffix
		})
	}
	return annotations
}

// path returns a request path of at most maxBytes. Special ASCII characters are always percent-encoded. Other
// characters are not encoded if raw is true.
func (g generator) path(alphabet []string, maxBytes int, raw bool) string {
	path := "/echo/x"
	for _, char := range g.text(alphabet, maxBytes) {
		encoded := url.PathEscape(string(char))
		if raw && char >= utf8.RuneSelf {
			encoded = string(char)
		}
		if len(path)+len(encoded) > maxBytes {
			break
		}
		path += encoded
	}
	return path
}

// body returns a body, which is independent of any content type: clients and models mislabel theirs.
func (g generator) body() string {
	switch g.IntN(8) {
	case 0:
		return ""
	case 1:
		return pick(g, invalidJSON)
	case 2:
		return g.text(allTokens, 1+g.IntN(1<<10)) + "\r\n"
	case 3:
		binary := make([]byte, 1+g.IntN(pick(g, []int{8, maxBodyBytes})))
		for i := range binary {
			binary[i] = byte(g.Uint32())
		}
		return string(binary)
	default:
		return g.jsonValue(maxJSONDepth)
	}
}

// jsonValue returns valid JSON that is nested at most depth levels deep.
func (g generator) jsonValue(depth int) string {
	space := pick(g, jsonWhitespace)
	if depth == 0 || g.IntN(4) == 0 {
		return space + pick(g, jsonScalars) + space
	}

	elements := make([]string, g.IntN(5))
	for i := range elements {
		elements[i] = g.jsonValue(depth - 1)
	}
	if g.IntN(2) == 0 {
		return fmt.Sprintf("[%s]%s", strings.Join(elements, ","), space)
	}
	for i := range elements {
		elements[i] = pick(g, jsonKeys) + ":" + elements[i]
	}
	return fmt.Sprintf("{%s}%s", strings.Join(elements, ","), space)
}
