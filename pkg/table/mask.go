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
	// redactedValue is the string that replaces a redacted value.
	redactedValue = "***"
	// omittedByMask says that a body was left out: it isn't JSON, and may have such a name.
	omittedByMask = "redaction"
	// longestName is how long a text may be to be taken for the name of what is beside it.
	longestName = 64
	// deepest is how deep JSON may be nested. encoding/json reads none that is deeper.
	deepest = 10_000
)

// humps are where a word begins within a name, as in cardNumber.
var humps = regexp.MustCompile(`(\p{Ll})(\p{Lu})`)

func maskOf(names []string) (m mask, err error) {
	for _, name := range names {
		words := strings.FieldsFunc(humps.ReplaceAllString(name, "$1 $2"), isSign)
		if len(words) == 0 {
			return nil, fmt.Errorf("invalid --redact name %q: must contain a letter or digit, as in password,card_number", name)
		}
		m = append(m, words)
	}
	return m, nil
}

func isSign(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }

// isIn reports whether a text has a name as words of its own, whatever the case of their letters and the signs between
// them: card_number is in newCardNumber, and pin isn't in shipping.
func (m mask) isIn(text string) bool {
	before := ' '
	for i, r := range text {
		// Before it may be \n in JSON, or %5B in a form.
		begins := !sameWord(before, r) || i > 1 && text[i-2] == '\\' || i > 2 && text[i-3] == '%'
		if begins && !isSign(r) && slices.ContainsFunc(m, func(words []string) bool { return beginsWith(text[i:], words) }) {
			return true
		}
		before = r
	}
	return false
}

func beginsWith(text string, words []string) bool {
	last := ' '
	for _, word := range words {
		text = strings.TrimLeftFunc(text, isSign)
		if len(text) < len(word) || !strings.EqualFold(text[:len(word)], word) {
			return false
		}
		last, _ = utf8.DecodeLastRuneInString(text[:len(word)])
		text = text[len(word):]
	}
	next, _ := utf8.DecodeRuneInString(text)
	return !sameWord(last, next)
}

// sameWord reports whether a word goes on from one letter to the next. Chinese has no signs between words.
func sameWord(a, b rune) bool {
	return unicode.IsLetter(a) && unicode.IsLetter(b) && !(unicode.IsLower(a) && unicode.IsUpper(b)) && !unicode.Is(unicode.Lo, a) && !unicode.Is(unicode.Lo, b)
}

// exchange masks both bodies of an exchange.
func (m mask) exchange(x *Exchange) {
	if len(m) == 0 {
		return
	}
	if m.mayBeIn(x.Query) {
		x.Query, x.QueryPartial = "", true
	}
	m.stream(x)
	m.side(&x.Request, &x.RequestBinary, &x.RequestOmitted, &x.RequestBytes, x.RequestJSONBytes)
	m.side(&x.Response, &x.ResponseBinary, &x.ResponseOmitted, &x.ResponseBytes, x.ResponseJSONBytes)
}

// stream masks an answer that came in frames, each with a piece of a text: only the whole answer shows what is in it. A
// stream without anything to mask stays as it came. One that can't be merged is left out.
func (m mask) stream(x *Exchange) {
	decoder, stream := x.Decoder(), x.ResponseBody()
	if !decoder.ResponseMetadata(stream).IsStream {
		return
	}
	whole, err := decoder.Merge(stream)
	masked, ok := m.json(whole)
	switch {
	case err != nil || !ok:
		x.Response, x.ResponseOmitted, x.ResponseBytes = "", omittedByMask, nil
	case !bytes.Equal(masked, whole):
		x.Response, x.ResponseType = string(masked), "application/json"
	}
}

func (m mask) side(text *string, binary *[]byte, omitted *string, size **int64, jsonBytes *int64) {
	if masked, ok := m.body(append([]byte(*text), *binary...)); ok {
		*text, *binary = textOrBinary(masked, jsonBytes)
		return
	}
	*text, *binary, *omitted, *size = "", nil, omittedByMask, nil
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
				masked, copied = append(masked[:closed.start], `"***"`...), int(after)
			case closed.hidden && last == 0:
				return nil, false
			case closed.hidden:
				levels[last-1].hidden = true
			}
		case isName && m.mayBeIn(text):
			if err := decoder.Decode(new(json.RawMessage)); err != nil {
				return nil, false
			}
			replace(after, `"***"`)
		case isName:
			isName = false
			continue
		case isText:
			inner, named := m.text(text)
			switch {
			case named && len(text) > longestName:
				replace(before, `"***"`)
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
