/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

var swapQuotes = strings.NewReplacer(`"`, `'`, `'`, `"`)

// literalAsJSON returns the Python literal at the start of a text as lenient JSON with the same offsets. JSON stays as
// it is. A tuple becomes a list, and so does a call such as Decimal('1').
func literalAsJSON(text string) string {
	var data []byte
	for i, depth := 0, 0; i < len(text) && (i == 0 || depth > 0); i++ {
		c := text[i]
		endsIndex := strings.HasPrefix(text[i:], ": ") && text[i-1]-'0' < 10
		if endsIndex || strings.IndexByte(`"'(`, c) >= 0 { // Blank a number as a key, the prefix of a string, and a class.
			for k := i - 1; k > 0 && (data[k] == '.' || data[k] == '_' || isAlphanumeric(rune(data[k]))); k-- {
				data[k] = ' '
			}
		}
		switch {
		case endsIndex:
			data, c, i = append(data[:i-1], `""`...), ':', i+1
		case strings.HasPrefix(text[i:], `"""`) || strings.HasPrefix(text[i:], "'''"):
			content := text[i+3:][:quotedLength(text[i+3:], text[i:i+3], 1)]
			data = append(data, `  "`+strings.ReplaceAll(content, `"`, `'`)+`"  `...)
			data, i = data[:min(len(data), len(text))], len(data)-1
			continue
		case c == '"' || c == '\'':
			quoted := text[i:min(len(text), i+quotedLength(text[i+1:], text[i:i+1], 1)+2)]
			if c == '\'' {
				quoted = swapQuotes.Replace(quoted)
			}
			data, i = append(data, quoted...), i+len(quoted)-1
			continue
		case c == '{' || c == '[' || c == '(':
			c, depth = max(c, '['), depth+1
		case c == '}' || c == ']' || c == ')':
			c, depth = max(c, ']'), depth-1
		}
		data = append(data, c)
	}
	return jsonview.View(data)
}

// readLiteral reads the Python literal or the JSON at an offset, and returns its end.
func (e *editor) readLiteral(start, nesting int) (end int) {
	defer e.giveBack(len(e.text) - start)
	if !e.borrow(len(e.text) - start) {
		return len(e.text)
	}
	literal := literalAsJSON(e.text[start:])
	edits := e.readLenient(literal, origin{nesting: nesting})
	for i, change := range edits {
		at := change.start + max(0, strings.IndexAny(literal[change.start:change.end], `"'`))
		if literal[at] != e.text[start+at] {
			edits[i].text = []byte(swapQuotes.Replace(string(change.text)))
		}
	}
	e.addAt(start, edits)
	return start + len(literal)
}

// maskLiterals reads the JSON or the Python literals with which a string begins, as a tool's result does.
func (p *pass) maskLiterals(text string, from origin) []edit {
	e := editor{pass: p, text: text}
	for start := skipSpace(text, 0); start < len(text) && strings.IndexByte("{[(", text[start]) >= 0; {
		start = len(text) - len(strings.TrimLeft(text[e.readLiteral(start, from.nesting):], ", \t\r\n"))
	}
	return e.edits
}

// readQuotedTables reads the tables in Python's repr: in a string with escaped line breaks, or as a list of rows. raw is
// the text after unescapeBreaks.
func (e *editor) readQuotedTables(raw string, nesting int) {
	hasBreaks := raw != e.text && (strings.Count(e.text, `\n`) > strings.Count(e.text, `\n"`) || strings.Contains(e.text, `'"`))
	mayHaveTable := hasBreaks || strings.Contains(e.text, "'], ") || strings.Contains(e.text, "'), (")
	for i, read := 0, 0; mayHaveTable && i < len(e.text) && e.err == nil; i++ {
		distance := strings.IndexAny(e.text[i:], `'"`)
		if i += distance; distance < 0 {
			return
		}
		switch before, rest := e.text[read:i], e.text[i+1:]; {
		case e.text[i] == '\'' && (strings.HasSuffix(before, "[[") || strings.HasSuffix(before, "[(")):
			read = e.readLiteral(i-len("[["), nesting)
		case strings.HasPrefix(rest, "columns': ["):
			read = e.readLiteral(read+max(0, strings.LastIndexByte(before, '{')), nesting)
		case mayPrecedeString(before):
			if length := quotedLength(rest, e.text[i:i+1], 1); !strings.Contains(rest[:length], "\n") {
				quoted := editor{pass: e.pass, text: raw[i+1 : i+1+length]}
				if i += 1 + length; strings.Contains(quoted.text, "\n") {
					quoted.readTables(nesting-1, true)
					e.addAt(i-length, quoted.edits)
				}
			}
		}
		i = max(i, read-1)
	}
}
