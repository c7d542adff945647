/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/valuetree"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// The tolerances of [DefaultComparer].
const (
	DefaultTolerance         = 0.0001
	DefaultAbsoluteTolerance = 0.0001
)

// movedLabelShare is the amount of change, from 0 to 1, for a label that only changed its rank.
const movedLabelShare = 0.5

// Comparer compares two responses by their meaning. Two values are compared as the first of these kinds that both are,
// and are equivalent under its condition:
//
//	embeddings     their cosine distance is within the tolerance, or at most 0.001
//	numbers        whole numbers are equal, because they may be labels or IDs; others are within a tolerance
//	probabilities  they are equivalent as numbers, and the same one is the greatest
//	tool calls     the names and arguments are the same, in any order
//	ranked labels  the ranks are the same, and the scores are within the tolerance
//	named outputs  those with the same name are equivalent, in any order
//	lists          the elements are equivalent
//	objects        the fields are equivalent, in any order
//	texts          the words are the same
//	binary bodies  the bytes are the same
//
// Numbers that an LLM wrote have no tolerance. A placeholder in a redacted response stands for any value.
type Comparer struct {
	// Tolerance is the relative difference up to which floating-point numbers are equal, from 0 to 1.
	Tolerance float64
	// AbsoluteTolerance is the absolute difference up to which floating-point numbers are equal. It matters near 0.
	AbsoluteTolerance float64
	// IgnoredFields are the dotted paths of JSON fields that are not compared, such as request.id.
	IgnoredFields []string
}

// DefaultComparer returns the Comparer that "sidenote replay" uses without flags.
func DefaultComparer() Comparer {
	return Comparer{Tolerance: DefaultTolerance, AbsoluteTolerance: DefaultAbsoluteTolerance}
}

// Difference describes how two responses differ.
type Difference struct {
	// Share is how much of the response changed, from 0 for equivalent responses to 1.
	Share float64
	// Severity is the kind of the most severe change.
	Severity Severity
	// Before and Now are one-line excerpts of the most severe change. They are empty for equivalent responses.
	Before, Now string
	// MaxRelativeError is the largest relative difference between two floating-point numbers, from 0 to 1. It includes
	// those within the relative tolerance, but not those within the absolute one.
	MaxRelativeError float64
	// MaxCosineDistance is the largest distance between two embeddings, from 0 to 2, even within the tolerance. It is 1
	// for a vector without a direction.
	MaxCosineDistance float64
	// Fields are the sorted, dotted paths of the JSON fields that changed.
	Fields []string
	// IsRedacted is true if a compared value was redacted. The responses may then differ even if Share is 0.
	IsRedacted bool

	// remainder describes the recorded response without its ignored fields. It is zero if none were present.
	remainder remainder
}

// Compare compares the responses of two exchanges that have the same request.
func (c Comparer) Compare(recorded, replayed *table.Exchange) Difference {
	isEqual := recorded.Response == replayed.Response && bytes.Equal(recorded.ResponseBinary, replayed.ResponseBinary)
	if isEqual && !recorded.Redacted && len(c.IgnoredFields) == 0 {
		return Difference{}
	}
	state := comparison{Comparer: c, isRedactedRow: recorded.Redacted}
	state.compareResponses(recorded, replayed)
	difference := Difference{
		Severity:          state.worst.severity,
		Share:             state.changed / float64(max(state.compared, 1)),
		MaxRelativeError:  state.maxRelativeError,
		MaxCosineDistance: state.maxCosineDistance,
		Fields:            slices.Sorted(maps.Keys(state.changedFields)),
		IsRedacted:        state.hasRedactedValue,
		remainder:         state.remainder,
	}
	if difference.Share > 0 {
		difference.Before, difference.Now = state.worst.excerpts(recorded.Output, replayed.Output)
	}
	return difference
}

// compareResponses compares what an LLM has generated, or else the bodies without the server's bookkeeping. The
// result of a scoring request is its log probabilities, which only the body has.
func (c *comparison) compareResponses(a, b *table.Exchange) {
	partsA := valuetree.Generated(a.Decoder(), a.ResponseBody())
	partsB := valuetree.Generated(b.Decoder(), b.ResponseBody())
	hasGenerated := len(partsA) > 0 || len(partsB) > 0
	if hasGenerated && !llmrequest.ReadSettings(a.Decoder(), a.RequestBody()).IsScoring() {
		recorded := newGeneration(partsA, len(a.Response))
		c.compareGenerations(recorded, newGeneration(partsB, len(b.Response)))
		if c.hasIgnoredField && len(recorded.calls) == 0 {
			c.remainder = newRemainder(recorded.fields)
		}
		return
	}
	recorded := responseValue(a)
	c.compareValues("", recorded, responseValue(b))
	if c.hasIgnoredField {
		c.remainder = newRemainder(recorded)
	}
}

// binaryBody is a response that is neither text nor tensors, such as audio or an image.
type binaryBody struct {
	contentType string
	data        string
}

func (b binaryBody) String() string {
	return cmp.Or(b.contentType, "binary") + ", " + strutil.Count(len(b.data), "byte")
}

// responseValue returns the response as a tree for comparison, or as a binaryBody.
func responseValue(x *table.Exchange) any {
	value := valuetree.ResponseValue(x.Decoder(), x.ResponseBody())
	data, isString := value.(string)
	if isString && !bodyparse.IsText(jsonview.Bytes(data)) {
		return binaryBody{contentType: x.ResponseType, data: data}
	}
	return value
}

func (c *comparison) compareBinaryBodies(a, b binaryBody) {
	if a.data == b.data {
		c.recordSame()
	} else {
		c.recordChange(1, SeverityBinary, a, b)
	}
}

// comparison walks two trees, and sums up how much their leaves changed.
type comparison struct {
	Comparer
	// isRedactedRow is true if the recorded response may contain redaction placeholders.
	isRedactedRow bool
	// path lists the field names and list indexes from the root to the current value.
	path []pathElement

	compared          int
	changed           float64
	changedFields     map[string]bool
	maxRelativeError  float64
	maxCosineDistance float64
	hasRedactedValue  bool
	hasIgnoredField   bool
	remainder         remainder
	// worst is the first of the most severe changes.
	worst change
}

// pathElement is the name of a field, or else the index in a list.
type pathElement struct {
	isField bool
	field   string
	index   int
}

// descend calls compare with one more element in the path.
func (c *comparison) descend(element pathElement, compare func()) {
	c.path = append(c.path, element)
	compare()
	c.path = c.path[:len(c.path)-1]
}

// fieldPath returns the path without indexes, such as outputs.data.
func (c *comparison) fieldPath() string {
	var fields []string
	for _, element := range c.path {
		if element.isField {
			fields = append(fields, element.field)
		}
	}
	return strings.Join(fields, ".")
}

// location returns the path with indexes, such as outputs[1].data[17].
func (c *comparison) location() string {
	var location strings.Builder
	for _, element := range c.path {
		if element.isField {
			location.WriteString("." + element.field)
		} else {
			fmt.Fprintf(&location, "[%d]", element.index)
		}
	}
	return strings.TrimPrefix(location.String(), ".")
}

func (c *comparison) recordSame() {
	c.compared++
}

// recordChange records that one value changed from a to b. share is the amount of change: above 0, and at most 1.
func (c *comparison) recordChange(share float64, severity Severity, a, b any) {
	c.compared++
	c.changed += share
	c.noteSeverity(severity, a, b)
	if field := c.fieldPath(); field != "" {
		if c.changedFields == nil {
			c.changedFields = make(map[string]bool)
		}
		c.changedFields[field] = true
	}
}

// noteSeverity stores the change from a to b in c.worst if it is more severe than every earlier change.
func (c *comparison) noteSeverity(severity Severity, a, b any) {
	if severity > c.worst.severity {
		c.worst = change{severity: severity, location: c.location(), before: a, now: b}
	}
}

// compareElements calls compare for the elements at each index of both lists, and counts the others as changed.
func compareElements[T any](c *comparison, a, b []T, compare func(a, b T)) {
	for i := range max(len(a), len(b)) {
		c.descend(pathElement{index: i}, func() {
			if i < len(a) && i < len(b) {
				compare(a[i], b[i])
			} else {
				c.recordChange(1, SeverityLabel, valueAt(a, i), valueAt(b, i))
			}
		})
	}
}

// compareValues compares a recorded value a with a new value b. field is the name of the field that holds them, or that
// holds the list of which they are elements.
func (c *comparison) compareValues(field string, a, b any) {
	if c.skipRedacted(a, b) {
		return
	}
	if strings.HasPrefix(field, "embedding") {
		if a, b, ok := convertBoth(a, b, asEmbedding); ok {
			c.compareEmbeddings(a, b)
			return
		}
	}
	_, isListA := a.([]any)
	_, isListB := b.([]any)
	if isListA == isListB {
		if a, b, ok := convertBoth(a, b, asNumbers); ok {
			c.compareNumbers(a, b)
			return
		}
	}
	if a, b, ok := convertBoth(a, b, c.asIntactLabels); ok {
		c.compareRankedLabels(a, b)
		return
	}
	if field == "outputs" {
		if a, b, ok := convertBoth(a, b, asNamedOutputs); ok {
			c.compareNamedOutputs(a, b)
			return
		}
	}
	c.compareByType(field, a, b)
}

// compareByType is compareValues for values that are not numbers, ranked labels or named outputs.
func (c *comparison) compareByType(field string, a, b any) {
	if reflect.TypeOf(a) != reflect.TypeOf(b) {
		c.recordChange(1, SeverityLabel, a, b)
		return
	}
	switch typed := a.(type) {
	case []any:
		c.compareLists(field, typed, b.([]any))
	case map[string]any:
		c.compareObjects(typed, b.(map[string]any))
	case string:
		c.compareTexts(typed, b.(string))
	case binaryBody:
		c.compareBinaryBodies(typed, b.(binaryBody))
	default: // Booleans or nil.
		if a == b {
			c.recordSame()
		} else {
			c.recordChange(1, SeverityLabel, a, b)
		}
	}
}

// convertBoth converts two values, and reports whether both could be converted.
func convertBoth[T any](a, b any, convert func(any) (T, bool)) (convertedA, convertedB T, ok bool) {
	if convertedA, ok = convert(a); ok {
		convertedB, ok = convert(b)
	}
	return convertedA, convertedB, ok
}

func (c *comparison) compareObjects(a, b map[string]any) {
	for _, field := range sortedUnion(a, b) {
		c.descend(pathElement{isField: true, field: field}, func() {
			valueA, isInA := a[field]
			valueB, isInB := b[field]
			switch {
			case len(c.IgnoredFields) > 0 && slices.Contains(c.IgnoredFields, c.fieldPath()):
				c.hasIgnoredField = c.hasIgnoredField || isInA
				delete(a, field) // The rest of the recorded tree is its remainder.
			case !isInA:
				c.recordChange(1, SeverityLabel, absent{}, valueB)
			case !isInB:
				c.recordChange(1, SeverityLabel, valueA, absent{})
			case field == "data":
				c.compareData(a, b)
			default:
				c.compareValues(field, valueA, valueB)
			}
		})
	}
}

// sortedUnion returns the keys of both maps. Their order keeps the sums of floats reproducible.
func sortedUnion[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (c *comparison) compareLists(field string, a, b []any) {
	compareElements(c, a, b, func(a, b any) { c.compareValues(field, a, b) })
}

// keyedList is a list whose elements can be found by their names.
type keyedList struct {
	names   []string
	values  []any
	indexes map[string]int
}

// valueAt returns the element at an index, or absent beyond the end of the list.
func valueAt[T any](list []T, index int) any {
	if index >= len(list) {
		return absent{}
	}
	return list[index]
}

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
		return keyedList{}, false
	}
	list := keyedList{values: elements, indexes: make(map[string]int)}
	for index, element := range elements {
		name, hasName := nameOf(element)
		if _, isDuplicate := list.indexes[name]; isDuplicate || !hasName {
			return keyedList{}, false
		}
		list.names = append(list.names, name)
		list.indexes[name] = index
	}
	return list, true
}

func stringField(object any, field string) (string, bool) {
	fields, _ := object.(map[string]any)
	text, isString := fields[field].(string)
	return text, isString
}

func (c *comparison) compareRankedLabels(a, b keyedList) {
	c.compareByName(a, b, func(indexA, indexB int) {
		_, isBareLabel := a.values[indexA].(string)
		if indexA != indexB {
			c.recordDisplaced(movedLabelShare, a, b, indexA)
		} else if isBareLabel {
			c.recordSame()
		}
		if !isBareLabel {
			c.compareValues("", a.values[indexA], b.values[indexB])
		}
	})
}

func (c *comparison) compareNamedOutputs(a, b keyedList) {
	c.compareByName(a, b, func(indexA, indexB int) { c.compareValues("", a.values[indexA], b.values[indexB]) })
}

// compareByName calls compare for the elements that both lists have, and counts the others as changed.
func (c *comparison) compareByName(a, b keyedList, compare func(indexA, indexB int)) {
	for index, name := range a.names {
		c.descend(pathElement{index: index}, func() {
			if indexB, isInB := b.indexes[name]; isInB {
				compare(index, indexB)
			} else {
				c.recordDisplaced(1, a, b, index)
			}
		})
	}
	for index, name := range b.names {
		if _, isInA := a.indexes[name]; !isInA {
			c.descend(pathElement{index: index}, func() { c.recordDisplaced(1, a, b, index) })
		}
	}
}

// recordDisplaced records a label change at an index where the two lists hold differently named elements.
func (c *comparison) recordDisplaced(share float64, a, b keyedList, index int) {
	c.recordChange(share, SeverityLabel, valueAt(a.values, index), valueAt(b.values, index))
}
