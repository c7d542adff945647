/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	// maxNameBytes is how far before its operator a name may begin.
	maxNameBytes = 64
	// maxLineBytes is how far before a name its line is read.
	maxLineBytes = 256
	// aroundName lists the characters that may come between a name and its operator, as in x["pin"] = or **PIN**:.
	aroundName = " \t\"'`\\]*"
	quotes     = "\"'`"
	// operators has the wide forms of Chinese and Japanese too.
	operators = ":=>：＝"
)

// findAssignments is the reader of the values that follow a name in a text. For the name pin, these have the value 1234:
//
//	My PIN: 1234, thanks    SIM_PIN=1234&a=b    {'pin': '1234'}    **PIN:** 1234    <pin>1234</pin>    pin: int = 1234
//
// hasName reports whether the text has a name at all. hasEscapes is true if unescapeBreaks has changed it.
func (p *pass) findAssignments(text string, hasEscapes bool) (matches []Match, hasName bool) {
	// It also looks for names within a value, so that a wrong guess about one value cannot hide the next. The budget keeps
	// that linear, and so does the limit on unclosed values, each of which is searched to the end of the text.
	budget, covered, unclosedLeft := 4*len(text), 0, 32
	maskValues := func(a assignment, name payload.Span) {
		label := p.label(name.In(text))
		for _, value := range a.values(text) {
			if value.End == len(text) && unclosedLeft > 0 {
				value.End, unclosedLeft = a.endOfUnclosed(text, value, hasEscapes), unclosedLeft-1
			}
			for _, rule := range p.masks(label, Value{Text: value.In(text), IsString: true}) {
				matches = append(matches, Match{Start: value.Start, End: value.End, Replacement: payload.Mask, Rule: rule})
			}
			budget, covered = budget-(value.End-value.Start), max(covered, value.End)
		}
	}
	for from := 0; !p.sparesNames && p.err == nil; {
		start, end := p.Matcher.NextName(text, from)
		if end == 0 {
			break
		}
		hasName, from = true, start+1
		a, isAssignment := readName(text, start, end)
		name := a.name
		if !isAssignment {
			a, isAssignment = a.findDistantValue(text)
		}
		if isAssignment {
			from = name.End
			maskValues(a, name)
		}
		if key, isKey := readQuotedKey(text, name); isKey && (!isAssignment || key.operator != a.operator) {
			maskValues(key, key.name)
		}
		if budget < 0 || covered == len(text) {
			from = max(from, covered)
		}
		if len(matches) > maxAssignments {
			p.fail()
		}
	}
	return matches, hasName
}

// maxAssignments bounds the memory for the matches of one text.
const maxAssignments = 1 << 17

// assignment is a name in a text, and the offset of the operator after it.
type assignment struct {
	name     payload.Span
	operator int
}

var (
	// arraySize matches what C has between the name of a string and its "=".
	arraySize = regexp.MustCompile(`^\[\w*\]`)
	// goType matches what Go has there.
	goType = regexp.MustCompile(`^ +[\w.*\[\]]+ +=`)
)

// readName extends a sensitive name to its identifier, and finds the operator after that.
func readName(text string, start, end int) (a assignment, isAssignment bool) {
	inIdentifier := func(r rune) bool { return r == '_' || r == '-' || isAlphanumeric(r) }
	before := strings.TrimRightFunc(text[max(0, start-maxNameBytes):start], inIdentifier)
	limit := max(end, min(len(text), start+maxNameBytes))
	a.name = payload.Span{
		Start: max(0, start-maxNameBytes) + len(before),
		End:   limit - len(strings.TrimLeftFunc(text[end:limit], inIdentifier)),
	}
	if strings.HasSuffix(before, "</") {
		return a, false
	}
	rest := text[a.name.End:min(len(text), a.name.End+maxNameBytes)]
	a.operator = a.name.End
	if strings.HasPrefix(rest, "[") {
		a.operator += len(arraySize.FindString(rest))
	} else if strings.HasSuffix(before, "var ") || strings.HasSuffix(before, "const ") {
		a.operator += max(0, len(goType.FindString(rest))-len("="))
	}
	rest = text[a.operator : a.name.End+len(rest)]
	a.operator += len(rest) - len(strings.TrimLeft(rest, aroundName))
	operator, _ := utf8.DecodeRuneInString(text[a.operator:])
	// In <field name="pin"> the value follows, but not in <entry key="pin"><value>.
	return a, strings.ContainsRune(operators, operator) && !strings.HasPrefix(text[a.operator:], "><value")
}

// readQuotedKey extends a name to the key of a dictionary that contains it, as in {'Phone Number': 1}.
func readQuotedKey(text string, name payload.Span) (_ assignment, isKey bool) {
	before := text[max(0, name.Start-maxLineBytes):name.Start]
	after := text[name.End:min(len(text), name.End+maxLineBytes)]
	for _, quote := range []string{`"`, "'"} {
		tail, rest, _ := strings.Cut(after, quote)
		if rest = strings.TrimLeft(rest, " "); !strings.HasPrefix(rest, ":") {
			continue
		}
		lead, head, isOpen := strings.CutLast(before, quote)
		lead = strings.TrimRight(lead, " \t\r\n\\ub") // Python's strings can have a prefix.
		a := assignment{
			name:     payload.Span{Start: name.Start - len(head), End: name.End + len(tail)},
			operator: name.End + len(after) - len(rest),
		}
		// Code also has such quotes around what is between two strings, as in "," + phone + ":", and in a list of cases.
		isCode := strings.IndexAny(strings.TrimLeft(head, " "), ")]},;+\r\n") == 0 ||
			(a.endsStatementHead(text) && !strings.Contains(a.linePrefix(text), "{"))
		if isOpen && !isCode && (strings.HasSuffix(lead, "{") || strings.HasSuffix(lead, ",")) {
			return a, true
		}
	}
	return assignment{}, false
}

var (
	// tagOpening matches what precedes the name of an element, and nameField the value of a field such as name or key.
	tagOpening = regexp.MustCompile(`<(\w+:)?$`)
	nameField  = regexp.MustCompile(`(?i)(name|key|feature|column)[\\"']* *[:=>] *([\\"']+[\w./: -]*|[\w./ -]*)$`)
	// valueField matches the field that has the value of a pair, up to its operator.
	valueField = regexp.MustCompile(`(?i)[^a-z/]((?:feature)?value)[\\"']* *[:=>]`)
	// pairBoundary matches what divides two pairs in YAML, in XML or in a repr.
	pairBoundary = regexp.MustCompile(`(?i)[{}()]|/>|\n[^a-z\n]*- |[^a-z/](name|key)[\\"']* *[:=>]`)
	// noArgument matches a flag that is followed by another, or that takes no argument.
	noArgument = regexp.MustCompile(`^(--(no|ask)-|\S*-stdin |\S* \\\n *--|\S* +(--|-[a-zA-Z]\s|[|&;>]+\s|\s))`)
)

// findDistantValue finds the value of a name that no operator follows, as in --pin 1234,
// <pin type="sim">1234</pin>, <add key="pin" value="1234"/> or {name: pin, value: 1234}.
func (a assignment) findDistantValue(text string) (_ assignment, isFound bool) {
	before := text[max(0, a.name.Start-maxNameBytes):a.name.Start]
	rest := text[a.name.End:min(len(text), a.name.End+maxLineBytes)]
	if strings.HasPrefix(a.name.In(text), "--") && strings.HasPrefix(rest, " ") {
		a.operator = a.name.End + len(rest) - len(strings.TrimLeft(strings.TrimPrefix(rest, " \\\n"), " ")) - 1
		return a, !noArgument.MatchString(text[a.name.Start : a.name.End+len(rest)])
	}
	isElement := strings.TrimRight(before, "<:") != before && tagOpening.MatchString(before)
	var field []int
	lower := strings.ToLower(before)
	if strings.Contains(lower, "name") || strings.Contains(lower, "key") ||
		strings.Contains(lower, "feature") || strings.Contains(lower, "column") {
		field = nameField.FindStringIndex(before)
	}
	if !isElement && field == nil {
		return a, false
	}
	tag, content, isTag := strings.Cut(rest, ">")
	isTag = isTag && strings.Contains(before, "<") && !strings.Contains(tag, "<") && !strings.HasSuffix(tag, "/")
	if isTag && len(findValueFields(tag)) == 0 && !strings.HasPrefix(strings.TrimSpace(content), "<value") {
		a.operator = a.name.End + len(tag)
		return a, true
	}
	// The value may come after the name, or before it.
	at := func(start int, match []int) assignment {
		return assignment{name: payload.Span{Start: start + match[2], End: start + match[3]}, operator: start + match[1] - 1}
	}
	if after := findValueFields(rest); len(after) > 0 && !pairBoundary.MatchString(rest[:after[0][2]]) {
		return at(a.name.End, after[0]), true
	}
	if field != nil {
		end := a.name.Start - len(before) + field[0]
		start := max(0, end-maxLineBytes)
		if above := findValueFields(text[start:end]); len(above) > 0 {
			a = at(start, above[len(above)-1])
			value := a.scalar(text[:end], end-len(strings.TrimLeft(text[a.operator+1:end], " ")))
			return a, !pairBoundary.MatchString(text[value.End:end])
		}
	}
	return a, false
}

func findValueFields(text string) [][]int {
	if !strings.Contains(text, "alue") && !strings.Contains(text, "ALUE") {
		return nil
	}
	return valueField.FindAllStringSubmatchIndex(text, -1)
}

// annotation matches the type in `: str = `, `: Optional[str] = `, `: string | null = ` or `: &'static str = `.
var annotation = regexp.MustCompile(`^: *((?:&(?:'\w+ )?|\*)?[A-Za-z_][\w.:]*(?:[<\[][^=\n]*[>\]]|\[\])?[?!]?` +
	`(?: \| [\w.\[\]]+)*)(?: += |=["'])`)

// values returns the ranges of the assigned value. There can be a second one if it is unclear which is meant.
func (a assignment) values(text string) []payload.Span {
	rest := text[a.operator:]
	if rest[0] <= ' ' { // The argument of a flag is one word, unless it is quoted.
		if word := rest[1:][:wordLength(rest[1:])]; strings.IndexAny(strings.TrimLeft(word, `\`), quotes) != 0 {
			text = text[:a.operator+1+len(word)]
		}
		return []payload.Span{a.scalar(text, a.operator+1)}
	}
	if content, isCDATA := strings.CutPrefix(rest, "><![CDATA["); isCDATA {
		value, _, _ := strings.Cut(content, "]]>")
		return []payload.Span{{Start: len(text) - len(content), End: len(text) - len(content) + len(value)}}
	}
	if rest[0] == '>' {
		end := strings.IndexAny(rest[1:], "<>") + 1
		if !strings.HasPrefix(rest[end:], "</") {
			return nil
		}
		return []payload.Span{{Start: a.operator + 1, End: a.operator + end}}
	}

	var spans []payload.Span
	if head := lineAt(rest[:min(len(rest), maxNameBytes)], 0); rest[0] == ':' && strings.Contains(head, "=") {
		if match := annotation.FindStringSubmatchIndex(head); match != nil {
			// Few types have a digit, and most passwords do.
			if name := head[match[2]:match[3]]; strings.ContainsAny(name, "0123456789") && !isNumericType(name) {
				spans = append(spans, payload.Span{Start: a.operator + match[2], End: a.operator + match[3]})
			}
			a.operator += match[3] + strings.IndexByte(head[match[3]:], '=')
			rest = text[a.operator:]
		}
	}
	isColon := rest[0] == ':'
	rest = strings.TrimLeft(strings.TrimPrefix(strings.TrimLeft(rest, operators), "** "), " \t")
	start := len(text) - len(rest)
	if isColon {
		if block, isBlock := a.yamlBlock(text, start); isBlock {
			return append(spans, block)
		}
		if next, hasBreak := strings.CutPrefix(strings.TrimPrefix(rest, "\r"), "\n"); hasBreak {
			next = strings.TrimLeft(next, " \t")
			if a.endsStatementHead(text) || strings.HasPrefix(next, `"""`) {
				return spans
			}
			start = len(text) - len(next)
		}
	}
	return append(spans, a.scalar(text, start))
}

func isNumericType(name string) bool {
	stem := strings.ToLower(strings.TrimRight(name, "0123456789"))
	return slices.Contains([]string{"i", "u", "f", "int", "uint", "float"}, stem)
}

// linePrefix returns what precedes the name on its line.
func (a assignment) linePrefix(text string) string {
	before := text[max(0, a.name.Start-maxLineBytes):a.name.Start]
	return before[strings.LastIndexByte(before, '\n')+1:]
}

// endsStatementHead reports whether the colon is that of Python's "if not password:", which code follows.
func (a assignment) endsStatementHead(text string) bool {
	_, prefix := cutIndentation(a.linePrefix(text))
	keyword, _, _ := strings.Cut(prefix, " ")
	return slices.Contains([]string{"if", "elif", "while", "for", "with", "def", "class", "except", "case"}, keyword)
}

// blockIndicator matches what begins a block scalar of YAML, with the rest of its line.
var blockIndicator = regexp.MustCompile(`^[|>][-+0-9]{0,2} *(#.*)?\r?\n$`)

// yamlBlock returns the lines below a key that are indented further, or are the items of its list. start is the offset
// after the key's colon and any spaces.
func (a assignment) yamlBlock(text string, start int) (block payload.Span, isBlock bool) {
	header := lineAt(text[:min(len(text), start+maxLineBytes)], start)
	isEmpty := header == "\n" || header == "\r\n"
	if !isEmpty && !blockIndicator.MatchString(header) {
		return block, false
	}
	indentation, prefix := cutIndentation(a.linePrefix(text))
	key := strings.TrimLeft(prefix, "- ")
	if isBareKey := a.operator == a.name.End && !strings.ContainsAny(key, " {"); isEmpty && !isBareKey {
		return block, false
	}
	indentation += len(prefix) - len(key)
	for next := start + len(header); next < len(text); {
		line := lineAt(text, next)
		depth, content := cutIndentation(line)
		trimmed := strings.TrimRight(content, " \t\r\n")
		isItem := isEmpty && depth == indentation && strings.HasPrefix(content, "- ")
		if trimmed != "" && depth <= indentation && !isItem {
			break
		}
		if next += len(line); trimmed == "" {
			continue
		}
		if block.End == 0 {
			block.Start = next - len(content)
		}
		block.End = next - len(content) + len(trimmed)
	}
	return block, block.End > 0
}

// cutIndentation returns the indentation of a line, and the rest. It skips the line numbers of a coding agent's tools.
func cutIndentation(line string) (depth int, content string) {
	content = strings.TrimLeft(cutLineNumber(line), " \t")
	return len(cutLineNumber(line)) - len(content), content
}

func cutLineNumber(line string) string {
	numbered, digits := strings.TrimLeft(line, " "), 0
	for digits < len(numbered) && numbered[digits]-'0' < 10 {
		digits++
	}
	if mark, size := utf8.DecodeRuneInString(numbered[digits:]); digits > 0 && (mark == '\t' || mark == '→') {
		return numbered[digits+size:]
	}
	return line
}

// endOfUnclosed returns where a value that reaches the end of the text ends. In prose, a quote or a bracket that is never
// closed ends at an empty line. A quoted name or escaped line breaks are signs of a literal that was cut off.
func (a assignment) endOfUnclosed(text string, value payload.Span, hasEscapes bool) int {
	opening, content := text[a.name.End:value.Start], value.In(text)
	isBracketed := content != "" && content[0]|0x20 == '{' && bracketedLength(content+" ") > len(content)
	marks := len(opening) - len(strings.TrimRight(opening, quotes))
	paragraph, _, _ := strings.Cut(content, "\n\n")
	if !hasEscapes {
		paragraph, _, _ = strings.Cut(paragraph, "\r\n\r\n")
	}
	isKey := strings.Contains(strings.ToLower(a.name.In(text)+paragraph), "private")
	if (marks != 1 && (marks > 0 || !isBracketed)) || isKey || strings.ContainsAny(text[a.name.End:a.operator], `"'`) {
		return value.End
	}
	return value.Start + len(paragraph)
}

// scalar returns the quoted, bracketed or bare value at start. It is empty if there is none.
func (a assignment) scalar(text string, start int) payload.Span {
	const maxPrefixBytes, maxEscapes = 2, 15

	rest := text[start:]
	// A string can have a prefix, as in rb"", and JSON in a string escapes its quotes.
	head := rest[:min(len(rest), maxPrefixBytes)]
	prefix := len(head) - len(strings.TrimLeft(head, "rbfuRBFU@"))
	escapes := len(rest[prefix:]) - len(strings.TrimLeft(rest[prefix:], `\`))
	if mark := prefix + escapes; mark < len(rest) && escapes <= maxEscapes && strings.Contains(quotes, rest[mark:mark+1]) {
		quote := rest[prefix : mark+1]
		opening := quote
		if triple := strings.Repeat(quote, 3); strings.HasPrefix(rest[prefix:], triple) {
			opening = triple
		}
		content := start + prefix + len(opening)
		if !a.isClosingQuote(text, start+prefix, opening, len(quote)) {
			return payload.Span{Start: content, End: content + quotedLength(text[content:], opening, len(quote))}
		}
		return payload.Span{Start: start, End: start + prefix}
	}
	if strings.HasPrefix(rest, "[") || strings.HasPrefix(rest, "{") {
		return payload.Span{Start: start, End: start + bracketedLength(rest)}
	}
	return payload.Span{Start: start, End: start + bareLength(rest)}
}

// isClosingQuote reports whether the quote at start closes a string that contains the name, as in input("Password: ").
// All evidence must say so, because a line can have a stray quote, and a value can begin with any character.
func (a assignment) isClosingQuote(text string, start int, quote string, markBytes int) bool {
	rest := text[start+len(quote):]
	first, _ := utf8.DecodeRuneInString(rest)
	if isAlphanumeric(first) || strings.ContainsRune(`!#$&(*-/<=>?@[^_{|~`, first) {
		return false
	}
	value := rest[:quotedLength(rest, quote, markBytes)]
	hasNextQuote := len(value) < len(rest) && !strings.Contains(value, "\n")
	if hasNextQuote && !mayPrecedeString(value) {
		return false
	}
	if isTriple := len(quote) > markBytes; isTriple && !hasNextQuote && (first == ')' || first == ',') {
		return true
	}
	prefix := a.linePrefix(text)
	line, isOpen, last := text[a.name.Start-len(prefix):start], false, -1
	for i := range line {
		if strings.HasPrefix(line[i:], quote) && !strings.HasSuffix(line[:i], `\`) && !isApostrophe(line, i) {
			isOpen, last = !isOpen, i
		}
	}
	if last < 0 || last >= len(prefix) || !mayPrecedeString(line[:last]) {
		return false
	}
	if !mayFollowString(text[start-len(line)+last+len(quote):]) {
		return true
	}
	// A quote between spaces may open or close a string. Counting tells which, but only from the start of the line.
	return isOpen && len(prefix) < maxLineBytes && (!hasNextQuote || !mayFollowString(rest[len(value)+len(quote):]))
}

func mayFollowString(text string) bool {
	return text == "" || strings.IndexByte(" \t\r\n,;:)]}/>", text[0]) >= 0
}

// mayPrecedeString reports whether a quote after a text can open a string, which may have a prefix as in f"".
func mayPrecedeString(text string) bool {
	text = strings.TrimRight(text, "rbf")
	return text == "" || strings.IndexByte(" \t([{=,+:", text[len(text)-1]) >= 0
}

// isApostrophe reports whether line[i] is within a word, as in "it's", and does not follow a prefix, as in f'a'.
func isApostrophe(line string, i int) bool {
	isLetterAt := func(i int) bool { return i >= 0 && i < len(line) && unicode.IsLetter(rune(line[i])) }
	followsPrefix := isLetterAt(i-1) && strings.IndexByte("rbfu", line[i-1]) >= 0 && !isLetterAt(i-2)
	return line[i] == '\'' && isLetterAt(i-1) && isLetterAt(i+1) && !followsPrefix
}

func isAlphanumeric(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r)
}

// quotedLength returns the offset of the closing quote, skipping escaped quotes, or len(text) if none is found.
// markBytes is the length of one quotation mark with its backslashes.
func quotedLength(text, quote string, markBytes int) int {
	for end := 0; ; end += markBytes {
		distance := strings.Index(text[end:], quote)
		if distance < 0 {
			return len(text)
		}
		end += distance
		// The quote ends the value unless it is escaped, so any backslashes before it must be literal ones. A literal
		// backslash is written as 2 backslashes if quote is ", and as 4 if quote is \" (JSON nested in a string).
		backslashes := end - len(strings.TrimRight(text[:end], `\`))
		if backslashes%(2*markBytes) == 0 {
			return end
		}
	}
}

// bracketedLength returns the length of the [...] or {...} at the start of text, or len(text) if it is never closed.
func bracketedLength(text string) int {
	depth := 0
	for i := range len(text) {
		switch text[i] {
		case '[', '{':
			depth++
		case ']', '}':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return len(text)
}

// bareLength returns the length of an unquoted value: its first word, and any following words that contain a digit or a
// capital letter. So "4111 1111 1111 1111", "Erika Beispiel" and "Bearer a1b2" are one value each.
func bareLength(text string) int {
	const closing = ".,;)]}\"'`\\"

	end := 0
	for start := 0; ; start = end + len(" ") {
		word := text[start : start+wordLength(text[start:])]
		if start > 0 && (isPlainWord(word) || startsAssignment(word)) {
			return end
		}
		trimmed := strings.TrimRight(word, closing)
		end = start + len(trimmed)
		if trimmed != word || !strings.HasPrefix(text[end:], " ") {
			return end
		}
	}
}

// wordLength ends a word at white space, at the punctuation of Chinese and Japanese, and before the next field of a
// query or a connection string.
func wordLength(text string) int {
	for i, r := range text {
		isWidePunctuation := r >= '\u3000' && unicode.IsPunct(r)
		isDelimiter := (r == '&' || r == ';' || r == ',') && startsAssignment(text[i+1:])
		if unicode.IsSpace(r) || isWidePunctuation || isDelimiter {
			return i
		}
	}
	return len(text)
}

func isPlainWord(word string) bool {
	return !strings.ContainsFunc(word, func(r rune) bool { return unicode.IsUpper(r) || unicode.IsDigit(r) })
}

// startsAssignment reports whether a text begins like user=x or "user":. The padding of base64 is no assignment.
func startsAssignment(text string) bool {
	text = strings.TrimLeft(text[:min(len(text), maxNameBytes)], quotes+`\`)
	rest := strings.TrimLeftFunc(text, func(r rune) bool { return strings.ContainsRune("_-.", r) || isAlphanumeric(r) })
	first, _ := utf8.DecodeRuneInString(text)
	rest = strings.TrimLeft(rest, quotes+`\`)
	isPadding := strings.Trim(rest, "=") == ""
	hasEqualsSign := strings.HasPrefix(rest, "=") && !isPadding
	return unicode.IsLetter(first) && (strings.HasPrefix(rest, ":") || hasEqualsSign)
}
