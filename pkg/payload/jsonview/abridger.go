/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"slices"
	"strings"
)

// Ellipsis is the value that an Abridger gives a long string.
const Ellipsis = "..."

// IntactLevels is the number of levels, counting the root, at which an Abridger never empties an object.
const IntactLevels = 2

const (
	maxAbridgedDepth       = 32
	maxAbridgedStringBytes = 256
	// maxAbridgedLabelBytes limits the escaped size of a string, such as a user ID, in the top two levels of the JSON.
	maxAbridgedLabelBytes = 2 << 10
	// Arrays and objects that exceed these sizes are emptied. Directly inside the root value, the limits are looser: an
	// array, such as "choices", may reach maxAbridgedObjectBytes, and an object is never emptied. Nor is the root itself.
	maxAbridgedArrayBytes  = 4 << 10
	maxAbridgedObjectBytes = 32 << 10
	// maxAbridgedVectorBytes replaces maxAbridgedArrayBytes for an array of numbers. No metadata is that long, and a
	// response has hundreds of vectors, each of which is read byte by byte up to this size.
	maxAbridgedVectorBytes = 128
	// maxAbridgedBytes limits the result. A frame that exceeds it is lost.
	maxAbridgedBytes = 128 << 10
	// maxKeptBytes replaces maxAbridgedBytes for an Abridger with KeptNames.
	maxKeptBytes = 192 << 10
	// abridgerBytes is an upper bound for the size of an Abridger without its output.
	abridgerBytes = 1 << 10
)

// Abridger shortens JSON of any size as it arrives, so that its metadata can still be read. It replaces long strings
// with "...", and empties long arrays and objects.
type Abridger struct {
	// KeptNames, if set, lets the Abridger go on beyond 128 KiB. In the top two levels, it then drops all other fields.
	KeptNames []string

	output  []byte
	scanner StringScanner
	depth   int
	// starts holds the offset in output of each open container. stringStart is the current string's offset.
	starts      [maxAbridgedDepth]int
	stringStart int
	// fieldStarts holds the offset in output of the current field of the outer containers.
	fieldStarts [IntactLevels]int
	// isSkippingString and skippedDepth are set while the rest of a string or of a container is dropped.
	isSkippingString bool
	skippedDepth     int
}

// Write abridges the next part of the JSON.
func (a *Abridger) Write(text string) {
	for i := 0; i < len(text) && !a.IsFull(); i++ {
		isDropping := a.isSkippingString || a.skippedDepth > 0
		if isDropping && a.scanner.InString && !a.scanner.isEscaped {
			i += plainStringBytes(text[i:])
		}
		c := text[i]
		wasInString := a.scanner.InString
		switch {
		case !a.scanner.Step(c):
			a.writeStructure(c)
			if c == ',' && a.skippedDepth > 0 {
				i += scalarBytes(text[i+1:])
			}
		case a.skippedDepth == 0:
			a.writeString(c, !wasInString)
		}
	}
}

// IsFull reports whether the Abridger has reached its limit, and ignores the rest of the JSON.
func (a *Abridger) IsFull() bool {
	return len(a.output) >= maxAbridgedBytes && (a.KeptNames == nil || len(a.output) >= maxKeptBytes)
}

// Bytes returns the result so far, which has at most 128 KiB, or 192 KiB with KeptNames.
func (a *Abridger) Bytes() []byte {
	return a.output
}

// MemoryBytes returns an upper bound for the memory that the Abridger holds.
func (a *Abridger) MemoryBytes() int {
	return abridgerBytes + cap(a.output)
}

func (a *Abridger) writeString(c byte, isFirst bool) {
	if isFirst {
		a.stringStart = len(a.output)
		a.isSkippingString = false
	}
	if a.isSkippingString {
		return
	}
	a.output = append(a.output, c)
	size := len(a.output) - a.stringStart
	isLongNestedString := size > maxAbridgedStringBytes && a.depth > 2
	if size > maxAbridgedLabelBytes || isLongNestedString {
		a.output = append(a.output[:a.stringStart], `"`+Ellipsis+`"`...)
		a.isSkippingString = true
	}
}

func (a *Abridger) writeStructure(c byte) {
	switch c {
	case ' ', '\t', '\r', '\n':
		return
	case '{', '[':
		a.depth++
		if a.skippedDepth == 0 {
			a.starts[a.depth-1] = len(a.output)
			a.output = append(a.output, c)
			if a.depth <= IntactLevels {
				a.fieldStarts[a.depth-1] = len(a.output)
			}
			if a.depth == maxAbridgedDepth {
				a.skippedDepth = a.depth
			}
		}
		return
	case '}', ']':
		if a.depth == a.skippedDepth {
			a.skippedDepth = 0
		}
		a.depth = max(a.depth-1, 0)
	case ',':
		if a.skippedDepth == 0 && a.isContainerTooLong() {
			a.output = a.output[:a.starts[a.depth-1]+1]
			a.skippedDepth = a.depth
		}
		if a.skippedDepth == 0 && a.depth > 0 && a.depth <= IntactLevels {
			a.endField()
			return
		}
	}
	if a.skippedDepth == 0 {
		a.output = append(a.output, c)
	}
}

// endField writes the comma after a field or an element of an outer container, or drops the field.
func (a *Abridger) endField() {
	start := &a.fieldStarts[a.depth-1]
	if len(a.output) >= maxAbridgedBytes && a.output[a.starts[a.depth-1]] == '{' {
		key, _, _ := strings.Cut(strings.TrimPrefix(View(a.output[*start:]), `"`), `"`)
		if !slices.Contains(a.KeptNames, keyName(key)) {
			a.output = a.output[:*start]
			return
		}
	}
	a.output = append(a.output, ',')
	*start = len(a.output)
}

func (a *Abridger) isContainerTooLong() bool {
	if a.depth < 2 {
		return false
	}
	start := a.starts[a.depth-1]
	size := len(a.output) - start
	isArray := a.output[start] == '['
	if a.depth == 2 {
		return isArray && size > maxAbridgedObjectBytes
	}
	isLongVector := isArray && size > maxAbridgedVectorBytes && strings.IndexByte("-0123456789", a.output[start+1]) >= 0
	isLongArray := isArray && size > maxAbridgedArrayBytes
	return size > maxAbridgedObjectBytes || isLongArray || isLongVector
}
