/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conversation

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

const (
	maxQuoteWords = 32
	// interruptedQuoteWords is how many leading words of an interrupted answer a request must repeat to link to it.
	interruptedQuoteWords = 10
	// maxContinuationWords is how many words after the question are searched for a quote. ADK 2.17 inserts 80 words.
	maxContinuationWords = 256
)

// quote is a run of words by which an answer is recognised after a client has rewritten it. Punctuation and case do not
// count, so the arguments {"sku":"A1"} are found in the text "called `stock` with {'sku': 'A1'}".
//
// Matching only the question would be unsafe. If another table server logged a conversation's first turn, this server
// would link the second turn to an unrelated conversation that began with the same question.
type quote struct {
	digest table.Digest
	words  int
}

func newQuote(words []string) quote {
	return quote{digest: table.NewDigest(words...), words: len(words)}
}

// answerQuotes returns the beginnings of what clients keep of an answer: its text, and the ID and the arguments of its
// first call. For a call without arguments, it uses the tool's name.
func answerQuotes(answer []llm.Part) []quote {
	candidates := [][]string{firstWords(maxQuoteWords, texts(answer)...)}
	if i := slices.IndexFunc(answer, isToolCall); i >= 0 {
		call := answer[i]
		arguments := firstWords(maxQuoteWords, call.Text)
		if len(arguments) == 0 {
			arguments = firstWords(maxQuoteWords, call.ToolName)
		}
		candidates = append(candidates, arguments, firstWords(maxQuoteWords, call.ToolCallID))
		if printed := firstWords(maxQuoteWords, asPython(call.Text)); !slices.Equal(printed, arguments) {
			candidates = append(candidates, printed)
		}
	}

	var quotes []quote
	for _, words := range candidates {
		if len(words) > 0 {
			quotes = append(quotes, newQuote(words))
		}
	}
	return quotes
}

var trailingZeros = regexp.MustCompile(`(":-?\d+\.\d+?)0+\b`)

// asPython respells null and numbers in compact JSON as Python prints them, to match ADK's transcripts.
func asPython(arguments string) string {
	return trailingZeros.ReplaceAllString(strings.ReplaceAll(arguments, `":null`, `":None`), "$1")
}

func texts(parts []llm.Part) []string {
	var found []string
	for _, part := range parts {
		if part.Kind == llm.PartText {
			found = append(found, part.Text)
		}
	}
	return found
}

func isToolCall(part llm.Part) bool {
	return part.Kind == llm.PartToolCall
}

// firstWords returns up to limit runs of letters and digits, in lower case.
func firstWords(limit int, texts ...string) []string {
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	var words []string
	for _, text := range texts {
		for word := range strings.FieldsFuncSeq(text, isSeparator) {
			if len(words) == limit {
				return words
			}
			words = append(words, strings.ToLower(word))
		}
	}
	return words
}
