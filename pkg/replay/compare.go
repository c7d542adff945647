/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// movedLabelShare is how much a label has changed if only its rank is different.
	movedLabelShare = 0.5
	// reorderedTextShare is how much a text has changed at least, as when its words only moved.
	reorderedTextShare = 0.1
)

// Comparer compares two responses by their meaning. Two values are compared as the first of these kinds that both are,
// and are equivalent under its condition:
//
//	embeddings     the angle between them is small
//	numbers        integers are equal, because they may be IDs; others are within the tolerance
//	tool calls     the names and arguments are the same, in any order
//	ranked labels  the ranks are the same, and the scores are within the tolerance
//	named outputs  those with the same name are equivalent, in any order
//	lists          the elements are equivalent
//	objects        the fields are equivalent, in any order
//	texts          the words are the same
//
// A value that was redacted in the recorded response is not compared.
type Comparer struct {
	// Tolerance is the relative difference up to which floating-point numbers are equal, from 0 to 1.
	Tolerance float64
	// IgnoredFields are the dotted paths of JSON fields that are not compared, such as request.id.
	IgnoredFields []string
}

// Difference describes how two responses differ.
type Difference struct {
	// Share is how much of the response changed, from 0 for equivalent responses to 1.
	Share float64
	// MaxRelativeError is the largest relative difference between two floating-point numbers, from 0 to 1. It includes
	// those within the tolerance.
	MaxRelativeError float64
	// Fields are the sorted, dotted paths of the JSON fields that changed.
	Fields []string
	// IsRedacted is true if redaction left nothing to compare.
	IsRedacted bool
}

// Compare compares the responses of two exchanges that have the same request.
func (c Comparer) Compare(recorded, replayed *table.Exchange) Difference {
	if recorded.Response == replayed.Response && bytes.Equal(recorded.ResponseBinary, replayed.ResponseBinary) {
		return Difference{}
	}
	state := comparison{Comparer: c}
	state.compareValues("", responseValue(recorded), responseValue(replayed))
	return Difference{
		Share:            state.changed / float64(max(state.compared, 1)),
		MaxRelativeError: state.maxRelativeError,
		Fields:           slices.Sorted(maps.Keys(state.changedFields)),
		IsRedacted:       state.hasRedactedValue && state.compared == 0,
	}
}

// responseValue returns the part of a response that is compared, as a tree of JSON values and toolCalls.
func responseValue(x *table.Exchange) any {
	decoder := x.Decoder()
	body := x.ResponseBody()
	// KServe's logger does not report the path, so only the body can tell a chat.
	hasMessages := x.Path == "" && len(decoder.DecodeResponse(body).Messages) > 0
	if hasMessages || generatesText(decoder) {
		text, calls := splitToolCalls(x.Output)
		return []any{text, calls}
	}
	return decoder.ResponseValue(body)
}

func generatesText(decoder payload.Decoder) bool {
	operation := decoder.Operation()
	return operation == payload.OperationChat || operation == payload.OperationTextCompletion
}

// toolCall is a call of a tool with its parsed arguments.
type toolCall struct {
	name      string
	arguments any
}

// splitToolCalls separates the lines of the form name(JSON) from the rest of an LLM's output.
func splitToolCalls(output string) (text string, calls []toolCall) {
	var textLines []string
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		if call, isCall := parseToolCall(line); isCall {
			calls = append(calls, call)
		} else {
			textLines = append(textLines, line)
		}
	}
	return strings.Join(textLines, "\n"), calls
}

func parseToolCall(line string) (toolCall, bool) {
	line, isClosed := strings.CutSuffix(line, ")")
	name, rawArguments, isOpened := strings.Cut(line, "(")
	if !isOpened || !isClosed {
		return toolCall{}, false
	}
	arguments, isJSON := payload.JSONValue(rawArguments)
	return toolCall{name: name, arguments: arguments}, isJSON
}

// comparison walks two trees, and sums up how much their leaves changed.
type comparison struct {
	Comparer
	// path has the field names from the root to the current value.
	path []string

	compared         int
	changed          float64
	changedFields    map[string]bool
	maxRelativeError float64
	hasRedactedValue bool
}

// record counts one leaf, which changed by a share from 0 to 1.
func (c *comparison) record(share float64) {
	c.compared++
	c.changed += share
	if share > 0 && len(c.path) > 0 {
		if c.changedFields == nil {
			c.changedFields = make(map[string]bool)
		}
		c.changedFields[strings.Join(c.path, ".")] = true
	}
}

func (c *comparison) recordEqual(isEqual bool) {
	if isEqual {
		c.record(0)
	} else {
		c.record(1)
	}
}

// recordUnpaired counts the elements that only the longer of two lists has.
func (c *comparison) recordUnpaired(lengthA, lengthB int) {
	for range max(lengthA, lengthB) - min(lengthA, lengthB) {
		c.record(1)
	}
}

// compareValues compares a recorded value a with a new value b. field is the name of the field that holds them, or that
// holds the list of which they are elements.
func (c *comparison) compareValues(field string, a, b any) {
	if a == any(table.RedactedValue) {
		c.hasRedactedValue = true
		return
	}
	if strings.HasPrefix(field, "embedding") && compareAs(a, b, asEmbedding, c.compareEmbeddings) {
		return
	}
	isCompared := compareAs(a, b, asNumbers, c.compareNumbers) ||
		compareAs(a, b, asType[[]toolCall], c.compareToolCalls) ||
		compareAs(a, b, asRankedLabels, c.compareRankedLabels) ||
		field == "outputs" && compareAs(a, b, asNamedOutputs, c.compareNamedOutputs) ||
		compareAs(a, b, asType[[]any], func(a, b []any) { c.compareLists(field, a, b) }) ||
		compareAs(a, b, asType[map[string]any], c.compareObjects) ||
		compareAs(a, b, asType[string], c.compareTexts) ||
		compareAs(a, b, asType[bool], func(a, b bool) { c.recordEqual(a == b) })
	if !isCompared {
		c.recordEqual(a == nil && b == nil)
	}
}

// compareAs calls compare if both values can be converted, and reports whether it did.
func compareAs[T any](a, b any, convert func(any) (T, bool), compare func(a, b T)) bool {
	convertedA, ok := convert(a)
	if !ok {
		return false
	}
	convertedB, ok := convert(b)
	if !ok {
		return false
	}
	compare(convertedA, convertedB)
	return true
}

func asType[T any](value any) (T, bool) {
	converted, ok := value.(T)
	return converted, ok
}

func (c *comparison) compareObjects(a, b map[string]any) {
	for _, field := range sortedUnion(a, b) {
		c.path = append(c.path, field)
		valueA, isInA := a[field]
		valueB, isInB := b[field]
		switch {
		case slices.Contains(c.IgnoredFields, strings.Join(c.path, ".")):
		case isInA && isInB:
			c.compareValues(field, valueA, valueB)
		default:
			c.record(1)
		}
		c.path = c.path[:len(c.path)-1]
	}
}

// sortedUnion returns the keys of both maps. Their order keeps the sums of floats reproducible.
func sortedUnion[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (c *comparison) compareLists(field string, a, b []any) {
	for i := range min(len(a), len(b)) {
		c.compareValues(field, a[i], b[i])
	}
	c.recordUnpaired(len(a), len(b))
}

// compareToolCalls pairs each recorded call with an equal new one. Arguments have no tolerance.
func (c *comparison) compareToolCalls(a, b []toolCall) {
	unmatched := slices.Clone(b)
	for _, call := range a {
		index := slices.IndexFunc(unmatched, call.isEquivalent)
		c.recordEqual(index >= 0)
		if index >= 0 {
			unmatched = slices.Delete(unmatched, index, index+1)
		}
	}
	for range len(b) - len(a) {
		c.record(1)
	}
}

func (t toolCall) isEquivalent(other toolCall) bool {
	var exact comparison
	exact.compareValues("", t.name, other.name)
	exact.compareValues("", t.arguments, other.arguments)
	return exact.changed == 0
}

// keyedElement is an element of a list in which each element has a unique name.
type keyedElement struct {
	index int
	value any
}

// keyedList maps the names of a list's elements to the elements.
type keyedList map[string]keyedElement

// asRankedLabels accepts a list of distinct strings, or of objects with a distinct label or class.
func asRankedLabels(value any) (keyedList, bool) {
	return asKeyedList(value, func(element any) (string, bool) {
		if label, ok := element.(string); ok {
			return label, true
		}
		if label, ok := stringField(element, "label"); ok {
			return label, true
		}
		return stringField(element, "class")
	})
}

// asNamedOutputs accepts the outputs of the Open Inference Protocol.
func asNamedOutputs(value any) (keyedList, bool) {
	return asKeyedList(value, func(element any) (string, bool) { return stringField(element, "name") })
}

func asKeyedList(value any, nameOf func(element any) (string, bool)) (keyedList, bool) {
	elements, _ := value.([]any)
	if len(elements) == 0 {
		return nil, false
	}
	list := make(keyedList)
	for index, element := range elements {
		name, hasName := nameOf(element)
		if _, isDuplicate := list[name]; isDuplicate || !hasName {
			return nil, false
		}
		list[name] = keyedElement{index: index, value: element}
	}
	return list, true
}

func stringField(object any, field string) (string, bool) {
	fields, _ := object.(map[string]any)
	return asType[string](fields[field])
}

func (c *comparison) compareRankedLabels(a, b keyedList) {
	c.compareByName(a, b, func(a, b keyedElement) {
		_, isBareLabel := a.value.(string)
		if a.index != b.index {
			c.record(movedLabelShare)
		} else if isBareLabel {
			c.record(0)
		}
		if !isBareLabel {
			c.compareValues("", a.value, b.value)
		}
	})
}

func (c *comparison) compareNamedOutputs(a, b keyedList) {
	c.compareByName(a, b, func(a, b keyedElement) { c.compareValues("", a.value, b.value) })
}

// compareByName calls compare for the elements that both lists have, and counts the others as changed.
func (c *comparison) compareByName(a, b keyedList, compare func(a, b keyedElement)) {
	for _, name := range sortedUnion(a, b) {
		elementA, isInA := a[name]
		elementB, isInB := b[name]
		if isInA && isInB {
			compare(elementA, elementB)
		} else {
			c.record(1)
		}
	}
}

// compareTexts records the Dice distance between the words of two texts.
func (c *comparison) compareTexts(a, b string) {
	wordsA := strings.Fields(a)
	wordsB := strings.Fields(b)
	if slices.Equal(wordsA, wordsB) {
		c.record(0)
		return
	}

	unmatched := make(map[string]int)
	for _, word := range wordsA {
		unmatched[word]++
	}
	common := 0
	for _, word := range wordsB {
		if unmatched[word] > 0 {
			unmatched[word]--
			common++
		}
	}
	distance := 1 - 2*float64(common)/float64(len(wordsA)+len(wordsB))
	c.record(max(distance, reorderedTextShare))
}
