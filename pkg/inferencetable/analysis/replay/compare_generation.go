/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/valuetree"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// otherArgumentsShare is the amount of change, from 0 to 1, for a call of the same tool with different arguments.
const otherArgumentsShare = 0.5

// generation is the output of an LLM.
type generation struct {
	text string
	// fields is the text parsed as a JSON object, or nil if it is not one.
	fields map[string]any
	calls  []toolCall
}

// toolCall is a call of a tool with its parsed arguments.
type toolCall struct {
	name      string
	arguments any
	// line is the call formatted as text, for excerpts.
	line string
}

func newGeneration(parts []llm.Part, bodyBytes int) generation {
	parser := valuetree.NewParser(bodyBytes)
	var texts []string
	var calls []toolCall
	for _, part := range parts {
		if part.Kind != llm.PartToolCall {
			texts = append(texts, part.Text)
			continue
		}
		arguments, isJSON := parser.ParseJSON(part.Text)
		if !isJSON {
			arguments = part.Text
		}
		calls = append(calls, toolCall{name: part.ToolName, arguments: arguments, line: part.String()})
	}
	text := strings.TrimSpace(strings.Join(texts, "\n"))
	var fields map[string]any
	if strings.HasPrefix(text, "{") {
		value, _ := parser.ParseJSON(text)
		fields, _ = value.(map[string]any)
	}
	return generation{text: text, fields: fields, calls: calls}
}

func (c *comparison) compareGenerations(a, b generation) {
	// Numbers from an LLM are amounts and IDs, and must match exactly. The tolerances need not be restored, because c
	// compares nothing else afterwards.
	c.Tolerance = 0
	c.AbsoluteTolerance = 0

	if a.fields != nil && b.fields != nil {
		c.compareObjects(a.fields, b.fields)
	} else {
		c.compareValues("", a.text, b.text)
	}
	c.compareToolCalls(a.calls, b.calls)

	switch {
	case c.changed > 0 && b.isEmpty():
		c.worst.severity = SeverityEmpty
	case a.isEmpty() && c.worst.severity == SeverityLabel:
		c.worst.severity = SeverityWording
	}
}

func (g generation) isEmpty() bool {
	return g.text == "" && len(g.calls) == 0
}

// compareToolCalls pairs each recorded call with an equal new one, or else with one of the same tool. It pairs the
// remaining calls in their order.
func (c *comparison) compareToolCalls(a, b []toolCall) {
	var removed []toolCall
	added := slices.Clone(b)
	for _, call := range a {
		isEquivalent := func(other toolCall) bool {
			return c.isSameArgument(call.name, other.name) && c.isSameArgument(call.arguments, other.arguments)
		}
		if index := slices.IndexFunc(added, isEquivalent); index >= 0 {
			c.recordSame()
			added = slices.Delete(added, index, index+1)
		} else {
			removed = append(removed, call)
		}
	}
	var missing []toolCall
	for _, call := range removed {
		isSameTool := func(other toolCall) bool { return other.name == call.name }
		if index := slices.IndexFunc(added, isSameTool); index >= 0 {
			c.recordChange(otherArgumentsShare, SeverityToolCall, call, added[index])
			added = slices.Delete(added, index, index+1)
		} else {
			missing = append(missing, call)
		}
	}
	for i := range max(len(missing), len(added)) {
		c.recordChange(1, SeverityToolCall, valueAt(missing, i), valueAt(added, i))
	}
}

// isSameArgument reports whether two tool arguments are equal, apart from the order of fields and the notation of
// numbers. White space counts, because an argument may be source code.
func (c *comparison) isSameArgument(recorded, replayed any) bool {
	if c.skipRedacted(recorded, replayed) {
		return true
	}
	switch recorded := recorded.(type) {
	case []any:
		elements, isList := replayed.([]any)
		return isList && slices.EqualFunc(recorded, elements, c.isSameArgument)
	case map[string]any:
		fields, isObject := replayed.(map[string]any)
		return isObject && maps.EqualFunc(recorded, fields, c.isSameArgument)
	}
	if a, b, ok := convertBoth(recorded, replayed, asNumber); ok {
		var exact comparison
		exact.compareNumber(a, b)
		return exact.changed == 0
	}
	return recorded == replayed
}
