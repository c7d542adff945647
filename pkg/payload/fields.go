/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// FieldValues maps dotted paths into a JSON request, such as metadata.feature, to what the request has there. A string
// is unescaped, and a number or a boolean is as it was sent. A field that is absent or null has the value "". A path
// with a [Wildcard] has a JSON list of the values that are present.
//
// A path has no entry if it cannot be read: its value is an object, a list or longer than 1 KiB, or may be in a part of
// the body that is missing or in JSON that is encoded twice.
type FieldValues map[string]string

// ReadFields returns the values at the paths, in which a number selects an element of a list. Only JSON can be read.
// The caller removes any binary tensors after it.
func ReadFields(body []byte, paths []string) FieldValues {
	root := strings.TrimLeft(jsonview.View(body), jsonview.LeadingSpace)
	if !jsonview.IsValid(root) && !jsonview.IsValid(jsonview.ReplaceNonFinite(root)) {
		return FieldValues{}
	}
	return ReadValidFields(body, paths)
}

// ReadValidFields is [ReadFields] for a body that is known to be JSON. The check costs more than the fields.
func ReadValidFields(body []byte, paths []string) FieldValues {
	return readFields(body, paths, false)
}

// ReadPartialFields is [ReadFields] for what is left of a body that was too large to keep: its beginning, or a form in
// which long strings, lists and objects are shortened.
func ReadPartialFields(body []byte, paths []string) FieldValues {
	return readFields(body, paths, true)
}

func readFields(body []byte, paths []string, isPartial bool) FieldValues {
	values := make(FieldValues, len(paths))
	root := strings.TrimLeft(jsonview.View(body), jsonview.LeadingSpace)
	if isPartial && !jsonview.StartsWithContainer(root) {
		return values
	}
	for _, path := range paths {
		if value, isRead := readField(root, path, isPartial); isRead {
			values[path] = value
		}
	}
	return values
}

// ReadField returns the entry of [FieldValues] for one path in a body that may be partial, or an empty string.
func ReadField(body []byte, path string) string {
	field, isRead := ReadPartialFields(body, []string{path})[path]
	if !isRead && HasWildcard(path) { // In a whole body, an empty element has not been emptied.
		return ReadFields(body, []string{path})[path]
	}
	return field
}

func readField(text, path string, isPartial bool) (value string, isRead bool) {
	if HasWildcard(path) {
		return readList(text, path, isPartial)
	}
	field := gjson.Parse(text)
	for step := range strings.SplitSeq(path, ".") {
		if isEncodedTwice(field, step) {
			return "", false
		}
		field = jsonview.Lookup(field, step) // A valid path has no other of gjson's special characters.
	}
	if !field.Exists() {
		return "", !isPartial || isKnownAbsent(text, path)
	}

	// The end of the enclosing object follows a whole value.
	isTruncated := field.Index+len(field.Raw) == len(text)
	isShortened := isPartial && field.Str == jsonview.Ellipsis
	value = field.Raw
	if field.Type == gjson.String || field.Type == gjson.Null {
		value = field.Str
	}
	if field.Type == gjson.JSON || isTruncated || isShortened || len(value) > jsonview.MaxLabelBytes {
		return "", false
	}
	return strings.Clone(value), true
}

// isEncodedTwice reports whether a value is a string with JSON that has the next step of a path. Paths do not lead into
// strings, so the field is there but cannot be read.
func isEncodedTwice(value gjson.Result, step string) bool {
	if !jsonview.StartsWithContainer(value.Str) || !jsonview.IsValid(jsonview.ReplaceNonFinite(value.Str)) {
		return false
	}
	inner := gjson.Parse(value.Str)
	if step == Wildcard {
		return inner.IsArray()
	}
	return jsonview.Lookup(inner, step).Exists()
}

// isKnownAbsent reports whether the innermost object or list on a path is whole in a partial body.
func isKnownAbsent(text, path string) bool {
	depth := 0
	for name := range strings.SplitSeq(path, ".") {
		child := jsonview.Lookup(gjson.Parse(text), name)
		if child.Type != gjson.JSON {
			break
		}
		text = child.Raw
		depth++
	}
	_, hasEnded := new(jsonview.ValueScanner).Scan(text)
	isDeepEmptyObject := text == "{}" && depth >= jsonview.IntactLevels
	mayBeEmptied := text == "[]" || isDeepEmptyObject
	return hasEnded && !mayBeEmptied
}
