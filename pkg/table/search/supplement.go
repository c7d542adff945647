/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// excerptMarginBytes is how much a supplement has on each side of a spot across which a search of the raw body cannot
// match. A phrase of up to this length is always found. Whole texts would be a second copy of a chat's history.
const excerptMarginBytes = 256

// Supplement returns the excerpts that must be stored beside a raw body, so that a search finds a phrase in a text that
// is split into parts, or escaped more than twice. It omits a text that equals readable, which is stored anyway.
func Supplement(body []byte, readable string) []string {
	var lines []string
	for _, split := range payload.SplitTexts(body) {
		if split.Text != readable {
			lines = append(lines, excerptsAround(split.Text, split.Seams)...)
		}
		if separated, seams := separateParts(split); separated != readable {
			lines = append(lines, excerptsAround(separated, seams)...)
		}
	}
	return append(lines, deepEscapeExcerpts(body)...)
}

// separateParts returns a split text with each part on its own line, because a part can end with a word as well as
// within one. seams has the offsets of the line breaks that make a difference to a search.
func separateParts(split payload.SplitText) (text string, seams []int) {
	var separated strings.Builder
	start := 0
	for _, seam := range split.Seams {
		separated.WriteString(split.Text[start:seam])
		start = seam

		neighbours := split.Text[max(seam-1, 0):min(seam+1, len(split.Text))]
		if !strings.ContainsAny(neighbours, " \t\r\n") {
			seams = append(seams, separated.Len())
		}
		separated.WriteByte('\n')
	}
	separated.WriteString(split.Text[start:])
	return separated.String(), seams
}

// deepEscape is the beginning of \uXXXX in JSON that is nested in strings more than once, as in the result of a tool
// that quotes a document. A search reads only two levels of escapes.
const deepEscape = `\\\u`

var escapePrefix = regexp.MustCompile(`\\+u`)

// deepEscapeExcerpts returns the text around each deepEscape, with a single level of escapes.
func deepEscapeExcerpts(data []byte) []string {
	var offsets []int
	for end := 0; ; {
		// bytes.Index would stop at each backslash, and quoted source code has several times more of those.
		distance := bytes.IndexByte(data[end:], 'u')
		if distance < 0 {
			break
		}
		end += distance + 1
		if end >= len(deepEscape) && string(data[end-len(deepEscape):end]) == deepEscape {
			offsets = append(offsets, end)
		}
	}

	excerpts := excerptsAround(data, offsets)
	for i, excerpt := range excerpts {
		excerpts[i] = escapePrefix.ReplaceAllLiteralString(excerpt, `\u`)
	}
	return excerpts
}

// excerptsAround returns the text around each of the ascending offsets. Excerpts that would overlap are merged.
func excerptsAround[Text string | []byte](text Text, offsets []int) []string {
	var excerpts []string
	for i := 0; i < len(offsets); i++ {
		start := max(offsets[i]-excerptMarginBytes, 0)
		for i+1 < len(offsets) && offsets[i+1]-offsets[i] <= 2*excerptMarginBytes {
			i++
		}
		end := min(offsets[i]+excerptMarginBytes, len(text))
		if start < end {
			excerpts = append(excerpts, string(text[start:end]))
		}
	}
	return excerpts
}
