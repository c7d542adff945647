/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"bytes"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// VocabularyVersion identifies the rules by which a text becomes words. A [Vocabulary] whose version is neither this
	// nor [OldestVocabularyVersion] says nothing about a term.
	VocabularyVersion = rulesVersion + "-unicode-" + unicode.Version
	// OldestVocabularyVersion has the same rules, and fewer letters. Terms are checked without the letters that it lacks.
	OldestVocabularyVersion = rulesVersion + "-unicode-" + oldestUnicode

	// Increase rulesVersion with any change to what a term matches, or to the columns that are searched.
	rulesVersion  = "3"
	oldestUnicode = "15.0.0"
)

const (
	// maxPlainEscapeBytes is the length of \\uXXXX. In a longer escape, the u or a digit is escaped as well.
	maxPlainEscapeBytes = 7
	// escapeTailBytes is the length of uXXXX.
	escapeTailBytes = 5
	// maxHeadBytes is how many leading ASCII bytes of a search word are looked up separately: see splitWords.
	maxHeadBytes = 24
	// minPieceBytes is the shortest piece of text that is worth deduplicating.
	minPieceBytes = 64
)

// Vocabulary collects the distinct words of some values, so that [Terms.MayOccurIn] can rule them out. A word is a run
// of letters, marks and digits, unescaped and in one case. A list of words, unlike a bloom filter, can be searched for a
// part of one. The zero value is empty. It is not safe for concurrent use.
type Vocabulary struct {
	// Words and HexWords list one word per line. HexWords lists the purely hexadecimal words. They are mostly IDs, which
	// take most of the space, and which most searches need not read.
	Words, HexWords []byte

	// These sets deduplicate the words, and the pieces of text that the words came from.
	seenWords, seenPieces hashSet
	word, tail            []byte
	// plain holds the case-folded text of addPlainWords, and edges the offsets at which its words begin and end.
	plain, edges [256]uint8
}

// hashSeed is random, so nobody can choose a text that collides with another.
var hashSeed = maphash.MakeSeed()

// SizeBytes returns the total size of Words and HexWords.
func (v *Vocabulary) SizeBytes() int {
	return len(v.Words) + len(v.HexWords)
}

// Reset removes all words, and reuses the memory of the lists.
func (v *Vocabulary) Reset() {
	v.Words = v.Words[:0]
	v.HexWords = v.HexWords[:0]
	v.seenWords.reset()
	v.seenPieces.reset()
}

// Add appends the new words of a value, in each encoding in which [Term.NewScanner] reads it. It gives up and returns
// false if the lists would exceed maxBytes, if the value is not UTF-8, or if a letter's escape has further escapes
// inside. Reset must then follow.
func (v *Vocabulary) Add(value string, maxBytes int) bool {
	// Refuse binary data. Splitting an image or a tensor takes 40 times as long as storing it, and yields too many words.
	if !utf8.ValidString(value) {
		return false
	}
	if wide := detectUTF16(value); wide != nil && !v.addText(decode(wide, value), maxBytes) {
		return false
	}
	return v.addText(value, maxBytes)
}

// addText adds the words of a text. It skips the pieces that it has seen before, such as the history of a chat.
func (v *Vocabulary) addText(text string, maxBytes int) bool {
	for text != "" {
		piece := firstPiece(text)
		isNew := v.seenPieces.add(maphash.String(hashSeed, piece))
		if isNew && !v.addPiece(piece, maxBytes) {
			return false
		}
		text = text[len(piece):]
	}
	return true
}

// firstPiece cuts a text at a quote, which never splits a word. A long JSON string becomes its own piece, so that it is
// deduplicated across bodies and columns.
func firstPiece(text string) string {
	if len(text) <= minPieceBytes {
		return text
	}
	rest, _, _ := strings.Cut(text[minPieceBytes:], `"`)
	end := minPieceBytes + len(rest)
	if start := strings.LastIndexByte(text[:minPieceBytes], '"') + 1; start > 0 && end-start >= minPieceBytes {
		return text[:start]
	}
	return text[:end]
}

func (v *Vocabulary) addPiece(text string, maxBytes int) bool {
	folded := foldedChars()
	word := v.word[:0]
	for position := 0; position < len(text); {
		first := text[position]
		if first < utf8.RuneSelf && folded[first] != 0 {
			word = append(word, byte(folded[first]))
			position++
			continue
		}

		char, next := rune(0), position+1
		if first >= utf8.RuneSelf || first == '\\' {
			char, next = readWordChar(text, position)
		}
		switch {
		case char == 0:
			if !v.addWord(word, maxBytes) {
				return false
			}
			word = word[:0]
			n, hasRoom := v.addPlainWords(text[next:], maxBytes)
			if !hasRoom {
				return false
			}
			next += n
		case next-position > maxPlainEscapeBytes:
			return false
		case first == '\\' && !v.addEscapeTail(text[next-escapeTailBytes:], maxBytes):
			return false
		default:
			word = utf8.AppendRune(word, char)
		}
		position = next
	}
	v.word = word
	return v.addWord(word, maxBytes)
}

// addPlainWords is a fast path for the whole ASCII words at the beginning of a text, and returns how many bytes it
// has read. It finds all words before it adds any, which spares a mispredicted branch at each edge of a word.
func (v *Vocabulary) addPlainWords(text string, maxBytes int) (n int, hasRoom bool) {
	folded := foldedChars()
	var numEdges, wasInWord uint8
	for end := min(len(text), len(v.plain)) - 1; n < end; n++ {
		// Only \u, or a further backslash, can begin the escape of a letter.
		if pair := text[n : n+2]; pair[0] >= utf8.RuneSelf || pair == `\u` || pair == `\\` {
			break
		}
		char := uint8(folded[text[n]])
		var isInWord uint8
		if char != 0 {
			isInWord = 1
		}
		v.plain[n] = char
		v.edges[numEdges] = uint8(n)
		numEdges += isInWord ^ wasInWord
		wasInWord = isInWord
	}
	for i := 1; i < int(numEdges); i += 2 {
		if !v.addWord(v.plain[v.edges[i-1]:v.edges[i]], maxBytes) {
			return 0, false
		}
	}
	if wasInWord == 1 { // The last word may continue, so leave it to the caller.
		n = int(v.edges[numEdges-1])
	}
	return n, true
}

// addEscapeTail indexes the literal characters of a \uXXXX escape and the letters after it as a word. A search also
// matches those characters: "e9s" occurs in `caf\u00e9s`.
func (v *Vocabulary) addEscapeTail(text string, maxBytes int) bool {
	v.tail = v.tail[:0]
	position := 0
	for range escapeTailBytes + maxHeadBytes {
		char, next := readWordChar(text, position)
		isOutsideASCII := char >= utf8.RuneSelf && expansions()[char] == nil
		if char == 0 || isOutsideASCII {
			break
		}
		v.tail = utf8.AppendRune(v.tail, char)
		position = next
	}
	return v.addWord(v.tail, maxBytes)
}

func (v *Vocabulary) addWord(word []byte, maxBytes int) bool {
	if len(word) == 0 || !v.seenWords.add(maphash.Bytes(hashSeed, word)) {
		return true
	}
	kinds := classifyBytes(word)
	if kinds&nonASCIIByte != 0 && bytes.ContainsFunc(word, hasExpansion) {
		word = []byte(expand(string(word)))
		kinds = classifyBytes(word)
	}
	if v.SizeBytes()+len(word) >= maxBytes {
		return false
	}
	list := &v.Words
	if kinds&nonHexByte == 0 {
		list = &v.HexWords
	}
	*list = append(append(*list, word...), '\n')
	return true
}

// readWordChar returns the unescaped, case-folded word character at a position, and the position after it. For any
// other character it returns 0. If that character is escaped, only the backslash is skipped. So `\nfoo` is indexed as
// NFOO, which a search for either "foo" or "nfoo" finds.
func readWordChar(text string, position int) (char rune, next int) {
	char, afterLiteral, _ := jsonview.ReadChar(text, position, 0)
	next = afterLiteral
	for depth := 1; char == '\\' && depth <= maxEscapeDepth; depth++ {
		char, next, _ = jsonview.ReadChar(text, position, depth)
	}
	if folded := foldedChars(); int(char) < len(folded) && folded[char] != 0 {
		return rune(folded[char]), next
	}
	return 0, afterLiteral
}

// foldChar returns the canonical case of a letter, mark or digit, and 0 for other characters. It also returns 0 above
// U+FFFF, where JSON escapes are surrogate pairs.
func foldChar(r rune) rune {
	least := leastVariant(r)
	if least >= 1<<16 || !unicode.In(least, unicode.Letter, unicode.Mark, unicode.Digit) {
		return 0
	}
	return least
}

var foldedChars = sync.OnceValue(func() *[1 << 16]uint16 {
	var folded [1 << 16]uint16
	for r := range folded {
		folded[r] = uint16(foldChar(rune(r)))
	}
	return &folded
})

func hasExpansion(r rune) bool {
	return r >= utf8.RuneSelf && expansions()[r] != nil
}

// These flags are the kinds of bytes in a case-folded word.
const (
	nonHexByte = 1 << iota
	nonASCIIByte
)

var byteKinds = func() (kinds [256]uint8) {
	for c := range kinds {
		if c >= utf8.RuneSelf {
			kinds[c] |= nonASCIIByte
		}
		if !strings.ContainsRune("0123456789ABCDEF", rune(c)) {
			kinds[c] |= nonHexByte
		}
	}
	return kinds
}()

// classifyBytes returns the flags of all bytes of a word. A table spares the branches that a CPU cannot predict.
func classifyBytes(word []byte) (kinds uint8) {
	for _, c := range word {
		kinds |= byteKinds[c]
	}
	return kinds
}

func isHex(word []byte) bool {
	return classifyBytes(word)&nonHexByte == 0
}

// splitWords returns the substrings that a [Vocabulary] must contain if the phrase occurs. Each word is split after its
// leading ASCII characters, because those can also match the digits of an escape, which are indexed separately.
func splitWords(phrase string) [][]byte {
	var folded []rune
	for _, r := range splitChars(phrase) {
		// The oldest vocabularies end a word at a letter that Unicode added later.
		if slices.ContainsFunc(caseVariants(r), isRecent) {
			r = ' '
		}
		folded = append(folded, foldChar(r))
	}

	var parts [][]byte
	for word := range bytes.SplitSeq([]byte(string(folded)), []byte{0}) {
		head := 0
		for head < min(len(word), maxHeadBytes) && word[head] < utf8.RuneSelf {
			head++
		}
		parts = append(parts, word[:head], word[head:])
	}
	return parts
}

func isRecent(r rune) bool {
	return !unicode.Is(rangetable.Assigned(oldestUnicode), r)
}

// MayOccurIn checks the terms against the word lists of a [Vocabulary]. It returns false only if some term is certainly
// absent. It calls hexWords only if that list is needed, but may do so repeatedly.
func (ts Terms) MayOccurIn(words []byte, hexWords func() []byte) bool {
	if ts.lackPart(func(part []byte) bool { return !isHex(part) && !bytes.Contains(words, part) }) {
		return false
	}
	return !ts.lackPart(func(part []byte) bool {
		return isHex(part) && !bytes.Contains(words, part) && !bytes.Contains(hexWords(), part)
	})
}

// lackPart reports whether some term cannot match, because each of its Unicode forms needs a missing substring.
func (ts Terms) lackPart(isMissing func(part []byte) bool) bool {
	isComplete := func(form *phraseAutomaton) bool { return !slices.ContainsFunc(form.parts, isMissing) }
	return slices.ContainsFunc(ts, func(term *Term) bool { return !slices.ContainsFunc(term.phrase, isComplete) })
}
