/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// RedactHelp describes the flag that sets Options.Redact.
const RedactHelp = "comma-separated JSON field `names` whose values are redacted in the inference table, such as " +
	"password,card_number. A string that mentions such a name is redacted entirely, and a non-JSON body that may " +
	"contain one is omitted"

// mask has the names whose values never reach the disk, each as its words.
type mask [][]string

const (
	// omittedByMask says that a body was left out: it isn't JSON, and may have such a name.
	omittedByMask = "redaction"
	// longestName is how long a text may be to be taken for the name of what is beside it.
	longestName = 64
	// deepest is how deep JSON may be nested. encoding/json reads none that is deeper.
	deepest = 10_000
)

// humps are where a word begins within a name, as in cardNumber and DBPassword.
var humps = regexp.MustCompile(`(\p{Ll})(\p{Lu})|(\p{Lu})(\p{Lu}\p{Ll}{2})`)

func maskOf(names []string) (m mask, err error) {
	for _, name := range names {
		words := strings.FieldsFunc(humps.ReplaceAllString(name, "$1$3 $2$4"), isSign)
		if len(words) == 0 {
			return nil, fmt.Errorf("invalid --redact name %q: must contain a letter or digit, as in password,card_number", name)
		}
		m = append(m, words)
	}
	return m, nil
}

func isSign(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }

// isIn reports whether a text has a name or its plural, whatever the case of the letters and the signs between the
// words: card_number is in newCardNumbers, and pin isn't in shipping. Capitals hide where a word begins, so pin is in
// SIMPIN. A long name may follow any prefix, as in dbpassword.
func (m mask) isIn(text string) bool {
	before := ' '
	for i, r := range text {
		// Before it may be \n in JSON, or %5B in a form.
		followsEscape := i > 1 && text[i-2] == '\\' || i > 2 && text[i-3] == '%'
		mayBeginWord := !sameWord(before, r) || unicode.IsUpper(r) || followsEscape
		before = r
		if isSign(r) {
			continue
		}
		for _, words := range m {
			if (mayBeginWord || isLongName(words)) && beginsWith(text[i:], words) {
				return true
			}
		}
	}
	return false
}

// isLongName reports whether a name is unlikely to be the end of an unrelated word.
func isLongName(words []string) bool {
	const minBytes = 6
	size := 0
	for _, word := range words {
		size += len(word)
	}
	return size >= minBytes
}

// beginsWith reports whether a text begins with the words of a name, the last of which may be in the plural.
func beginsWith(text string, words []string) bool {
	last := words[len(words)-1]
	for _, word := range words[:len(words)-1] {
		if !hasPrefixFold(text, word) {
			return false
		}
		text = strings.TrimLeftFunc(text[len(word):], isSign)
	}

	stem, endings := last, []string{"", "s"}
	switch last[len(last)-1] {
	case 'y', 'Y':
		stem, endings = last[:len(last)-1], []string{"y", "ys", "ies"}
	case 's', 'S', 'x', 'X', 'z', 'Z', 'h', 'H':
		endings = []string{"", "s", "es"}
	}
	if !hasPrefixFold(text, stem) {
		return false
	}
	return slices.ContainsFunc(endings, func(ending string) bool {
		return hasPrefixFold(text[len(stem):], ending) && endsWord(text, len(stem)+len(ending))
	})
}

func hasPrefixFold(text, prefix string) bool {
	return len(text) >= len(prefix) && strings.EqualFold(text[:len(prefix)], prefix)
}

// endsWord reports whether a word ends before text[i]. An acronym ends where a capitalised word begins, as in PINCode.
func endsWord(text string, i int) bool {
	last, _ := utf8.DecodeLastRuneInString(text[:i])
	next, size := utf8.DecodeRuneInString(text[i:])
	afterNext, _ := utf8.DecodeRuneInString(text[i+size:])
	return !sameWord(last, next) || unicode.IsUpper(next) && unicode.IsLower(afterNext)
}

// sameWord reports whether a word goes on from one letter to the next. Chinese has no signs between words.
func sameWord(a, b rune) bool {
	return unicode.IsLetter(a) && unicode.IsLetter(b) && !(unicode.IsLower(a) && unicode.IsUpper(b)) && !unicode.Is(unicode.Lo, a) && !unicode.Is(unicode.Lo, b)
}

// body masks JSON, lines of JSON and server-sent events, whatever their content type is. It returns false for a
// body that can't be masked and may have a name.
func (m mask) body(body []byte) ([]byte, bool) {
	if masked, ok := m.json(body); ok {
		return masked, true
	}
	var masked []byte
	for line := range bytes.Lines(body) {
		data := bytes.TrimLeft(bytes.TrimPrefix(line, []byte("data:")), " \t")
		masked = append(masked, line[:len(line)-len(data)]...)
		after, ok := m.json(data)
		if !ok {
			if after = data; m.mayBeIn(string(data)) {
				return nil, false
			}
		}
		masked = append(masked, after...)
	}
	return masked, true
}

// mayBeIn reports whether a text has a name, or can't be read.
func (m mask) mayBeIn(text string) bool {
	return !utf8.ValidString(text) || strings.Contains(text, "\x00") || m.isIn(unescaped(text))
}

// around is an object or a list that a value is in.
type around struct {
	kind json.Delim
	// start is where it begins in the masked JSON.
	start int
	// hidden says that the object is to be masked, or the one around the list.
	hidden bool
}

// json masks JSON values, one after the other, and leaves every other byte as it is. It returns false for what is
// no JSON, and for a name without an object around it.
//
//	{"password":"x","a":1}                  {"password":"***","a":1}
//	{"a":"a long text with password=x"}     {"a":"***"}
//	[{"name":"password","data":["x"]},{}]   ["***",{}]
func (m mask) json(data []byte) (masked []byte, ok bool) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber() // A float64 can't have each number.
	copied := 0
	replace := func(after int64, value string) {
		start := len(data) - len(bytes.TrimLeft(data[after:], " \t\r\n:,"))
		masked = append(append(masked, data[copied:start]...), value...)
		copied = int(decoder.InputOffset())
	}
	var levels []around // The innermost is the last.
	isName := false
	for {
		before := decoder.InputOffset()
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) && len(levels) == 0 {
			return append(masked, data[copied:]...), true
		}
		if err != nil || len(levels) > deepest {
			return nil, false
		}
		after, last := decoder.InputOffset(), len(levels)-1
		text, isText := token.(string)
		switch {
		case token == json.Delim('{') || token == json.Delim('['):
			masked = append(masked, data[copied:after-1]...)
			copied = int(after) - 1
			levels = append(levels, around{kind: token.(json.Delim), start: len(masked)})
		case token == json.Delim('}') || token == json.Delim(']'):
			closed := levels[last]
			levels = levels[:last]
			switch {
			case closed.hidden && closed.kind == '{':
				masked, copied = append(masked[:closed.start], redactedJSON...), int(after)
			case closed.hidden && last == 0:
				return nil, false
			case closed.hidden:
				levels[last-1].hidden = true
			}
		case isName && m.mayBeIn(text):
			if err := decoder.Decode(new(json.RawMessage)); err != nil {
				return nil, false
			}
			replace(after, redactedJSON)
		case isName:
			isName = false
			continue
		case isText:
			inner, named := m.text(text)
			switch {
			case named && len(text) > longestName:
				replace(before, redactedJSON)
			case named && last < 0:
				return nil, false
			case named:
				levels[last].hidden = true
			case inner != text:
				replace(before, quoted(inner))
			}
		}
		isName = len(levels) > 0 && levels[len(levels)-1].kind == '{'
	}
}

// text masks a text that is JSON itself, such as the arguments of a tool. It reports whether any other text has a name.
func (m mask) text(text string) (masked string, named bool) {
	if start := strings.TrimLeft(text, " \t\r\n"); strings.HasPrefix(start, "{") || strings.HasPrefix(start, "[") {
		if masked, ok := m.json([]byte(text)); ok {
			return string(masked), false
		}
	}
	return text, m.mayBeIn(text)
}

// quoted returns a text as JSON has it.
func quoted(text string) string {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // A text can always be encoded.
	return strings.TrimSpace(b.String())
}
