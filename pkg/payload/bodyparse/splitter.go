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
	// framingLines is server-sent events. Each data line is a frame, because some servers omit the blank line.
	framingLines
	// framingValues is JSON objects, one after the other or in an array.
	framingValues
	framingIgnored
)

// maxIdleBufferBytes is the largest buffer that is kept from one frame to the next.
const maxIdleBufferBytes = 8 << 10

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
	// pending buffers the unfinished frame. Once the frame exceeds MaxFrameBytes, abridger takes over and shortens it.
	pending  []byte
	abridger *jsonview.Abridger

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

	hasRest := text != "" || len(s.pending) > 0 || s.abridger != nil
	if isLast && hasRest {
		s.endFrame(text, Unterminated)
	} else {
		s.buffer(text)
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
	for line := range lines(text) {
		last := len(line) - 1
		if line[last] != '\n' && line[last] != '\r' {
			return line
		}
		// If a chunk ends within "\r\n", the next begins with an empty line, which means nothing.
		s.endFrame(strings.TrimSuffix(line[:last], "\r"), Whole)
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
		s.endFrame(text[:n], Whole)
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

func (s *Splitter) buffer(text string) {
	if s.abridger == nil && len(text) > s.MaxFrameBytes-len(s.pending) {
		s.abridger = &jsonview.Abridger{}
		s.abridger.Write(jsonview.View(s.pending))
		s.pending = nil
	}
	if s.abridger != nil {
		s.abridger.Write(text)
	} else {
		s.pending = append(s.pending, text...)
	}
}

// LowerLimit applies a lower MaxFrameBytes, also to the current frame.
func (s *Splitter) LowerLimit(maxFrameBytes int) {
	s.MaxFrameBytes = maxFrameBytes
	s.buffer("")
}

// endFrame delivers the current frame, whose last bytes are text.
func (s *Splitter) endFrame(text string, state FrameState) {
	if len(s.pending) > 0 || s.abridger != nil || len(text) > s.MaxFrameBytes {
		s.buffer(text)
		text = jsonview.View(s.pending)
	}
	if s.abridger != nil {
		text, state = jsonview.View(s.abridger.Bytes()), Abridged
	}

	if s.framing == framingLines {
		s.deliverLine(text, state)
	} else {
		s.Consume(text, state)
	}

	s.abridger = nil
	s.pending = s.pending[:0]
	if cap(s.pending) > maxIdleBufferBytes {
		s.pending = nil
	}
}

func (s *Splitter) deliverLine(line string, state FrameState) {
	kind, data := parseLine(line)
	switch kind {
	case lineData:
		s.HasEvents = true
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
	size := cap(s.pending)
	if s.abridger != nil {
		size += s.abridger.MemoryBytes()
	}
	return int64(size)
}
