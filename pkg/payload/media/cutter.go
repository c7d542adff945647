/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package media removes pictures, documents and sound from JSON and server-sent events, and keeps the text. It knows no
// API: media is any long run of base64 within a string. On request, it removes log probabilities too.
// docs/reference/bodies.md specifies the rule.
package media

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

const (
	// MinRunChars is the shortest run of base64 that is cut. It is low because chats resend many small screenshots.
	MinRunChars = 4096
	// minLineChars and maxLineChars bound the lengths at which encoders wrap base64, such as 76 for MIME.
	minLineChars, maxLineChars = 60, 80

	notePrefix = "[bytes omitted by Sidenote: "
)

// MayContain reports whether a body that begins with head has a format from which a Cutter can remove media. Content
// types are unreliable: curl -d declares a form.
func MayContain(head []byte) bool {
	kind := bodyparse.Sniff("", head)
	return kind == bodyparse.JSON || kind == bodyparse.Events
}

// Cutter copies a body as it arrives, and replaces each run of 4096 or more base64 characters within a string by
// "[bytes omitted by Sidenote: N]", where N is the decoded size. All other bytes are unchanged. Valid JSON stays valid,
// and the output does not depend on how the body is divided into chunks.
//
// The zero value is ready to use. A Cutter is not safe for concurrent use.
type Cutter struct {
	// CutsLogProbabilities also empties each list and object whose name says that it holds log probabilities, as in
	// "logprobs":{}. The caller must then pass the whole body to Append.
	CutsLogProbabilities bool

	// skipped finds the end of the log probabilities that are being removed. Its Depth is 0 elsewhere.
	skipped  jsonview.ValueScanner
	inString bool
	run      run
	// escape is the unfinished escape sequence with which the output ends.
	escape     []byte
	savedBytes int64
}

// run is the unfinished base64 sequence at the end of the input. Only its first MinRunChars characters are buffered.
type run struct {
	// chars is the run's length without line breaks, lineChars its last line's length, and padding its count of "=".
	chars, lineChars, padding int64
	// inputBytes is the run's size in the input, including escapes. outputBytes is how much was copied to the output.
	inputBytes             int64
	outputBytes            int
	endsWithCarriageReturn bool
}

// Append appends the next chunk to out, with its media removed. out must be the result of the previous call, and grows
// by at most len(chunk), so Append(data[:0], data) works in place. A caller may stop after any chunk and append the
// remaining input unchanged: a valid body stays valid.
func (c *Cutter) Append(out, chunk []byte) []byte {
	for c.CutsLogProbabilities && len(chunk) > 0 {
		if c.skipped.Depth > 0 {
			length, hasEnded := c.skipped.Scan(jsonview.View(chunk))
			if hasEnded {
				length-- // Keep the closing bracket.
			}
			c.savedBytes += int64(length)
			chunk = chunk[length:]
		}

		bracket := bytes.IndexAny(chunk, "[{")
		if bracket < 0 {
			break
		}
		out = c.appendWithoutBase64(out, chunk[:bracket+1])
		chunk = chunk[bracket+1:]
		if !c.inString && tokens.IsLogProbability(trailingName(out[:len(out)-1])) {
			c.skipped = jsonview.ValueScanner{Depth: 1}
		}
	}
	return c.appendWithoutBase64(out, chunk)
}

// trailingName returns the name of the field whose value follows data, or "" if data does not end in a name and a colon.
func trailingName(data []byte) string {
	text, hasColon := strings.CutSuffix(strings.TrimRight(jsonview.View(data), jsonview.LeadingSpace), ":")
	text, hasQuote := strings.CutSuffix(strings.TrimRight(text, jsonview.LeadingSpace), `"`)
	if !hasColon || !hasQuote {
		return ""
	}
	return text[strings.LastIndexByte(text, '"')+1:]
}

func (c *Cutter) appendWithoutBase64(out, chunk []byte) []byte {
	for len(chunk) > 0 {
		var consumed int
		switch {
		case len(c.escape) > 0 || chunk[0] == '\\':
			out, consumed = c.appendEscape(out, chunk)
		case c.inString && isBase64[chunk[0]]:
			out, consumed = c.appendBase64(out, chunk)
		default:
			out, consumed = c.appendText(c.endRun(out), chunk)
		}
		chunk = chunk[consumed:]
	}
	return out
}

// SavedBytes returns how many bytes the Cutter has saved so far. An unfinished base64 run does not count.
func (c *Cutter) SavedBytes() int64 {
	return c.savedBytes
}

// PendingBytes returns how many bytes at the end of the output a placeholder may still replace. It is below 64 KiB.
func (c *Cutter) PendingBytes() int {
	return c.run.outputBytes + len(c.escape)
}

// appendText copies a prefix of chunk that is too short to contain a long base64 run, and does not end within a run.
// Prose thus takes one step per 4 KiB instead of one per word.
func (c *Cutter) appendText(out, chunk []byte) (_ []byte, consumed int) {
	text := chunk[:base64Length(chunk)] // This is a number or a literal, outside of strings.
	if len(text) == 0 {
		end := min(len(chunk), MinRunChars)
		for isBase64[chunk[end-1]] || chunk[end-1] == '\\' {
			end--
		}
		text = chunk[:end]
	}
	c.inString = endsInString(text, c.inString)
	return append(out, text...), len(text)
}

func (c *Cutter) appendBase64(out, chunk []byte) (_ []byte, consumed int) {
	length := base64Length(chunk)
	kept := int(min(int64(length), max(MinRunChars-c.run.chars, 0)))
	// PHP escapes "/" and .NET "+". Skipping these escapes here is several times as fast as appendEscape.
	extraBytes := 0
	for kept == 0 {
		escapeBytes := commonEscapeLength(chunk[length:])
		isPending := length+escapeBytes == len(chunk) // appendEscape ends an escape only at the next byte.
		if escapeBytes == 0 || isPending {
			break
		}
		extraBytes += escapeBytes - 1
		length += escapeBytes + base64Length(chunk[length+escapeBytes:])
	}
	c.run.addChars(chunk[:length], length-extraBytes)
	c.run.inputBytes += int64(length)
	c.run.outputBytes += kept
	return append(out, chunk[:kept]...), length
}

func (c *Cutter) appendEscape(out, chunk []byte) (_ []byte, consumed int) {
	out = out[:len(out)-len(c.escape)]
	for consumed < len(chunk) && continuesEscape(c.escape, chunk[consumed]) {
		c.escape = append(c.escape, chunk[consumed])
		consumed++
	}
	escape := c.escape
	if consumed == len(chunk) {
		return append(out, escape...), consumed
	}

	c.escape = c.escape[:0]
	isLong := c.run.chars >= MinRunChars
	if !c.inString || !c.run.tryAdd(decodeEscape(escape)) {
		return append(c.endRun(out), escape...), consumed
	}
	c.run.inputBytes += int64(len(escape))
	if isLong {
		return out, consumed
	}
	c.run.outputBytes += len(escape)
	return append(out, escape...), consumed
}

// endRun replaces a long base64 run at the end of out with a placeholder that states its decoded size.
func (c *Cutter) endRun(out []byte) []byte {
	if c.run.chars >= MinRunChars {
		note := notePrefix + strconv.FormatInt((c.run.chars-c.run.padding)*3/4, 10) + "]"
		out = append(out[:len(out)-c.run.outputBytes], note...)
		c.savedBytes += c.run.inputBytes - int64(len(note))
	}
	c.run = run{}
	return out
}

// addChars extends the run by text, which is count characters long once unescaped.
func (r *run) addChars(text []byte, count int) {
	unpadded := bytes.TrimRight(text, "=")
	if len(unpadded) > 0 {
		r.padding = 0
	}
	r.padding += int64(len(text) - len(unpadded))
	r.chars += int64(count)
	r.lineChars += int64(count)
	r.endsWithCarriageReturn = false
}

// tryAdd adds char if it continues the base64 run, and reports whether it did. A line break continues the run only
// after a line of minLineChars to maxLineChars characters, so that a list of words is not mistaken for base64.
func (r *run) tryAdd(char byte) bool {
	isFullLine := r.lineChars >= minLineChars && r.lineChars <= maxLineChars
	switch {
	case isBase64[char]:
		r.addChars([]byte{char}, 1)
	case char == '\r' && isFullLine, char == '\n' && (isFullLine || r.endsWithCarriageReturn):
		r.lineChars = 0
		r.endsWithCarriageReturn = char == '\r'
	default:
		return false
	}
	return true
}

// HasNote reports whether a text contains the placeholder that a Cutter leaves in place of removed media.
func HasNote(text string) bool {
	return strings.Contains(text, notePrefix)
}
