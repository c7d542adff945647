/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import (
	"iter"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Frames yields the objects of a whole body: a document, the elements of an array, JSON lines, or the data of
// server-sent events. Their Index is their position in text. They are not validated.
func Frames(text string) iter.Seq[gjson.Result] {
	return func(yield func(gjson.Result) bool) {
		if !jsonview.StartsWithContainer(text) {
			yieldEventData(text, yield)
			return
		}
		for position := 0; ; {
			offset := strings.IndexByte(text[position:], '{')
			if offset < 0 {
				return
			}
			position += offset
			var scanner jsonview.ValueScanner
			n, _ := scanner.Scan(text[position:])
			if !yield(gjson.Result{Type: gjson.JSON, Raw: text[position : position+n], Index: position}) {
				return
			}
			position += n
		}
	}
}

func yieldEventData(text string, yield func(gjson.Result) bool) {
	end := 0
	for line := range unfoldedLines(text) {
		end += len(line)
		kind, data := parseLine(line)
		if kind == lineOther || !strings.HasPrefix(data, "{") {
			continue
		}
		frame := gjson.Result{Type: gjson.JSON, Raw: data, Index: end - len(line) + strings.IndexByte(line, '{')}
		if !strings.HasSuffix(data, "}") {
			frame.Raw += `"` // It ends a truncated string.
		}
		if kind == lineError {
			// errorPrefix is not in the original body, so shift Index to keep the offsets within data correct.
			frame.Raw = errorPrefix + data + "}"
			frame.Index -= len(errorPrefix)
		}
		if !yield(frame) {
			return
		}
	}
}

// lines is strings.Lines for server-sent events, in which a carriage return alone ends a line too.
func lines(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for line := range strings.Lines(text) {
			for line != "" {
				size := strings.IndexByte(line, '\r') + 1
				if size == 0 || line[size:] == "\n" {
					size = len(line)
				}
				if !yield(line[:size]) {
					return
				}
				line = line[size:]
			}
		}
	}
}

type lineKind int

const (
	lineOther lineKind = iota
	lineData
	// lineError is a line of the form "error: {...}", which llama.cpp sent until late 2025.
	lineError
	// lineErrorEvent is the line "event: error". The data of such an event can have any form.
	lineErrorEvent
	lineJSON
	lineRetry
	// lineIgnored is a blank line, a comment, an "id:" line, or an "event:" line other than "event: error".
	lineIgnored
)

// errorPrefix is used to rewrite a line "error: {...}" as the usual error frame, {"error":{...}}.
const errorPrefix = `{"error":`

// parseLine parses a line of server-sent events. data is empty unless the line is a frame.
func parseLine(line string) (kind lineKind, data string) {
	line = strings.TrimPrefix(line, jsonview.ByteOrderMark)
	if strings.HasPrefix(line, "{") {
		return lineJSON, strings.TrimSpace(line)
	}
	name, value, _ := strings.Cut(line, ":")
	value = strings.TrimSpace(value)
	switch strings.TrimRight(name, "\r\n") {
	case "data":
		return lineData, value
	case "error":
		if strings.HasPrefix(value, "{") {
			return lineError, value
		}
	case "retry":
		return lineRetry, ""
	case "event":
		if value == "error" {
			return lineErrorEvent, ""
		}
		return lineIgnored, ""
	case "", "id":
		return lineIgnored, ""
	}
	return lineOther, ""
}

// startsWithEvent reports whether a text begins with a field or a comment of server-sent events.
func startsWithEvent(text string) bool {
	const maxHeadBytes = 32
	head, _, _ := strings.Cut(text[:min(len(text), maxHeadBytes)], "\n")
	head, _, _ = strings.Cut(head, "\r")
	kind, _ := parseLine(head)
	return kind != lineOther && strings.Contains(head, ":")
}

// EventLine is a line of server-sent events, without its line break.
type EventLine struct {
	Span
	// Data is the value of a data line, without the one space that may follow the colon.
	Data Span
	// IsData is false for any other line. IsFraming marks those of them that say nothing, such as pings and IDs.
	IsData, IsFraming bool
}

// EventLines yields all lines of server-sent events. Unlike [Frames], it includes data that is no JSON object.
func EventLines(text string) iter.Seq[EventLine] {
	return func(yield func(EventLine) bool) {
		start := 0
		for raw := range lines(text) {
			content := strings.TrimRight(raw, "\r\n")
			end := start + len(content)
			kind, _ := parseLine(content)
			name, value, _ := strings.Cut(content, ":")
			if !yield(EventLine{
				Span: Span{start, end}, Data: Span{end - len(strings.TrimPrefix(value, " ")), end},
				IsData:    kind == lineData || name == "error",
				IsFraming: kind == lineRetry || (kind == lineIgnored && name != "event"),
			}) {
				return
			}
			start += len(raw)
		}
	}
}
