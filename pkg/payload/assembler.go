/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// maxFragments limits the number of separate texts and tool calls in a message or a response.
const maxFragments = 1000

// section says whether a text is message content, reasoning or a tool result. If sections nest, the higher value wins.
type section int

const (
	sectionMessage section = iota
	sectionThought
	// sectionResult is what a tool returned.
	sectionResult
)

// position identifies a text or a tool call across the frames of a stream.
type position struct {
	// item is the index in the outermost list of a choice, such as its content blocks. part is the index in the
	// innermost list below that item.
	choice, item, part int
	// hasItem is true inside the outermost JSON list, where the field item holds the index of the current element.
	hasItem bool
	// field is the name of the JSON field that contains the text. It is empty for a call.
	field   string
	section section
	isCall  bool
	// isSource marks a search result or a cited page.
	isSource bool
}

// fragment is a text, or a tool call with its arguments as the text.
type fragment struct {
	position
	// id, name and namespace identify a call, or the call to which a result belongs.
	id, name, namespace string
	text                []byte
	// cumulativeText is the latest piece of text, if each piece has begun with the previous one, and otherwise empty.
	cumulativeText string
	// hasGrown is set once a piece was longer than the cumulative text before it.
	hasGrown bool
	// customInput is the JSON string that the call of a custom tool contains in place of arguments.
	customInput string
	// result is the sequence number of the latest tool result. It groups the fragments that belong to the same result.
	result  int
	inexact llm.Inexactness
	// isEmptyResult marks a tool result without text. Such a result is kept, because it shows that the call has returned.
	isEmptyResult bool
	// isFailedResult marks the result of a tool that has failed.
	isFailedResult bool
}

// appendPiece appends a frame's piece of the text, which must not be empty.
func (f *fragment) appendPiece(piece string) {
	mayRepeat := f.cumulativeText != ""
	isCumulative := len(f.text) == 0 || (mayRepeat && strings.HasPrefix(piece, f.cumulativeText))
	if mayRepeat && len(piece) > len(f.cumulativeText) {
		f.hasGrown = true
	}
	f.cumulativeText = ""
	if isCumulative {
		f.cumulativeText = piece
	}
	f.text = append(f.text, piece...)
}

func (f *fragment) isEmpty() bool {
	return len(f.text) == 0 && f.name == "" && !f.isEmptyResult
}

// isAnswer reports whether a fragment of a response is the answer itself, rather than how the model arrived at it.
func (f *fragment) isAnswer() bool {
	switch f.field {
	case "content", "text", "refusal", "transcript", "response", "message", "explanation":
		return f.section == sectionMessage && !f.isSource
	}
	return f.section == sectionMessage && f.isCall
}

// rank orders the fragments of an item. The reasoning comes first, whatever the order of a message's fields is.
func (f *fragment) rank() int {
	isThought := f.section == sectionThought && f.field == "text"
	if isThought || slices.Contains(reasoningFields, f.field) {
		return 0
	}
	return 1
}

// assembler joins streamed pieces into whole texts and tool calls, by their position. Unlike the merger, it also
// handles failed or truncated streams. A fragment that it returns is valid until the next one is added.
type assembler struct {
	fragments []fragment
	// open maps a position to the index of the fragment that the next piece continues.
	open map[position]int
}

// add appends a fragment that later frames cannot extend, and returns it. If there are already limit fragments, it
// returns the last one instead for the caller to append to, so that no text is lost.
func (a *assembler) add(f fragment, limit int) *fragment {
	if len(a.fragments) == limit {
		last := &a.fragments[limit-1]
		last.text = append(last.text, '\n')
		last.inexact = llm.Unreadable
		return last
	}
	a.fragments = append(a.fragments, f)
	return &a.fragments[len(a.fragments)-1]
}

// join returns the fragment being assembled at f's position. If there is none, it adds f for later calls to extend.
func (a *assembler) join(f fragment, limit int) *fragment {
	if i, isOpen := a.open[f.position]; isOpen {
		return &a.fragments[i]
	}
	if a.open == nil {
		a.open = map[position]int{}
	}
	if len(a.fragments) < limit {
		a.open[f.position] = len(a.fragments)
	}
	return a.add(f, limit)
}

// beginCall ends the tool call that is being assembled at a position, so that the next data there starts a new call. It
// does nothing if key shows that the next data continues the same call.
func (a *assembler) beginCall(at position, key itemKey) {
	if i, isOpen := a.open[at]; isOpen && !key.continues(a.fragments[i].id, a.fragments[i].name) {
		delete(a.open, at)
	}
}

// dropRepeatedPrefixes keeps only the last piece of each cumulative text, such as "On", "On Fri", "On Friday.". Pieces
// that never change stay, because "0", "0", "0" is more likely to be "000".
func (a *assembler) dropRepeatedPrefixes() {
	for i := range a.fragments {
		f := &a.fragments[i]
		if f.cumulativeText != "" && f.hasGrown {
			f.text = []byte(f.cumulativeText)
		}
	}
}

// discard deletes the fragments that match. Later frames can no longer extend the remaining fragments.
func (a *assembler) discard(matches func(fragment) bool) {
	a.fragments = slices.DeleteFunc(a.fragments, matches)
	clear(a.open)
}

// take returns the fragments in reading order, and empties the assembler, which then reuses their memory.
func (a *assembler) take() []fragment {
	fragments := a.fragments
	slices.SortStableFunc(fragments, func(f, g fragment) int {
		return cmp.Or(cmp.Compare(f.choice, g.choice), cmp.Compare(f.item, g.item), cmp.Compare(f.rank(), g.rank()))
	})
	a.fragments = a.fragments[:0]
	clear(a.open)
	return fragments
}
