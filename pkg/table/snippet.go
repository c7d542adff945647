/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	maxSnippets = 3
	// A snippet has up to this many characters before and after its first match.
	runesBefore, runesAfter = 40, 100
	// windowBytes is how much of a text is decoded on each side of a match, and how much of the match itself.
	windowBytes = 2 << 10
)

// The places of snippets that are not named after a column.
const (
	placeToolCall   = "tool call"
	placeToolResult = "tool result"
	placeSystem     = "system"
	placeTools      = "tools"
	placeHistory    = "history"
)

// Snippet shows where an exchange has a word of a search.
type Snippet struct {
	// Place is the name of a column, or one of: tool call, tool result, system, tools, history.
	Place string `json:"place"`
	// Text is one line around the word, with JSON escapes decoded.
	Text string `json:"text"`
	// Marks are the words in Text, as [Search.Find] returns them.
	Marks []Range `json:"marks,omitempty"`
}

// Snippets returns up to three snippets, each of which shows a further word. It prefers what is new in the exchange to
// its history, and decoded text to a raw body. isComplete is false if a word is missing, as it can be without bodies.
func (s *Search) Snippets(x *Exchange) (snippets []Snippet, isComplete bool) {
	if s == nil {
		return nil, true
	}
	var found termSet
	for place, text := range s.searchedTexts(x) {
		for i, term := range s.terms {
			if found&(1<<i) != 0 {
				continue
			}
			match, isFound := term.phrase.first(text)
			if !isFound {
				continue
			}
			snippet := s.newSnippet(place, text, match, term.phrase)
			found = s.addTerms(found|1<<i, snippet.Text)
			snippets = append(snippets, snippet)
			if found == s.allTerms() || len(snippets) == maxSnippets {
				return snippets, true
			}
		}
	}
	return snippets, false
}

// AddExcerpts appends a snippet for the input and for the output, if they have a word and no snippet yet. A list shows
// both anyway, and their beginnings could lack the word.
func (s *Search) AddExcerpts(snippets []Snippet, x *Exchange) []Snippet {
	if s == nil {
		return snippets
	}
	for _, column := range []*Column{inputColumn, outputColumn} {
		if slices.ContainsFunc(snippets, func(snippet Snippet) bool { return snippet.Place == column.Name }) {
			continue
		}
		value, _ := column.Get(x)
		for _, term := range s.terms {
			if match, isFound := term.phrase.first(value.Text); isFound {
				snippets = append(snippets, s.newSnippet(column.Name, value.Text, match, term.phrase))
				break
			}
		}
	}
	return snippets
}

func (p phrase) first(text string) (match Range, isFound bool) {
	for _, form := range p {
		if ranges := form.find(text, 1); len(ranges) > 0 {
			return ranges[0], true
		}
	}
	return Range{}, false
}

// searchedTexts yields the places and the texts of an exchange, in the order of preference.
func (s *Search) searchedTexts(x *Exchange) iter.Seq2[string, string] {
	return func(yield func(place, text string) bool) {
		messages := sync.OnceValue(func() []payload.Message {
			if body := x.RequestBody(); len(body.Data) > 0 {
				return x.Decoder().DecodeRequest(body).Messages
			}
			return nil
		})
		// A long history is decoded only if the words are not found otherwise.
		raw, hasHistory := payload.NewMessages(x.Request)
		if !hasHistory || s.OccursIn(raw) {
			added := latestMessages(messages())
			if !yieldMessages(added, inputColumn.Name, yield) {
				return
			}
			if len(added) == 0 && !yield(inputColumn.Name, x.Input) {
				return
			}
		}
		if !yield(outputColumn.Name, x.Output) || !yield("reasoning", x.Reasoning) {
			return
		}
		for _, attribute := range slices.Sorted(maps.Keys(x.Metadata)) {
			if !yield(MetadataColumn.Name, attribute+"="+x.Metadata[attribute]) {
				return
			}
		}
		if !yield(inputColumn.Name, x.Input) || !yieldColumns(x, true, yield) {
			return
		}
		if yieldMessages(messages(), placeHistory, yield) {
			yieldColumns(x, false, yield)
		}
	}
}

// latestMessages returns what the user and the tools have said since the model's last message.
func latestMessages(messages []payload.Message) []payload.Message {
	first := len(messages)
	for first > 0 && messages[first-1].Role != payload.RoleAssistant {
		first--
	}
	isPreamble := func(m payload.Message) bool { return m.Role != payload.RoleUser && m.Role != payload.RoleTool }
	return slices.DeleteFunc(slices.Clone(messages[first:]), isPreamble)
}

// yieldMessages yields the parts of messages. textPlace is the place of what the user or the model wrote.
func yieldMessages(messages []payload.Message, textPlace string, yield func(place, text string) bool) bool {
	for _, message := range messages {
		for _, part := range message.Parts {
			place := textPlace
			switch {
			case part.Kind == payload.PartToolCall:
				place = placeToolCall
			case part.Kind == payload.PartToolResult || message.Role == payload.RoleTool:
				place = placeToolResult
			case message.Role == payload.RoleSystem || message.Role == "developer":
				place = placeSystem
			case message.Role == placeTools:
				place = placeTools
			}
			if !yield(place, part.String()) {
				return false
			}
		}
	}
	return true
}

// yieldColumns yields the short or the long columns other than the metadata, in each encoding that a search reads.
func yieldColumns(x *Exchange, isShort bool, yield func(place, text string) bool) bool {
	for _, column := range searchedColumns {
		if column == MetadataColumn || column.IsShort() != isShort {
			continue
		}
		value, _ := column.Get(x)
		texts := []string{value.Text}
		if wide := detectUTF16(value.Text); wide != nil {
			texts = append(texts, decode(wide, value.Text))
		} else if !utf8.ValidString(value.Text) {
			texts = append(texts, decode(singleByteEncoding, value.Text))
		}
		for _, text := range texts {
			if !yield(column.Name, text) {
				return false
			}
		}
	}
	return true
}

func (s *Search) newSnippet(place, text string, match Range, wanted phrase) Snippet {
	start := max(match.Start-windowBytes, 0)
	end := min(match.End+windowBytes, match.Start+2*windowBytes, len(text))
	before, matched, after := text[start:match.Start], text[match.Start:min(match.End, end)], text[min(match.End, end):end]

	// In prose and in code, a backslash stands for itself.
	isJSON := strings.Contains(text, `":`) || strings.HasPrefix(text, `["`) || strings.Contains(matched, `\`)
	for depth := 0; isJSON && depth < maxEscapeDepth && wanted.occursIn(unescape(matched)); depth++ {
		before, matched, after = unescape(before), unescape(matched), unescape(after)
	}

	head, tail := []rune(singleLine(before)), []rune(singleLine(after))
	if len(head) > runesBefore || start > 0 {
		head = head[max(len(head)-runesBefore, 0):]
		if space := slices.Index(head, ' '); space >= 0 && space < runesBefore/2 {
			head = head[space+1:]
		}
		head = append([]rune("…"), head...)
	}
	if len(tail) > runesAfter || end < len(text) {
		tail = append(tail[:min(len(tail), runesAfter)], '…')
	}
	line := strings.TrimSpace(string(head) + singleLine(matched) + string(tail))
	return Snippet{Place: place, Text: line, Marks: s.Find(line)}
}

// unescape decodes one level of JSON escapes, and keeps a backslash that begins none.
func unescape(text string) string {
	var decoded []byte
	for position := 0; position < len(text); {
		r, next, isValid := readChar(text, position, 1)
		if !isValid {
			r, next = '\\', position+1
		}
		decoded = append(decoded, encodeChar(r)...)
		position = next
	}
	return string(decoded)
}

// singleLine replaces each run of white space, control characters and invalid bytes with a space.
func singleLine(text string) string {
	var line strings.Builder
	followsSpace := false
	for _, r := range strings.Map(dropBidiControl, strings.ToValidUTF8(text, " ")) {
		isSpace := unicode.IsSpace(r) || unicode.IsControl(r)
		if !isSpace {
			line.WriteRune(r)
		} else if !followsSpace {
			line.WriteByte(' ')
		}
		followsSpace = isSpace
	}
	return line.String()
}
