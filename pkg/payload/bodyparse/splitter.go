/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// FrameState says how a frame was received.
type FrameState int

const (
	// Whole is a complete frame, which ended with its delimiter.
	Whole FrameState = iota
	// Unterminated is the rest of a body after its last delimiter. It may be whole or truncated.
	Unterminated
	// Abridged exceeded the frame limit, and has lost its long strings and arrays.
	Abridged
)

// framing is how the frames of a body are delimited. The first byte decides, because content types are unreliable.
type framing int

const (
	framingUndecided framing = iota
	// framingLines is server-sent events. Each data line is a frame, unless it is a part of a folded object.
	framingLines
	// framingValues is JSON objects, one after the other or in an array.
	framingValues
	framingIgnored
)

// Splitter splits chunks into frames. It copies only a frame that spans chunks.
type Splitter struct {
	// Consume receives the data of each frame, which is only valid during the call.
	Consume func(data string, state FrameState)
	// EventsOnly ignores a body that is not server-sent events.
	EventsOnly bool
	// MaxFrameBytes is the size above which a frame is Abridged.
	MaxFrameBytes int

	framing framing
	scanner jsonview.ValueScanner
	// pending has the unfinished line or value, and folded the finished data lines of object.
	pending, folded frameBuffer
	object          foldedObject
	// followsCR is true if the last chunk has ended in a carriage return, to which a line feed may belong.
	followsCR bool

	// These flags record whether the body contained SSE data, an error event, a retry field or unrecognized text.
	HasEvents, HasErrorEvent, HasRetry, HasOtherText bool
	IsArray, IsArrayOpen                             bool
}

// Write delivers the frames that a chunk completes, and after the last chunk also the rest. It does not retain chunk.
func (s *Splitter) Write(chunk []byte, isLast bool) {
	text := jsonview.View(chunk)
	if s.framing == framingUndecided {
		text = s.decideFraming(text)
	}
	switch s.framing {
	case framingLines:
		text = s.splitLines(text)
	case framingValues:
		text = s.splitValues(text)
	default:
		return
	}

	switch {
	case !isLast:
		s.pending.write(text, s.MaxFrameBytes)
	case text != "" || !s.pending.isEmpty():
		s.endFrame(text, Unterminated, true)
	default:
		s.endFolded(Unterminated)
	}
}

func (s *Splitter) decideFraming(text string) (rest string) {
	for text != "" && strings.IndexByte(jsonview.LeadingSpace, text[0]) >= 0 {
		text = text[1:]
	}
	if text == "" {
		return ""
	}
	const eventInitials = "deir:" // data, event or error, id, retry, and a comment.
	switch {
	case s.EventsOnly && strings.IndexByte(eventInitials, text[0]) < 0:
		s.framing = framingIgnored
	case text[0] == '[':
		s.framing = framingValues
		s.IsArray, s.IsArrayOpen = true, true
		return text[1:]
	case text[0] == '{':
		s.framing = framingValues
	default:
		s.framing = framingLines
	}
	return text
}

func (s *Splitter) splitLines(text string) (rest string) {
	if text == "" {
		return ""
	}
	if rest = text; s.followsCR {
		rest = strings.TrimPrefix(text, "\n")
	}
	s.followsCR = text[len(text)-1] == '\r'
	for line := range lines(rest) {
		last := len(line) - 1
		if line[last] != '\n' && line[last] != '\r' {
			return line
		}
		rest = rest[len(line):]
		isBlankLineNext := rest != "" && (rest[0] == '\n' || rest[0] == '\r')
		s.endFrame(strings.TrimSuffix(line[:last], "\r"), Whole, isBlankLineNext)
	}
	return ""
}

func (s *Splitter) splitValues(text string) (rest string) {
	for text != "" {
		if s.scanner.Depth == 0 && text[0] != '{' {
			s.skipDelimiter(text[0])
			text = text[1:]
			continue
		}
		n, hasEnded := s.scanner.Scan(text)
		if !hasEnded {
			return text
		}
		s.endFrame(text[:n], Whole, true)
		text = text[n:]
	}
	return ""
}

func (s *Splitter) skipDelimiter(c byte) {
	switch {
	case c <= ' ', c == ',':
	case c == ']' && s.IsArrayOpen:
		s.IsArrayOpen = false
	case !s.HasOtherText:
		s.HasOtherText = true
		s.Consume("", Whole)
	}
}

// LowerLimit applies a lower MaxFrameBytes, also to the current frame.
func (s *Splitter) LowerLimit(maxFrameBytes int) {
	s.MaxFrameBytes = maxFrameBytes
	s.pending.write("", maxFrameBytes)
	s.folded.write("", maxFrameBytes)
}

// endFrame delivers the current line or value, whose last bytes are text. endsEvent is true if no data line of the same
// event can follow.
func (s *Splitter) endFrame(text string, state FrameState, endsEvent bool) {
	if !s.pending.isEmpty() || len(text) > s.MaxFrameBytes {
		s.pending.write(text, s.MaxFrameBytes)
		text, state = s.pending.frame(state)
	}
	if s.framing == framingLines {
		s.deliverLine(text, state, endsEvent)
	} else {
		s.Consume(text, state)
	}
	s.pending.reset()
}

// fold buffers the data of a line if it is a part of an object with several lines, and reports whether it is.
func (s *Splitter) fold(data string, state FrameState, endsEvent bool) bool {
	isContinued := s.object.isOpen()
	// The usual line is a whole event, and needs no scan.
	isOpen := (isContinued || !endsEvent) && s.object.add(data)
	if !isContinued && !isOpen {
		return false
	}
	if isContinued {
		s.folded.write("\n", s.MaxFrameBytes)
	}
	if state == Abridged {
		s.folded.abridge()
	}
	s.folded.write(data, s.MaxFrameBytes)
	if !isOpen || endsEvent {
		s.endFolded(state)
	}
	return true
}

// endFolded delivers the lines that fold has buffered, if there are any.
func (s *Splitter) endFolded(state FrameState) {
	if !s.folded.isEmpty() {
		s.Consume(s.folded.frame(state))
		s.folded.reset()
		s.object = foldedObject{}
	}
}

func (s *Splitter) deliverLine(line string, state FrameState, endsEvent bool) {
	kind, data := parseLine(line)
	if s.object.isOpen() && (kind != lineData || !s.object.mayContinueWith(data)) {
		if state == Unterminated {
			s.endFolded(Unterminated)
		} else {
			s.endFolded(Whole)
		}
	}
	switch kind {
	case lineData:
		s.HasEvents = true
		if s.fold(data, state, endsEvent) {
			return
		}
	case lineError:
		s.HasEvents = true
		data = errorPrefix + data + "}"
	case lineErrorEvent:
		s.HasErrorEvent = true
	case lineRetry:
		s.HasRetry = true
	case lineOther:
		isTruncatedField := state == Unterminated && isFieldNamePrefix(line)
		s.HasOtherText = s.HasOtherText || !isTruncatedField
	}
	if data != "" {
		s.Consume(data, state)
	}
}

// isFieldNamePrefix reports whether text is the beginning of the name of a field in server-sent events.
func isFieldNamePrefix(text string) bool {
	return slices.ContainsFunc([]string{"data", "event", "error", "id", "retry"}, func(name string) bool {
		return strings.HasPrefix(name, text)
	})
}

// IsBlank reports whether the body has had only white space so far.
func (s *Splitter) IsBlank() bool {
	return s.framing == framingUndecided
}

// MemoryBytes returns the size of the buffers for the current frame.
func (s *Splitter) MemoryBytes() int64 {
	return int64(s.pending.memoryBytes() + s.folded.memoryBytes())
}
