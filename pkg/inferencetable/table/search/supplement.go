/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// excerptMarginBytes is how much text an excerpt keeps on each side of an escape, or of a boundary between two message
// parts. Phrases up to this length are always found. Storing whole texts instead would duplicate a chat's history.
const excerptMarginBytes = 256

// Supplement returns text that a search of the raw body would miss: what [Reveal] decodes, and excerpts that rejoin
// text split over several strings, such as "Marisol" for ["Mar","isol"]. It skips a joined text equal to readable,
// which the caller stores anyway. The excerpts can share the body's memory.
func Supplement(body []byte, readable string) []string {
	var lines []string
	for _, split := range SplitTexts(body) {
		if split.Text != readable {
			lines = append(lines, excerptsAround(split.Text, split.Seams)...)
		}
		if split.IsList {
			continue
		}
		if separated, seams := separateParts(split); separated != readable {
			lines = append(lines, excerptsAround(separated, seams)...)
		}
	}
	for _, line := range lines {
		lines = append(lines, decodeEscapes(line)...)
	}
	if text, isText := readText(jsonview.View(body)); isText {
		lines = append(lines, Reveal(text)...)
	}
	return lines
}

// separateParts joins the parts of a message with line breaks, because parts may omit the space between two words.
// seams lists the offsets of the line breaks that are not already next to white space.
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

// excerptsAround returns the text around each of the ascending offsets. Excerpts that would overlap are merged.
func excerptsAround(text string, offsets []int) []string {
	var excerpts []string
	for i := 0; i < len(offsets); i++ {
		start := max(offsets[i]-excerptMarginBytes, 0)
		for i+1 < len(offsets) && offsets[i+1]-offsets[i] <= 2*excerptMarginBytes {
			i++
		}
		end := min(offsets[i]+excerptMarginBytes, len(text))
		if start < end {
			excerpts = append(excerpts, text[start:end])
		}
	}
	return excerpts
}
