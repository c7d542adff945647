/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
)

// credentialHolders are the fields that may contain a credential without having the name of one. Each pattern of
// credentials needs one of its names here.
var credentialHolders = []string{
	"auth", "authentication", "authorization", "headers", "transport", "client_secret", "domain_secrets",
	"credential_values", "vertex_credentials", "allowlist",
	"pushNotificationConfig", "taskPushNotificationConfig", "configs", "taskId", "task_id",
}

// namingFields are the fields whose string names other values, as in {"name":"password","value":"x"}.
var namingFields = []string{
	"name", "key", "Name", "Key", "NAME", "KEY", "feature_names",
	"feature", "feature_name", "featureName", "column",
}

// escapedQuote is how .NET writes the quotes of JSON in a string.
const escapedQuote = `\u0022`

// MayHaveCredential reports whether JSON, or a literal in one of its strings, may have a credential. It is the only pass
// over a body without credentials, so it parses nothing. It finds names by their punctuation, at the speed of IndexByte.
func MayHaveCredential(text string) bool {
	return mayHaveCredentialField(text) || mayHaveCredentialColumn(text)
}

// mayBePythonCredential reports whether a string that begins at an offset is a literal with a name in single quotes.
func mayBePythonCredential(text string, quote int) bool {
	next, bracket := skipBlanks(text, quote+1), byte(0)
	for ; next < len(text) && opensLiteral(text[next]); next = skipBlanks(text, next+1) {
		bracket = text[next]
	}
	// The strings within JSON have their own turn, and so has what follows one in a literal with both kinds of quotes.
	isJSON := bracket == '{' && strings.HasPrefix(text[next:], `"`)
	followsString := next < len(text) && strings.IndexByte(":,]})", text[next]) >= 0
	if (bracket == 0 && !followsString) || quote < 0 || text[quote] != '"' || isJSON {
		return false
	}
	literal, _ := quotedAt(text, quote)
	var key, previous string
	for name := range strings.SplitSeq(literal[:strings.LastIndexByte(literal, '\'')+1], "'") {
		name = name[:len(name)-countBackslashes(name)]
		// Most pieces are between two strings, or are values that name nothing, as in {'topic': 'password'}.
		mayBeName := !strings.HasSuffix(name, ", ") && mayEndInCredentialName(name) &&
			(previous != ": " || slices.Contains(namingFields, key))
		if mayBeName && (slices.Contains(credentialHolders, name) || IsCredentialName("headers", name)) {
			return true
		}
		key, previous = previous, name
	}
	return false
}

func opensLiteral(c byte) bool {
	return c|0x20 == '{' || c == '('
}

func mayHaveCredentialField(text string) bool {
	checked := -1 // The key before a literal and the first key within it both lead to its quote.
	for colon := 0; colon < len(text); colon++ {
		distance := strings.IndexByte(text[colon:], ':')
		if distance < 0 {
			return false
		}
		colon += distance
		end := colon - 1
		for end > 0 && text[end] <= ' ' {
			end--
		}
		if end <= 0 || text[end] != '"' {
			isEscapedQuote := end > 0 && (text[end] == '2' || text[end] == '7') && strings.HasSuffix(text[:end], `\u002`)
			isPythonKey := end > 0 && text[end] == '\'' && strings.LastIndexByte(text[:end], '"') != checked
			if isEscapedQuote || (isPythonKey && mayBePythonCredential(text, strings.LastIndexByte(text[:end], '"'))) {
				return true
			}
			// The colon is within a string. Skip the others before the next quote, of which a log has many.
			if distance = strings.IndexByte(text[colon:], '"'); distance < 0 {
				return false
			}
			colon += distance
			continue
		}

		if colon+3 < len(text) && (opensLiteral(text[colon+2]) || opensLiteral(text[colon+3])) {
			checked = skipBlanks(text, colon+1)
			if mayBePythonCredential(text, checked) {
				return true
			}
		}
		isNested := text[end-1] == '\\'
		end -= countBackslashes(text[:end])
		if !mayEndInCredentialName(text[:end]) || !mayBeCredentialField(text[:end], text[colon+1:]) {
			continue
		}
		if !isNested || isInNestedJSON(text, end) {
			return true
		}
		colon = stringEnd(text, colon)
	}
	return false
}

// mayBeCredentialField judges a field by the text that ends in its raw name, and the text after its colon.
func mayBeCredentialField(before, rest string) bool {
	name := before[strings.LastIndexByte(before, '"')+1:]
	value := rest[skipBlanks(rest, 0):]
	if !slices.Contains(namingFields, name) {
		if slices.Contains(credentialHolders, name) || hasEscapedASCII(name) {
			return true
		}
		// A count, or a property "password" in the schema of a tool, needs no closer look.
		isLongNumber := len(value) >= len("1000") && strings.Trim(value[:len("1000")], "0123456789") == ""
		mayHaveStrings := (value != "" && strings.IndexByte(`"'[`, value[0]) >= 0) || mayBeIndexed(value)
		return (mayHaveStrings || isLongNumber) && IsCredentialName("headers", name)
	}
	if !strings.HasPrefix(value, `"`) {
		return false
	}
	names, _ := quotedAt(rest, len(rest)-len(value))
	if name == "feature_names" && slices.ContainsFunc(strings.Split(names, ","), secretname.Matches) {
		return true
	}
	return (mayEndInCredentialName(names) && IsCredentialName("headers", names)) || hasEscapedASCII(names)
}

// mayBeIndexed reports whether a value may be an object whose first key is a number, as pandas writes a column.
func mayBeIndexed(value string) bool {
	if !strings.HasPrefix(value, "{") {
		return false
	}
	key := value[skipBlanks(value, 1):]
	return len(key) > 1 && !isASCIILetter(key[1])
}

// quotedAt returns the raw content of the string whose opening quote is at i, and the offset after its closing quote.
// The backslashes before the opening quote tell how deeply the string is nested, and so which quote closes it.
func quotedAt(text string, i int) (content string, end int) {
	// No reader goes deeper. Beyond it, any quote closes the string, so that the searches of one depth never overlap.
	const maxEscapes = 15

	escapes := countBackslashes(text[:i])
	for end = i + 1; ; end++ {
		distance := strings.IndexByte(text[end:], '"')
		if distance < 0 {
			return text[i+1:], len(text)
		}
		end += distance
		// An enclosing string ends at a quote with fewer backslashes.
		if count := countBackslashes(text[:end]); count == 0 || escapes > maxEscapes || count%(2*escapes+2) <= escapes {
			return text[i+1 : end-count], end + 1
		}
	}
}

// countBackslashes counts the backslashes at the end of a text.
func countBackslashes(text string) (count int) {
	for count < len(text) && text[len(text)-1-count] == '\\' {
		count++
	}
	return count
}

// mayHaveCredentialColumn reports whether a list of strings, which may name columns, has the name of a credential.
func mayHaveCredentialColumn(text string) bool {
	for i := 0; i < len(text); {
		distance := strings.IndexByte(text[i:], '[')
		if distance < 0 {
			return false
		}
		list := i + distance
		i = skipBlanks(text, list+1)
		if i < len(text) && (text[i] == '-' || text[i]-'0' < 10) {
			i = skipNumbers(text, i)
			continue
		}
		if i < len(text) && text[i] == 'u' && strings.HasPrefix(text[i-1:], escapedQuote) {
			return true
		}
		// Follow the strings for as long as commas join them. The search goes on at i, because they can contain lists.
		escapes := countBackslashes(text[:i])
		for quote := i; quote < len(text) && text[quote] == '"' && countBackslashes(text[:quote]) == escapes; {
			if mayBePythonCredential(text, quote) {
				return true
			}
			name, end := quotedAt(text, quote)
			mayBeName := mayEndInCredentialName(text[:quote+1+len(name)]) && (secretname.Matches(name) || hasEscapedASCII(name))
			if mayBeName && !isRequiredList(text[:list]) {
				if escapes == 0 || isInNestedJSON(text, quote-1) {
					return true
				}
				i = stringEnd(text, quote+1)
				break
			}
			next := skipBlanks(text, end)
			if next == len(text) || text[next] != ',' {
				break
			}
			quote = skipBlanks(text, next+1)
		}
	}
	return false
}

// skipNumbers returns an offset from which to search for the next list of strings. A matrix has thousands of other lists.
func skipNumbers(text string, i int) int {
	numbers, _, _ := strings.Cut(text[i:], `"`)
	// What is skipped has no quote, unless it is escaped as .NET does it.
	numbers, _, _ = strings.Cut(numbers, `\`)
	return i + len(strings.TrimRight(numbers, "[ \t\r\n"))
}

// isRequiredList reports whether a text ends before the list of the required properties of a schema.
func isRequiredList(text string) bool {
	return strings.HasSuffix(strings.TrimRight(text, " :"), `"required"`)
}

// skipBlanks skips white space, also escaped, and the backslashes before a quote.
func skipBlanks(text string, i int) int {
	for ; i < len(text); i++ {
		c := text[i]
		isEscapedSpace := (c == 'n' || c == 't' || c == 'r') && i > 0 && text[i-1] == '\\'
		if c > ' ' && c != '\\' && !isEscapedSpace {
			break
		}
	}
	return i
}

// isInNestedJSON reports whether the string that contains an offset begins like JSON, and so is neither prose nor code.
func isInNestedJSON(text string, offset int) bool {
	quote := strings.LastIndexByte(text[:offset], '"')
	for quote > 0 && text[quote-1] == '\\' {
		quote = strings.LastIndexByte(text[:quote], '"')
	}
	first := text[skipBlanks(text, quote+1)]
	// A "u" can belong to an escape, and a byte above ASCII to a byte order mark.
	return quote < 0 || strings.IndexByte("{[(\"u\xef", first) >= 0
}

// stringEnd returns the offset of the first quote from i on that is not escaped, or len(text).
func stringEnd(text string, i int) int {
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return min(i, len(text))
}

// mayEndInCredentialName rules out most names by their last three letters, because a batch of records has thousands.
func mayEndInCredentialName(text string) bool {
	if len(text) < len(`"key`) {
		return false
	}
	a, b, c := text[len(text)-3], text[len(text)-2], text[len(text)-1]
	if a == '"' || b == '"' || c == '"' {
		return false
	}
	// Another character than a letter may be a separator or a part of an escape.
	if !isASCIILetter(a) || !isASCIILetter(b) || !isASCIILetter(c) {
		return true
	}
	// The last digit of an escape can be a letter, as in \u006b.
	endsEscape := len(text) >= 8 && text[len(text)-8] == '\\'
	return endsEscape || credentialEndings[c%32][b%32]&(1<<(a%32)) != 0
}

// credentialEndings is the set of the last three letters of the names, in any case.
var credentialEndings = func() (set [32][32]uint32) {
	for _, name := range slices.Concat(credentialHolders, credentialHeaders, namingFields, secretname.Suffixes()) {
		a, b, c := name[len(name)-3], name[len(name)-2], name[len(name)-1]
		set[c%32][b%32] |= 1 << (a % 32)
	}
	return set
}()

func isASCIILetter(c byte) bool {
	return (c|0x20)-'a' < 26
}

// hasEscapedASCII reports whether text has an escape from \u0020 to \u007f, which can hide a letter or a separator of a
// name. It ignores \u0026 and those from \u0030 to \u003f, because common JSON encoders escape &, < and >.
func hasEscapedASCII(text string) bool {
	for len(text) >= len(`\u0020`) {
		_, text, _ = strings.Cut(text, `\u00`)
		if text == "" {
			return false
		}
		if (text[0] == '2' && !strings.HasPrefix(text, "26")) || ('4' <= text[0] && text[0] <= '7') {
			return true
		}
	}
	return false
}
