/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// kind is a kind of value in an answer. Two values are compared by the first kind that both are of.
type kind struct {
	name string
	// is reports whether a value under a name is of the kind.
	is func(name string, value any) bool
	// compare counts what changed.
	compare func(c *comparison, a, b any)
}

// kinds are all kinds. Two values are the same if
//
//	embeddings         their angle is small
//	numbers            they are equal if both are whole, as ids are. Measured ones may differ by the tolerance, and near 0 a little more
//	calls of tools     they have the same names and arguments, in any order
//	ranked labels      they have the same places, and scores within the tolerance
//	named outputs      those of the same name are the same, in any order
//	lists and objects  their values are the same, whatever the order of an object's members
//	texts              they have the same words
func kinds() []kind {
	return []kind{
		{"embeddings", func(name string, value any) bool { return strings.HasPrefix(name, "embedding") && vector(value) != nil }, (*comparison).embeddings},
		{"numbers", func(_ string, value any) bool { _, are := numbersIn(value); return are }, (*comparison).numbers},
		{"calls of tools", func(_ string, value any) bool { _, are := value.(calls); return are }, (*comparison).calls},
		{"ranked labels", func(_ string, value any) bool { return places(value, "label", "class") != nil }, (*comparison).ranked},
		{"named outputs", func(name string, value any) bool { return name == "outputs" && places(value, "name") != nil }, (*comparison).named},
		{"lists", func(_ string, value any) bool { _, is := value.([]any); return is }, (*comparison).lists},
		{"objects", func(_ string, value any) bool { _, is := value.(map[string]any); return is }, (*comparison).objects},
		{"texts", func(_ string, value any) bool { _, is := value.(string); return is }, (*comparison).texts},
	}
}

const (
	// near0 is the difference from which on measured numbers may be different.
	near0 = 1e-6
	// smallAngle is one minus the cosine of the greatest angle of two embeddings that are the same. Other processors give a
	// hundredth of it, and weights with 8 bits a third. With 4 bits a model is another one.
	smallAngle = 1e-3
)

// Difference says how far two answers are apart.
type Difference struct {
	// Changed is the share of the answer that changed, from 0 for the same answer to 1.
	Changed float64
	// Number is the greatest relative difference of two measured numbers in the same place, from 0 to 1.
	Number float64
	// Where are the members that changed, such as request.id. It is empty for an answer that has none.
	Where []string
	// Hidden says that the table hides all that could be compared.
	Hidden bool
}

// Rules are what a comparison doesn't look at.
type Rules struct {
	// Tolerance is the share by which measured numbers may differ and are the same.
	Tolerance float64
	// Ignore are members of answers, such as request.id.
	Ignore []string
}

// Compare compares two answers to the same request by what they are.
func (r Rules) Compare(before, now *table.Exchange) Difference {
	if before.Response != "" && before.Response == now.Response || before.Response == "" && bytes.Equal(before.ResponseBinary, now.ResponseBinary) {
		return Difference{}
	}
	c := comparison{Rules: r, kinds: kinds()}
	c.values("", read(before), read(now))
	return Difference{Changed: c.changed / max(c.of, 1), Number: c.number, Where: slices.Compact(slices.Sorted(slices.Values(c.where))), Hidden: c.hidden && c.of == 0}
}

// masked is what a table has in the place of a value that it must not keep.
const masked = "***"

// read returns the values of an answer. What tells one answer or model from another isn't there.
func read(x *table.Exchange) any {
	decoder, body := x.Decoder(), x.ResponseBody()
	// KServe's logger does not report the path.
	hasMessages := x.Path == "" && len(decoder.DecodeResponse(body).Messages) > 0
	if hasMessages || generatesText(decoder.Operation()) {
		text, tools := said(x.Output)
		return []any{text, tools}
	}
	return decoder.ResponseValue(body)
}

func generatesText(operation payload.Operation) bool {
	return operation == payload.OperationChat || operation == payload.OperationTextCompletion
}

// calls are calls of tools: the name and the arguments of each.
type calls []any

// said tells calls of tools from the text beside them.
func said(answer string) (text string, tools calls) {
	var lines []string
	for line := range strings.Lines(answer) {
		line = strings.TrimSpace(line)
		name, arguments, found := strings.Cut(strings.TrimSuffix(line, ")"), "(")
		if value, isJSON := payload.JSONValue(arguments); found && strings.HasSuffix(line, ")") && isJSON {
			tools = append(tools, []any{name, value})
		} else {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n"), tools
}

// comparison adds up what it sees: of so many values, how many changed.
type comparison struct {
	Rules
	kinds               []kind
	changed, of, number float64
	// name is that of the values that are compared. At is the way to them, and where has those that changed.
	name      string
	at, where []string
	// hidden says that a value isn't known any more.
	hidden bool
}

// count counts a value that changed by a share.
func (c *comparison) count(changed float64) {
	c.changed += changed
	c.of++
	if changed > 0 && len(c.at) > 0 {
		c.where = append(c.where, strings.Join(c.at, "."))
	}
}

// tell counts a value that is the same or isn't.
func (c *comparison) tell(same bool) {
	if same {
		c.count(0)
	} else {
		c.count(1)
	}
}

func (c *comparison) values(name string, a, b any) {
	if a == any(masked) {
		c.hidden = true
		return
	}
	for _, kind := range c.kinds {
		if kind.is(name, a) && kind.is(name, b) {
			c.name = name
			kind.compare(c, a, b)
			return
		}
	}
	isTrue, are := a.(bool)
	c.tell(are && isTrue == b || a == nil && b == nil)
}

func (c *comparison) objects(a, b any) {
	before, _ := a.(map[string]any)
	now, _ := b.(map[string]any)
	for _, name := range names(before, now) {
		c.at = append(c.at, name)
		was, had := before[name]
		is, has := now[name]
		switch {
		case slices.Contains(c.Ignore, strings.Join(c.at, ".")):
		case had && has:
			c.values(name, was, is)
		default:
			c.count(1)
		}
		c.at = c.at[:len(c.at)-1]
	}
}

// names returns the keys of two maps in their order.
func names[V any](a, b map[string]V) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)))))
}

func (c *comparison) lists(a, b any) {
	before, _ := a.([]any)
	now, _ := b.([]any)
	name := c.name
	for i := range max(len(before), len(now)) {
		if i < min(len(before), len(now)) {
			c.values(name, before[i], now[i])
		} else {
			c.count(1)
		}
	}
}

// numbers compares numbers in the same places. Two are measured if one of them has a fraction.
func (c *comparison) numbers(a, b any) {
	before, _ := numbersIn(a)
	now, _ := numbersIn(b)
	for i := range max(len(before.values), len(now.values)) {
		if i >= min(len(before.values), len(now.values)) {
			c.count(1)
			continue
		}
		if was, is := before.whole(i), now.whole(i); was != "" && is != "" {
			c.tell(was == is)
			continue
		}
		was, is := before.values[i], now.values[i]
		if was == is || was != was && is != is { // NaN is the same as itself.
			c.count(0)
			continue
		}
		difference := math.Abs(was - is)
		apart := difference / max(math.Abs(was), math.Abs(is))
		if difference <= near0 {
			apart = 0
		}
		if !(apart <= 1) { // Other signs, or one is no number.
			apart = 1
		}
		c.number = max(c.number, apart)
		if apart <= c.Tolerance {
			apart = 0
		}
		c.count(math.Ceil(apart))
	}
}

// embeddings compares vectors by their angle.
func (c *comparison) embeddings(a, b any) {
	before, now := vector(a), vector(b)
	if slices.Equal(before, now) || len(before) != len(now) {
		c.tell(len(before) == len(now))
		return
	}
	product, one, other := 0.0, 0.0, 0.0
	for i := range before {
		product += before[i] * now[i]
		one += before[i] * before[i]
		other += now[i] * now[i]
	}
	switch angle := 1 - product/math.Sqrt(one*other); {
	case angle <= smallAngle:
		c.count(0)
	case angle < 1:
		c.count(angle)
	default: // Also if one of them is all zeros, or has what is no number.
		c.count(1)
	}
}

// vector returns an embedding: numbers, or their bytes in base64.
func vector(value any) []float64 {
	if text, is := value.(string); is {
		data, err := base64.StdEncoding.DecodeString(text)
		floats := make([]float32, len(data)/4)
		if _, failed := binary.Decode(data, binary.LittleEndian, floats); err != nil || failed != nil || len(floats) == 0 {
			return nil
		}
		vector := make([]float64, len(floats))
		for i, float := range floats {
			vector[i] = float64(float)
		}
		return vector
	}
	if numbers, are := numbersIn(value); are && len(numbers.values) > 1 {
		return numbers.values
	}
	return nil
}

// calls compares calls of tools.
func (c *comparison) calls(a, b any) {
	before, _ := a.(calls)
	now, _ := b.(calls)
	left := slices.Clone(now)
	for _, call := range before {
		same := func(other any) bool {
			one := comparison{kinds: c.kinds}
			one.values("", call, other)
			return one.changed == 0
		}
		if at := slices.IndexFunc(left, same); at >= 0 {
			left = slices.Delete(left, at, at+1)
			c.count(0)
		} else {
			c.count(1)
		}
	}
	for range len(now) - len(before) {
		c.count(1)
	}
}

// places returns the places of a list's elements by their names, or nil if they have none or share one. A list of texts is one
// of labels.
func places(value any, keys ...string) map[string]int {
	list, _ := value.([]any)
	found := make(map[string]int, len(list))
	for i, element := range list {
		name, isText := element.(string)
		isText = isText && keys[0] == "label"
		members, _ := element.(map[string]any)
		for _, key := range keys {
			if text, is := members[key].(string); is && !isText {
				name, isText = text, true
			}
		}
		if _, again := found[name]; again || !isText {
			return nil
		}
		found[name] = i
	}
	if len(found) == 0 {
		return nil
	}
	return found
}

// ranked compares labels and what they have beside them. A label that has another place changed by half.
func (c *comparison) ranked(a, b any) { c.byName(a, b, 0.5, "label", "class") }

// named compares outputs with names.
func (c *comparison) named(a, b any) { c.byName(a, b, 0, "name") }

func (c *comparison) byName(a, b any, moved float64, keys ...string) {
	before, now := places(a, keys...), places(b, keys...)
	for _, name := range names(before, now) {
		was, had := before[name]
		is, has := now[name]
		if !had || !has {
			c.count(1)
			continue
		}
		one, other := a.([]any)[was], b.([]any)[is]
		_, isLabel := one.(string)
		switch {
		case moved > 0 && was != is:
			c.count(moved)
		case isLabel:
			c.count(0)
		}
		if !isLabel {
			c.values("", one, other)
		}
	}
}

// texts compares texts by their words. Those that only moved changed by a tenth.
func (c *comparison) texts(a, b any) {
	one, _ := a.(string)
	other, _ := b.(string)
	before, now := strings.Fields(one), strings.Fields(other)
	if slices.Equal(before, now) {
		c.count(0)
		return
	}
	words := make(map[string]int)
	for _, word := range before {
		words[word]++
	}
	common := 0
	for _, word := range now {
		if words[word] > 0 {
			words[word]--
			common++
		}
	}
	c.count(max(1-2*float64(common)/float64(len(before)+len(now)), 0.1))
}
