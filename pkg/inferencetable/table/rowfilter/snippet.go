/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

const maxSnippets = 3

// Labels for where a snippet was found. All other labels are column names.
const (
	placeToolCall   = "tool call"
	placeToolResult = "tool result"
	placeSystem     = "system"
	placeTools      = "tools"
	placeHistory    = "history"
)

// Snippets returns up to three excerpts of x, each with a different search word. It prefers new messages to history,
// and decoded text to a raw body. isComplete is false if a word was not found, as when x was read without bodies.
func (s *Search) Snippets(x *table.Exchange) (snippets []table.Snippet, isComplete bool) {
	var found search.Set
	for place, text := range s.searchedTexts(x) {
		for i, term := range s.Terms {
			if found&(1<<i) != 0 {
				continue
			}
			line, isFound := term.Snippet(text)
			if !isFound {
				continue
			}
			snippet := s.newSnippet(place, line)
			found = s.AddOccurring(found|1<<i, snippet.Text)
			snippets = append(snippets, snippet)
			if found == s.All() || len(snippets) == maxSnippets {
				return snippets, true
			}
		}
	}
	return snippets, false
}

// AddExcerpts adds snippets for the input and the output, if they contain a search word and lack a snippet. Search
// results always show both columns, and simply shortening their text could cut out the word.
func (s *Search) AddExcerpts(snippets []table.Snippet, x *table.Exchange) []table.Snippet {
	for _, column := range []*table.Column{inputColumn, outputColumn} {
		if slices.ContainsFunc(snippets, func(snippet table.Snippet) bool { return snippet.Place == column.Name }) {
			continue
		}
		value, _ := column.Get(x)
		for _, term := range s.Terms {
			if line, isFound := term.Snippet(value.Text); isFound {
				snippets = append(snippets, s.newSnippet(column.Name, line))
				break
			}
		}
	}
	return snippets
}

func (s *Search) newSnippet(place, line string) table.Snippet {
	return table.Snippet{Place: place, Text: line, Marks: s.Find(line)}
}

// searchedTexts yields each text of x with a label such as "input", starting with the best source for a snippet.
func (s *Search) searchedTexts(x *table.Exchange) iter.Seq2[string, string] {
	return func(yield func(place, text string) bool) {
		messages := sync.OnceValue(func() []llm.Message {
			if body := x.RequestBody(); len(body.Data) > 0 {
				return contents.Request(x.Decoder(), body).Messages
			}
			return nil
		})
		// A long history is decoded only if the words are not found otherwise.
		raw, hasHistory := llmtext.NewMessages(x.Request)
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
			if !yield(table.MetadataColumn.Name, attribute+"="+x.Metadata[attribute]) {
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
func latestMessages(messages []llm.Message) []llm.Message {
	first := len(messages)
	for first > 0 && messages[first-1].Role != llm.RoleAssistant {
		first--
	}
	isPreamble := func(m llm.Message) bool { return m.Role != llm.RoleUser && m.Role != llm.RoleTool }
	return slices.DeleteFunc(slices.Clone(messages[first:]), isPreamble)
}

// yieldMessages yields each message part with a label, such as "tool call". Ordinary text gets the label textPlace.
func yieldMessages(messages []llm.Message, textPlace string, yield func(place, text string) bool) bool {
	for _, message := range messages {
		for _, part := range message.Parts {
			place := textPlace
			switch {
			case part.Kind == llm.PartToolCall:
				place = placeToolCall
			case part.Kind == llm.PartToolResult || message.Role == llm.RoleTool:
				place = placeToolResult
			case message.Role == llm.RoleSystem || message.Role == "developer":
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
func yieldColumns(x *table.Exchange, isShort bool, yield func(place, text string) bool) bool {
	for _, column := range table.SearchedColumns {
		if column == table.MetadataColumn || column.IsShort() != isShort {
			continue
		}
		value, _ := column.Get(x)
		texts := []string{value.Text}
		if decoded, isDecoded := search.Decode(value.Text); isDecoded {
			texts = append(texts, decoded)
		}
		for _, text := range texts {
			if !yield(column.Name, text) {
				return false
			}
		}
	}
	return true
}
