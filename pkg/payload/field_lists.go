/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Wildcard is the step of a path that stands for every element of a list.
const Wildcard = "*"

// maxListBytes limits the values that one path with a Wildcard selects.
const maxListBytes = 1 << 20

// HasWildcard reports whether a valid path has the step [Wildcard].
func HasWildcard(path string) bool {
	return strings.Contains(path, Wildcard)
}

// IsIndex reports whether a step of a valid path selects elements of a list.
func IsIndex(step string) bool {
	return step == Wildcard || strings.Trim(step, "0123456789") == ""
}

// listReader collects the scalars at a path with wildcards.
type listReader struct {
	isPartial bool
	// values has a comma before each.
	values []byte
}

// readList is readField for a path with wildcards.
func readList(text, path string, isPartial bool) (list string, isRead bool) {
	r := listReader{isPartial: isPartial}
	if isRead = r.read(gjson.Parse(text), strings.Split(path, ".")); !isRead || len(r.values) == 0 {
		return "", isRead
	}
	r.values[0] = '['
	return jsonview.View(append(r.values, ']')), true
}

// read collects the scalars below value, and reports whether it has seen them all.
func (r *listReader) read(value gjson.Result, steps []string) bool {
	switch {
	case len(steps) == 0, value.Str == Mask: // Redaction can replace a whole list or object.
		return r.add(value)
	case isEncodedTwice(value, steps[0]):
		return false
	case len(steps) == 1 && steps[0] == Wildcard && isVector(value.Raw):
		r.values = jsonview.AppendCompact(append(r.values, ','), value.Raw[1:len(value.Raw)-1])
		return len(r.values) <= maxListBytes
	case steps[0] == Wildcard:
		for _, element := range jsonview.Elements(value) {
			if !r.read(element, steps[1:]) {
				return false
			}
		}
	default:
		if child := jsonview.Lookup(value, steps[0]); child.Exists() {
			return r.read(child, steps[1:])
		}
	}
	if !r.isPartial || value.Type != gjson.JSON {
		return true
	}
	_, hasEnded := new(jsonview.ValueScanner).Scan(value.Raw)
	mayBeEmptied := value.Raw == "[]" || value.Raw == "{}"
	return hasEnded && !mayBeEmptied
}

// isVector reports whether a text is a whole list of only numbers and booleans, and is not empty. Such a list is copied
// at once, because gjson would convert each number.
func isVector(text string) bool {
	inner, isList := strings.CutPrefix(text, "[")
	return isList && len(text) <= maxListBytes && strings.HasSuffix(inner, "]") && !strings.ContainsAny(inner, `"[{n`) &&
		strings.TrimSpace(inner) != "]" && gjson.Valid(text)
}

func (r *listReader) add(value gjson.Result) bool {
	isShortened := r.isPartial && value.Str == jsonview.Ellipsis
	switch {
	case value.Type == gjson.JSON, isShortened:
		return false
	case value.Type == gjson.String:
		r.values = jsonview.AppendQuoted(append(r.values, ','), value.Str)
	case value.Type != gjson.Null && value.Raw != "NaN": // Python writes NaN for a missing number.
		r.values = append(append(r.values, ','), value.Raw...)
	}
	return len(r.values) <= maxListBytes
}

// listedValues yields the JSON of the scalars in a result of readList. It leaves out the repeats of strings while it
// has seen only a few, because a batch has few labels for many inputs.
func listedValues(list string) iter.Seq[string] {
	const maxLabels = 64
	return func(yield func(string) bool) {
		labels := map[string]bool{}
		for value := range jsonview.Scalars(list) {
			if value[0] == '"' && len(labels) < maxLabels {
				if labels[value] {
					continue
				}
				labels[value] = true
			}
			if !yield(value) {
				return
			}
		}
	}
}

// AnyValue reports whether any of the scalars in an entry of [FieldValues] meets a condition.
func AnyValue(path, field string, isMet func(value string) bool) bool {
	if !HasWildcard(path) {
		return isMet(field)
	}
	previous := ""
	for value := range listedValues(field) {
		if value[0] == '"' {
			value = gjson.Parse(value).Str
		}
		if value != previous && isMet(value) {
			return true
		}
		previous = value
	}
	return false
}

// Summarize returns the attribute for an entry of a response's [FieldValues], as one line. Several numbers give their
// greatest, booleans give true if any is, and strings give their distinct values, sorted and joined by spaces. ok is
// false if the values have several types, cannot be ordered, or are too many strings for an attribute.
func Summarize(path, field string) (summary string, ok bool) {
	if !HasWildcard(path) {
		return OneLine(field), true
	}
	var greatest gjson.Result
	texts := map[string]bool{}
	for value := range listedValues(field) {
		element, isFirst := gjson.Parse(value), !greatest.Exists()
		hasOtherType := element.Type != greatest.Type && (!element.IsBool() || !greatest.IsBool())
		if (!isFirst && hasOtherType) || len(texts) > jsonview.MaxLabelBytes {
			return "", false
		}
		if isFirst || element.Num > greatest.Num || element.Type == gjson.True {
			greatest = element
		}
		if element.Str == "" {
			continue
		}
		if text := OneLine(element.Str); text != "" {
			texts[text] = true
		}
	}
	if greatest.Type == gjson.String {
		return strings.Join(slices.Sorted(maps.Keys(texts)), " "), true
	}
	return greatest.Raw, true
}

// OneLine trims a text, and replaces each run of line breaks and tabs by one space.
func OneLine(text string) string {
	isBreak := func(r rune) bool { return (r >= '\t' && r <= '\r') || r == '\u0085' || r == '\u2028' || r == '\u2029' }
	return strings.Join(strings.FieldsFunc(strings.TrimSpace(text), isBreak), " ")
}
