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

// MaxFragments limits the number of separate texts and tool calls in a message or a response.
const MaxFragments = 1000

// section says whether a text is message content, reasoning or a tool result. If sections nest, the higher value wins.
type section int

const (
	sectionMessage section = iota
	sectionThought
	// sectionResult is what a tool returned.
	sectionResult
)

// Position identifies a text or a tool call across the frames of a stream.
type Position struct {
	// Item is the index in the outermost list of a choice, such as its content blocks. Part is the index in the
	// innermost list below that item.
	choice, Item, Part int
	// hasItem is true inside the outermost JSON list, where the field Item holds the index of the current element.
	hasItem bool
	// Field is the name of the JSON field that contains the text. It is empty for a call.
	Field   string
	section section
	isCall  bool
	// isSource marks a search result or a cited page.
	isSource bool
}

// Fragment is a text, or a tool call with its arguments as the text.
type Fragment struct {
	Position
	// id, Name and namespace identify a call, or the call to which a result belongs.
	id, Name, namespace string
	Text                []byte
	// CumulativeText is the latest piece of text, if each piece has begun with the previous one, and otherwise empty.
	CumulativeText string
	// HasGrown is set once a piece was longer than the cumulative text before it.
	HasGrown bool
	// CustomInput is the JSON string that the call of a custom tool contains in place of arguments.
	CustomInput string
	// Result is the sequence number of the latest tool result. It groups the fragments that belong to the same result.
	Result  int
	inexact llm.Inexactness
	// isEmptyResult marks a tool result without text. Such a result is kept, because it shows that the call has returned.
	isEmptyResult bool
	// isFailedResult marks the result of a tool that has failed.
	isFailedResult bool
}

// AppendPiece appends a frame's piece of the text, which must not be empty.
func (f *Fragment) AppendPiece(piece string) {
	mayRepeat := f.CumulativeText != ""
	isCumulative := len(f.Text) == 0 || (mayRepeat && strings.HasPrefix(piece, f.CumulativeText))
	if mayRepeat && len(piece) > len(f.CumulativeText) {
		f.HasGrown = true
	}
	f.CumulativeText = ""
	if isCumulative {
		f.CumulativeText = piece
	}
	f.Text = append(f.Text, piece...)
}

func (f *Fragment) isEmpty() bool {
	return len(f.Text) == 0 && f.Name == "" && !f.isEmptyResult
}

// isAnswer reports whether a fragment of a response is the answer itself, rather than how the model arrived at it.
func (f *Fragment) isAnswer() bool {
	switch f.Field {
	case "content", "text", "refusal", "transcript", "response", "message", "explanation":
		return f.section == sectionMessage && !f.isSource
	}
	return f.section == sectionMessage && f.isCall
}

// rank orders the fragments of an item. The reasoning comes first, whatever the order of a message's fields is.
func (f *Fragment) rank() int {
	isThought := f.section == sectionThought && f.Field == "text"
	if isThought || slices.Contains(reasoningFields, f.Field) {
		return 0
	}
	return 1
}

// Assembler joins streamed pieces into whole texts and tool calls, by their position. Unlike the merger, it also
// handles failed or truncated streams. A fragment that it returns is valid until the next one is added.
type Assembler struct {
	Fragments []Fragment
	// open maps a position to the index of the fragment that the next piece continues.
	open map[Position]int
}

// add appends a fragment that later frames cannot extend, and returns it. If there are already limit fragments, it
// returns the last one instead for the caller to append to, so that no text is lost.
func (a *Assembler) add(f Fragment, limit int) *Fragment {
	if len(a.Fragments) == limit {
		last := &a.Fragments[limit-1]
		last.Text = append(last.Text, '\n')
		last.inexact = llm.Unreadable
		return last
	}
	a.Fragments = append(a.Fragments, f)
	return &a.Fragments[len(a.Fragments)-1]
}

// Join returns the fragment being assembled at f's position. If there is none, it adds f for later calls to extend.
func (a *Assembler) Join(f Fragment, limit int) *Fragment {
	if i, isOpen := a.open[f.Position]; isOpen {
		return &a.Fragments[i]
	}
	if a.open == nil {
		a.open = map[Position]int{}
	}
	if len(a.Fragments) < limit {
		a.open[f.Position] = len(a.Fragments)
	}
	return a.add(f, limit)
}

// beginCall ends the tool call that is being assembled at a position, so that the next data there starts a new call. It
// does nothing if key shows that the next data continues the same call.
func (a *Assembler) beginCall(at Position, key itemKey) {
	if i, isOpen := a.open[at]; isOpen && !key.continues(a.Fragments[i].id, a.Fragments[i].Name) {
		delete(a.open, at)
	}
}

// discard deletes the fragments that match. Later frames can no longer extend the remaining fragments.
func (a *Assembler) discard(matches func(Fragment) bool) {
	a.Fragments = slices.DeleteFunc(a.Fragments, matches)
	clear(a.open)
}

// take returns the fragments in reading order, and empties the assembler, which then reuses their memory.
func (a *Assembler) take() []Fragment {
	fragments := a.Fragments
	slices.SortStableFunc(fragments, func(f, g Fragment) int {
		return cmp.Or(cmp.Compare(f.choice, g.choice), cmp.Compare(f.Item, g.Item), cmp.Compare(f.rank(), g.rank()))
	})
	a.Fragments = a.Fragments[:0]
	clear(a.open)
	return fragments
}
