/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// itemKey holds the fields that decide whether an array element extends an item from an earlier frame.
type itemKey struct {
	index      int64
	id         string
	hasEmptyID bool
	// isChoice marks an element of a list of choices, isText an element with streamed text, and isCall a piece of a tool
	// call. Such elements can extend an item from an earlier frame even if they have no "index" field.
	isChoice, isText, isCall bool
	// name is the name of the tool in a piece of a call. hasOnlyArguments marks a piece that cannot begin a call.
	name             string
	hasOnlyArguments bool
}

func parseItemKey(element gjson.Result, isDelta bool) itemKey {
	key := itemKey{index: noIndex}
	var arguments gjson.Result
	for name, value := range jsonview.Fields(element) {
		switch name {
		case "index":
			key.index = parseIndex(value)
		case "id":
			key.id = value.Str
			key.hasEmptyID = value.Raw == `""`
		case "function", "custom":
			if isDelta && value.IsObject() {
				key.name, arguments = value.Get("name").Str, jsonview.FirstField(value, "arguments", "input")
				key.isCall = arguments.Type != gjson.JSON // Ollama sends whole calls, with an object.
			}
		case "text", "thinking":
			if isDelta && value.Type != gjson.Null {
				key.isText = true
			}
		}
	}
	// An ID with empty arguments can announce a call whose name follows.
	key.hasOnlyArguments = key.isCall && key.name == "" && (arguments.Str != "" || key.id == "")
	return key
}

func parseIndex(value gjson.Result) int64 {
	if value.Type != gjson.Number {
		return noIndex
	}
	return max(value.Int(), noIndex)
}

// find returns the item in array that a streamed element with key k can extend, or nil if the element is a new item.
func (k itemKey) find(array *node) *node {
	for _, item := range slices.Backward(array.items) {
		isFirstChoice := k.isChoice && max(k.index, 0) == max(item.index, 0)
		if (k.index != noIndex || k.isChoice) && k.index != item.index && !isFirstChoice {
			continue
		}
		// Gemini's compatible API sends whole calls, each with an empty ID and no index.
		if item.kind != nodeObject || (item.index == noIndex && k.name != "") {
			return nil
		}
		name := cmp.Or(item.field("function"), item.field("custom")).field("name").stringValue()
		if k.continues(item.field("id").text(), name) {
			return item
		}
		return nil
	}
	return nil
}

// continues reports whether a streamed element with key k extends the latest item at its index. The index alone cannot
// decide, because some servers give every tool call the index 0, or none. Nor can the ID, because some give all calls
// the same one, and others give each piece a new one. So another name begins a call, and arguments without a name
// continue one. Otherwise another ID begins a call, and one without an index continues only if it has "id": "".
func (k itemKey) continues(previousID, previousName string) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	if k.hasOnlyArguments {
		return true
	}
	return !differ(k.name, previousName) && !differ(k.id, previousID) && (k.identifiesItem() || k.isText)
}

func (k itemKey) identifiesItem() bool {
	return k.index != noIndex || k.isChoice || k.hasEmptyID || k.hasOnlyArguments
}
