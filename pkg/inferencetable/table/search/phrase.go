/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// maxPhraseLength bounds the characters of a phrase, and with them the work for each byte of a search.
	maxPhraseLength = 1000
	// maxGapLength bounds the characters between two words of a phrase. Extra white space does not count.
	maxGapLength = 15
	// minSelectiveBytes is the length from which a word is unlikely to occur in every line.
	minSelectiveBytes = 4
)

// phrase finds a [Term] in a string, in linear time and without decoding the string. It is safe for concurrent
// use. A phrase occurs where its words do, in order, with these freedoms:
//
//   - Letters can have any case, which includes SS for ß and the reverse.
//   - The whole phrase can be in Unicode's composed or decomposed form.
//   - The words are separated by a gap of anything but letters and digits, such as a line break or Markdown.
//   - Each character can be escaped as in JSON, or twice, as in the arguments of a tool call.
//
// A prefilter skips to the places where the phrase can begin, and an automaton decides there.
type phrase []*phraseAutomaton

func checkPhraseLength(text string) error {
	if utf8.RuneCountInString(text) > maxPhraseLength {
		return fmt.Errorf("text is too long: must have at most %d characters", maxPhraseLength)
	}
	return nil
}

func newPhrase(text string, skipsDigits bool) (phrase, error) {
	if err := checkPhraseLength(text); err != nil {
		return nil, err
	}
	forms := []string{expand(text), expand(norm.NFC.String(text)), expand(norm.NFD.String(text))}
	slices.Sort(forms)

	var p phrase
	for _, form := range slices.Compact(forms) {
		words := strings.Fields(form)
		if len(words) == 0 {
			words = []string{form}
		}
		p = append(p, newPhraseAutomaton(words, skipsDigits))
	}
	return p, nil
}

func (p phrase) occursIn(text string) bool {
	_, isFound := p.findEnd(text)
	return isFound
}

// findEnd returns the position after the first occurrence of one of the phrase's forms.
func (p phrase) findEnd(text string) (end int, isFound bool) {
	for _, form := range p {
		if end, isFound := form.findEnd(text); isFound {
			return end, true
		}
	}
	return 0, false
}

// stateSet has a bit for each state of a phraseAutomaton.
type stateSet []uint64

func (s stateSet) add(state int) {
	s[state/64] |= 1 << (state % 64)
}

// phraseAutomaton is a nondeterministic automaton that matches one Unicode normalization form of a phrase, using the
// shift-and algorithm. It has one state per character of each word, and maxGapLength states between two words. A state
// is active if the text read so far ends with the part of the phrase that leads to that state.
type phraseAutomaton struct {
	prefilter *prefilter
	// longestWord is searched first to rule out most texts. It is set if the first word is too short to prefilter.
	longestWord *phraseAutomaton
	finalState  int
	// parts are substrings that a Vocabulary must contain if the phrase occurs in one of its values.
	parts [][]byte
	// charStates maps each character of the phrase to the states that it can enter. asciiStates is the fast path for
	// ASCII. A letter such as ß enters the state of its expansion's last character.
	charStates  map[rune]stateSet
	asciiStates [utf8.RuneSelf]stateSet
	// gapStates marks the states that match the characters between two words. gapEnds marks the last of each run.
	gapStates, gapEnds stateSet
	// digitGaps marks the gap states that also match a digit. Only [Term.AcrossDigits] has any.
	digitGaps stateSet
}

func newPhraseAutomaton(words []string, skipsDigits bool) *phraseAutomaton {
	stateCount := (len(words) - 1) * maxGapLength
	for _, word := range words {
		stateCount += utf8.RuneCountInString(word)
	}
	newSet := func() stateSet { return make(stateSet, (stateCount+63)/64) }
	a := &phraseAutomaton{
		prefilter:  newPrefilter(words),
		finalState: stateCount - 1,
		parts:      splitWords(strings.Join(words, " ")),
		charStates: make(map[rune]stateSet),
		gapStates:  newSet(),
		gapEnds:    newSet(),
		digitGaps:  newSet(),
	}

	longest := slices.MaxFunc(words, func(a, b string) int { return len(a) - len(b) })
	if len(words[0]) < min(len(longest), minSelectiveBytes) {
		a.longestWord = newPhraseAutomaton([]string{longest}, false)
	}

	state := 0
	for i, word := range words {
		if i > 0 {
			for range maxGapLength {
				a.gapStates.add(state)
				if first, _ := utf8.DecodeRuneInString(word); skipsDigits && !unicode.IsDigit(first) {
					a.digitGaps.add(state)
				}
				state++
			}
			a.gapEnds.add(state - 1)
		}
		chars := splitChars(word)
		for j, r := range chars {
			for _, variant := range caseVariants(r) {
				a.addCharState(variant, state)
			}
			for _, letter := range contractions(chars[j:]) {
				a.addCharState(letter, state+len(expansions()[letter])-1)
			}
			state++
		}
	}
	for r := range a.asciiStates {
		a.asciiStates[r] = a.charStates[rune(r)]
	}
	return a
}

func (a *phraseAutomaton) addCharState(r rune, state int) {
	if a.charStates[r] == nil {
		a.charStates[r] = make(stateSet, len(a.gapStates))
	}
	a.charStates[r].add(state)
}

func (a *phraseAutomaton) occursIn(text string) bool {
	_, isFound := a.findEnd(text)
	return isFound
}

// findEnd returns the position after the first occurrence.
func (a *phraseAutomaton) findEnd(text string) (int, bool) {
	if a.longestWord != nil && !a.longestWord.occursIn(text) {
		return 0, false
	}
	var search *phraseSearch
	for position := 0; ; {
		end, isFound := a.prefilter.find(text, position)
		if !isFound {
			return 0, false
		}
		if search == nil {
			search = &phraseSearch{automaton: a, text: text, states: make([]uint64, searchSlots*len(a.gapStates))}
		}
		position, isFound = search.run(max(position, end-maxPatternBytes), end)
		if isFound {
			return position, true
		}
	}
}

// searchSlots is the size of phraseSearch's ring buffer. It exceeds the 72 bytes of a twice-escaped surrogate pair.
const searchSlots = 128

// phraseSearch simulates an automaton on a text. A backslash can be read in several ways that end at different
// positions, so there is a set of active states for each of the next positions, in a ring.
type phraseSearch struct {
	automaton *phraseAutomaton
	text      string
	states    []uint64
	// lengths counts the uint64 elements in use in each state set, so that a step can skip the rest.
	lengths [searchSlots]uint16
	// lastActive is the furthest offset in the text that a partial match has reached.
	lastActive int
}

// run tries a match at each position from start, and continues past end while a partial match is active. It returns the
// first position that it has not tried.
func (s *phraseSearch) run(start, end int) (position int, isFound bool) {
	for position = start; position < len(s.text) && (position < end || position <= s.lastActive); position++ {
		active := s.activeStates(position)
		if len(active) == 0 && !s.automaton.prefilter.canBegin(s.text[position]) {
			continue
		}

		// Try the character literally, then as a JSON escape, then as a double escape, for as long as it is a backslash.
		for depth := 0; depth <= maxEscapeDepth; depth++ {
			r, next, isValid := jsonview.ReadChar(s.text, position, depth)
			if isValid && s.step(active, r, next) {
				return next, true
			}
			if r != '\\' {
				break
			}
		}
		clear(active)
		s.lengths[position%searchSlots] = 0
	}
	return position, false
}

func (s *phraseSearch) activeStates(position int) stateSet {
	slot := position % searchSlots
	return s.states[slot*len(s.automaton.gapStates):][:s.lengths[slot]]
}

// step activates the states that follow from reading a character that ends at a position. It reports whether the final
// state is one of them.
func (s *phraseSearch) step(active stateSet, r rune, position int) bool {
	a := s.automaton
	var wordStates stateSet
	// shift is the number of characters of the phrase that r stands for.
	shift := uint(1)
	if r < utf8.RuneSelf {
		wordStates = a.asciiStates[r]
	} else if wordStates = a.charStates[r]; wordStates != nil {
		shift = uint(max(len(expansions()[r]), 1))
	}
	fitsGap := len(active) > 0 && !unicode.IsLetter(r)
	if wordStates == nil && !fitsGap {
		return false
	}
	isSpace, gaps := fitsGap && unicode.IsSpace(r), a.gapStates
	if unicode.IsDigit(r) {
		gaps = a.digitGaps
	}

	slot := position % searchSlots
	target := s.states[slot*len(a.gapStates):][:len(a.gapStates)]
	// Start shiftCarry with one bit set, so that a new match can begin at this character.
	shiftCarry, gapCarry := uint64(1)<<(shift-1), uint64(0)
	for i := range min(len(active)+1, len(target)) {
		var current, allowed uint64
		if i < len(active) {
			current = active[i]
		}
		if wordStates != nil {
			allowed = wordStates[i]
		}
		if fitsGap {
			allowed |= gaps[i]
		}
		next := (current<<shift | shiftCarry) & allowed
		shiftCarry = current >> (64 - shift)
		if isSpace {
			next |= current & a.gapStates[i]
		}

		// The gap between two words may be shorter than maxGapLength, so any active gap state also activates the gap's last
		// state. One addition does this: adding 0111 to the active bits 0010 carries into the last bit, 1000.
		var sum uint64
		gapBodies := a.gapStates[i] &^ a.gapEnds[i]
		sum, gapCarry = bits.Add64(next&gapBodies, gapBodies, gapCarry)
		next |= sum & a.gapEnds[i]

		if next != 0 {
			target[i] |= next
			s.lengths[slot] = max(s.lengths[slot], uint16(i+1))
			s.lastActive = max(s.lastActive, position)
		}
	}
	return target[a.finalState/64]&(1<<(a.finalState%64)) != 0
}
