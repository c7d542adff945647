/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import (
	"iter"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// A server-sent event is folded if its data has several lines, as indented JSON does. Clients join all lines up to the
// blank one that ends the event. Some servers omit that line, so lines are joined only while their JSON object is open.

const dataPrefix = "data:"

// foldedObject follows a JSON object across data lines. The zero value has seen no line.
type foldedObject struct {
	scanner jsonview.ValueScanner
	// last is the last byte so far, apart from white space.
	last byte
}

// add reads the trimmed data of a line, and reports whether the object is open after it. If not, it resets o.
func (o *foldedObject) add(data string) (isOpen bool) {
	if o.scanner.Depth == 0 && !strings.HasPrefix(data, "{") {
		return false
	}
	if _, hasEnded := o.scanner.Scan(data); hasEnded || o.scanner.InString {
		*o = foldedObject{}
		return false
	}
	if data != "" {
		o.last = data[len(data)-1]
	}
	return true
}

func (o *foldedObject) isOpen() bool { return o.scanner.Depth > 0 }

// mayContinueWith reports whether data can be the next part of the object. It keeps a truncated frame from swallowing
// the next one.
func (o *foldedObject) mayContinueWith(data string) bool {
	data = strings.TrimLeft(data, " \t")
	beginsValue := strings.HasPrefix(data, "{") || strings.HasPrefix(data, "[")
	return !beginsValue || o.last == '[' || o.last == ',' || o.last == ':'
}

var unfolder = strings.NewReplacer("\r\ndata:", "       ", "\ndata:", "      ", "\rdata:", "      ")

// unfoldedLines is lines, but yields the lines of a folded object as one. Spaces take the place of the line breaks and
// field names within it, so that all offsets stay the same.
func unfoldedLines(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		var object foldedObject
		start, end := 0, 0
		for line := range lines(text) {
			end += len(line)
			if next, isDataNext := strings.CutPrefix(text[end:], dataPrefix); isDataNext {
				if kind, data := parseLine(line); kind == lineData && object.add(data) && object.mayContinueWith(next) {
					continue
				}
			}
			if end-start > len(line) {
				line = unfolder.Replace(text[start:end])
			}
			if !yield(line) {
				return
			}
			object, start = foldedObject{}, end
		}
	}
}

// UnfoldEvents returns server-sent events with each JSON object on one line, and at the same offsets as before. It copies
// the text only if an object has several lines.
func UnfoldEvents(text string) string {
	var unfolded []byte
	start := 0
	for line := range unfoldedLines(text) {
		if !strings.HasPrefix(text[start:], line) {
			if unfolded == nil {
				unfolded = []byte(text)
			}
			copy(unfolded[start:], line)
		}
		start += len(line)
	}
	if unfolded == nil {
		return text
	}
	return jsonview.View(unfolded)
}
