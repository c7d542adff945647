/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

// HasOnlyTextTensors reports whether an Open Inference body contains binary tensors, and all of them hold UTF-8 text.
// isReadable must accept each element, and the rest of the body. Numeric tensors do not qualify, because they may
// encode tokens or pixels.
func HasOnlyTextTensors(body []byte, isRequest bool, isReadable func(text string) bool) bool {
	if jsonview.FirstKey(body) == "" {
		message := tensor.ParseProtobuf(body, isRequest)
		if message.IsMalformed || !message.HasTensors() || hasUnknownData(message) {
			return false
		}
		_, areTexts := measureTexts(message.Tensors(), isReadable)
		return areTexts && isReadable(contents.EmbeddedStrings(body))
	}

	field := tensor.ListField(isRequest)
	header, binary := tensor.SplitBinary(body, 0)
	size, areTexts := measureTexts(tensor.FromJSON(jsonview.Parse(header).Get(field), binary), isReadable)
	return areTexts && size > 0 && size == len(binary) && isReadable(jsonview.View(header))
}

// hasUnknownData reports whether a message has an unknown field, or raw contents that belong to no tensor.
func hasUnknownData(message tensor.Protobuf) bool {
	unclaimed := message.RawCount
	for t := range message.Tensors() {
		if len(t.Contents) == 0 {
			unclaimed--
		}
	}
	return message.HasUnknownField || unclaimed > 0
}

// measureTexts reports whether every value in the tensors is UTF-8 text that isReadable accepts. If so, size is their
// total size in bytes, including each value's 4-byte length prefix.
func measureTexts(tensors iter.Seq[tensor.Tensor], isReadable func(string) bool) (size int, areTexts bool) {
	const lengthBytes = 4
	for t := range tensors {
		if t.IsMalformed() {
			return 0, false
		}
		for value := range t.Values() {
			isUTF8 := value.Kind == tensor.Bytes && bodyparse.IsText(value.Bytes) && utf8.Valid(value.Bytes)
			if !isUTF8 || !isReadable(jsonview.View(value.Bytes)) {
				return 0, false
			}
			size += lengthBytes + len(value.Bytes)
		}
	}
	return size, true
}

// HasTokenIDs reports whether JSON or an event stream contains a list or a tensor of token IDs. Log probabilities and the
// strings of tokens do not count. isLLM is as for [tokens.IsPrompt], and is assumed for an object that names its model.
func HasTokenIDs(body string, isLLM bool) bool {
	if !hasIntegerList(body) {
		return false
	}
	if strings.HasPrefix(body, "[") { // Only objects are frames.
		return hasIDs(gjson.Parse(body), isLLM, jsonview.MaxDepth)
	}
	for frame := range bodyparse.Frames(body) {
		if hasIDs(frame, isLLM, jsonview.MaxDepth) {
			return true
		}
	}
	return false
}

func hasIDs(parent gjson.Result, isLLM bool, depth int) bool {
	for key, value := range parent.ForEach {
		if value.Type != gjson.JSON || depth == 0 || !hasIntegerList(value.Raw) {
			continue
		}
		name := key.Str
		isTensor := (name == "data" || name == "contents") && strings.Contains(parent.Get("datatype").Str, "INT")
		hasOnlyIntegers := strings.Trim(value.Raw, "[]-0123456789,"+jsonview.LeadingSpace) == ""

		var isFound bool
		switch {
		case isTensor:
			isFound = tokens.IsField(parent.Get("name").Str)
		case name == "prompt" && tokens.StartsWithInteger(value): // llama.cpp also accepts IDs mixed with strings.
			isFound = true
		case !hasOnlyIntegers:
			isFound = hasIDs(value, isLLM, depth-1)
		case tokens.IsPrompt(name, true):
			isFound = tokens.IsPrompt(name, isLLM || parent.Get("model").Exists())
		default:
			isFound = (tokens.IsField(name) || tokens.IsIDList(name, value)) && !tokens.IsLogProbability(name)
		}
		if isFound {
			return true
		}
	}
	return false
}

// hasIntegerList is a fast check for a list that begins with an integer, which spares most bodies from being parsed.
func hasIntegerList(raw string) bool {
	for afterBracket := range strings.SplitSeq(raw, "[") {
		if tokens.StartsWithInteger(gjson.Result{Raw: strings.TrimPrefix(afterBracket, "-")}) {
			return true
		}
	}
	return false
}
