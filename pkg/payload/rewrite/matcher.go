/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"cmp"
	"slices"
)

// Matcher judges the values that the readers find. It numbers its rules as it likes.
type Matcher interface {
	// Label returns what a name says about its values, or nil if it says nothing. The name is that of a field, a column
	// or a tensor, or stands before a value in a text. parent is the name of a field's object, or "".
	Label(parent, name string) *Label
	// Masks returns those rules of a label that replace the whole value.
	Masks(label *Label, value Value) []int
	// FindLabelled returns the ranges of a value that are sensitive because of a label's Hint.
	FindLabelled(label *Label, value Value) []Match

	// Find returns the ranges of an unescaped text that are sensitive by their form. mayNeedLabel is false if no label's
	// Hint could reveal more.
	Find(text string) (matches []Match, mayNeedLabel bool)
	// NextName returns the first name in a text, not before from, whose Label has Rules. end is 0 if there is none.
	NextName(text string, from int) (start, end int)

	// MayMatch is a fast check that spares most texts any reading. [Rewriter.Rewrite] asks it about a text without
	// escapes or structure, and [Rewriter.Mask] about JSON. A Matcher that always says yes has the same results.
	MayMatch(text string) bool
}

// Label is what the names above a value say about it. It is immutable.
type Label struct {
	// Rules are those that select the value by name.
	Rules []int
	// Hint is the name, if it tells what a value without a clear form is, as "phone" does for 4155552671.
	Hint string
	// HintsAtNumbers is true if the Hint also applies to a value that is no string.
	HintsAtNumbers bool
}

// Value is a scalar.
type Value struct {
	Text string
	// IsString is false for the numbers and literals of JSON and of tensors. IsTruncated is true if a string lacks its end.
	IsString, IsTruncated bool
	// IsContainer is true for an object or a list. Only a [PathRewriter] passes one.
	IsContainer bool
}

// Match is a sensitive range of a text.
type Match struct {
	Start, End  int
	Replacement string
	Rule        int
}

// hasRules reports whether a label, which may be nil, selects its values by name.
func (l *Label) hasRules() bool {
	return l != nil && len(l.Rules) > 0
}

func (l *Label) hasHint() bool {
	return l != nil && l.Hint != ""
}

// coversNumbers reports whether a label can apply to a value that is no string.
func (l *Label) coversNumbers() bool {
	return l != nil && (len(l.Rules) > 0 || l.HintsAtNumbers)
}

// join returns the label of a value that has both labels, either of which may be nil. The hint of other wins.
func (l *Label) join(other *Label) *Label {
	if l == nil || other == nil || l == other {
		return cmp.Or(other, l)
	}
	rules := slices.Concat(l.Rules, other.Rules)
	slices.Sort(rules)
	hinted := other
	if other.Hint == "" {
		hinted = l
	}
	return &Label{Rules: slices.Compact(rules), Hint: hinted.Hint, HintsAtNumbers: hinted.HintsAtNumbers}
}

// withoutHint returns what the fields of an object inherit from its label.
func (l *Label) withoutHint() *Label {
	switch {
	case !l.hasRules():
		return nil
	case l.Hint == "":
		return l
	}
	return &Label{Rules: l.Rules}
}

// columns are the labels of the positions in a row. A nil *columns stands for a row without any label.
type columns struct {
	labels []*Label
	// ifUnknown has the rules of all labels. It applies to a value whose column cannot be located. all has a hint too.
	ifUnknown, all *Label
	coversNumbers  bool
}

func newColumns(labels []*Label) *columns {
	if !slices.ContainsFunc(labels, func(label *Label) bool { return label != nil }) {
		return nil
	}
	c := &columns{labels: labels}
	for _, label := range labels {
		c.ifUnknown, c.all = c.ifUnknown.join(label.withoutHint()), c.all.join(label)
		c.coversNumbers = c.coversNumbers || label.coversNumbers()
	}
	return c
}

// labelColumns returns the columns with these names.
func (p *pass) labelColumns(names []string) *columns {
	var labels []*Label
	for i, name := range names {
		label := p.label(name)
		if label != nil && labels == nil {
			labels = make([]*Label, len(names))
		}
		if label != nil {
			labels[i] = label
		}
	}
	return newColumns(labels)
}

func (c *columns) hasRules() bool {
	return c != nil && c.ifUnknown != nil
}

// unlocated returns the columns of a row in which no position is known.
func (c *columns) unlocated() *columns {
	if c == nil {
		return nil
	}
	return newColumns([]*Label{c.ifUnknown})
}

// union returns the columns of a row that c or other may describe.
func (c *columns) union(other *columns) *columns {
	switch {
	case c == nil || other == nil:
		return cmp.Or(other, c)
	case len(c.labels) == len(other.labels):
		labels := make([]*Label, len(c.labels))
		for i := range labels {
			labels[i] = c.labels[i].join(other.labels[i])
		}
		return newColumns(labels)
	case !c.hasRules():
		return other
	case !other.hasRules():
		return c
	}
	return newColumns([]*Label{c.ifUnknown.join(other.ifUnknown)})
}

// withListed returns the columns of a body that lists its own. Those replace c only if a rule selects one of them.
func (c *columns) withListed(listed *columns) *columns {
	if listed.hasRules() {
		return listed
	}
	return c.union(listed)
}

// inRow is at for a single row. If its width is wrong, any column may be at index.
func (c *columns) inRow(index, width int) *Label {
	if c != nil && width != len(c.labels) {
		return c.all
	}
	return c.at(index, width)
}

// at returns the label of the element at index, in a flat list of rows with length elements.
func (c *columns) at(index, length int) *Label {
	switch {
	case c == nil:
		return nil
	case length == len(c.labels):
		return c.labels[index]
	case length%len(c.labels) != 0:
		return c.ifUnknown
	}
	return c.labels[index%len(c.labels)]
}
