/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmrequest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Item is an element of the input or the output in OpenAI's Responses API. It shares no memory with its body.
type Item struct {
	// ID is the ID that the server gave the item. It may be empty.
	ID string
	// JSON is the item in a form that can be sent to another server. The field "id" is removed from messages,
	// reasoning, tool calls and tool results, because OpenAI would look it up. All other values are unchanged.
	JSON string
	// IsReference reports that the item only stands for the stored item with its ID.
	IsReference bool
}

func newItem(value gjson.Result) Item {
	item := Item{ID: jsonview.Label(value.Get("id")), IsReference: payload.IsItemReference(value)}
	// The items of built-in tools are not valid without their ID.
	hasOptionalID := jsonview.HasAnyField(value, "role", "call_id") || value.Get("type").Str == "reasoning"
	if item.ID == "" || item.IsReference || !hasOptionalID {
		item.JSON = strings.Clone(value.Raw)
		return item
	}
	item.JSON = strings.TrimSuffix(string(openObject(value, "id")), ",") + "}"
	return item
}

// openObject copies an object without the omitted fields and the closing brace, so that more fields can be appended.
func openObject(object gjson.Result, omitted ...string) []byte {
	result := append(make([]byte, 0, len(object.Raw)), '{')
	for name, value := range jsonview.Fields(object) {
		if !slices.Contains(omitted, name) {
			result = fmt.Appendf(jsonview.AppendQuoted(result, name), ":%s,", value.Raw)
		}
	}
	return result
}

// RefersToResponses reports whether a request to the Responses API has a previous_response_id or an item reference.
func RefersToResponses(request payload.Body) bool {
	previous := jsonview.Lookup(jsonview.Parse(request.Data), "previous_response_id")
	return !jsonview.IsEmpty(previous) || len(ItemReferences(request)) > 0
}

// ItemReferences returns the IDs of the stored items to which a request to the Responses API refers.
func ItemReferences(request payload.Body) []string {
	var ids []string
	input := jsonview.Lookup(jsonview.Parse(request.Data), "input")
	for _, item := range jsonview.Elements(jsonview.Parse(jsonview.DropRepeatedKeys(jsonview.Bytes(input.Raw)))) {
		if payload.IsItemReference(item) {
			ids = append(ids, jsonview.Label(item.Get("id")))
		}
	}
	return ids
}

// InputItems returns the input of a request to the Responses API, and the ID of the response that precedes it, if any.
// These are all that a later request inherits: instructions and tools do not carry over. isWhole is false if the body
// is not valid, or continues a conversation that the server keeps.
func InputItems(request payload.Body) (items []Item, previousID string, isWhole bool) {
	value := jsonview.Parse(jsonview.DropRepeatedKeys(request.Data))
	if !value.IsObject() || !jsonview.IsValid(value.Raw) {
		return nil, "", false
	}
	for name, field := range jsonview.Fields(value) {
		switch {
		case jsonview.IsEmpty(field):
		case name == "previous_response_id":
			if previousID = jsonview.Label(field); previousID == "" {
				return nil, "", false
			}
		case name == "input" && field.Type == gjson.String:
			items = append(items, Item{JSON: `{"role":"user","content":` + field.Raw + "}"})
		case name == "input" && field.IsArray():
			for _, element := range jsonview.Elements(field) {
				items = append(items, newItem(element))
			}
		case name == "input", name == "conversation":
			return nil, "", false
		}
	}
	return items, previousID, true
}

// OutputItems returns the output of a response of the Responses API, which may be a stream. isWhole is false unless the
// server has finished the response. If the request asked for no output, the response is whole and has no items.
func OutputItems(response payload.Body) (items []Item, isWhole bool) {
	var output []gjson.Result
	for frame := range bodyparse.Frames(jsonview.View(response.Data)) {
		switch frame.Get("type").Str {
		case "response.output_item.done":
			output = append(output, frame.Get("item"))
			continue
		case "response.completed", "response.incomplete":
			frame = frame.Get("response")
		case "":
		default:
			continue
		}
		status := frame.Get("status").Str
		isWhole = (status == "" || status == "completed" || status == "incomplete") && jsonview.IsValid(frame.Raw)
		// Some servers do not repeat the items in the final event.
		if final := frame.Get("output"); !jsonview.IsEmpty(final) {
			output = final.Array()
		}
	}
	for _, value := range output {
		if !value.IsObject() || !jsonview.IsValid(value.Raw) {
			return nil, false
		}
		items = append(items, newItem(value))
	}
	return items, isWhole
}

// WithInput returns a valid request to the Responses API with another input, and without its previous_response_id.
func WithInput(request payload.Body, items []Item) []byte {
	body := openObject(jsonview.Parse(request.Data), "input", "previous_response_id")
	body = append(body, `"input":[`...)
	for i, item := range items {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, item.JSON...)
	}
	return append(body, "]}"...)
}

// HTTPBody returns the body with which a request is sent over HTTP. A WebSocket message loses the fields that
// only a WebSocket has, and asks for a stream. Any other body is returned as it is.
func HTTPBody(body []byte) []byte {
	request := jsonview.Parse(body)
	if jsonview.Lookup(request, "type").Str != payload.ResponseCreate || !jsonview.IsValid(jsonview.View(body)) {
		return body
	}
	return append(openObject(request, "type", "stream_id", "generate", "stream"), `"stream":true}`...)
}
