/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// name is what follows from the name of a field and that of its object, whatever the value is.
type name struct {
	text  string
	label *Label
	// isHarmless is true if the name itself is known to need no edit.
	isHarmless bool
	// isValueField, isToolList and isSchema cache the functions of those names. isIndex is true for a number.
	isValueField, isToolList, isSchema, isIndex bool
	// describesTensor is true for a field of a tensor that stays. needsOutline is true if other fields decide about a scalar.
	describesTensor, needsOutline bool
	// mayBeToken and mayListTokens rule out hasTokens for a number and for a container.
	mayBeToken, mayListTokens bool

	// firstField and nextField are the names that came first within this one and after it, the last time. The records of a
	// batch repeat their names in order, so this spares most of them the map.
	firstField, nextField *name
	isCached              bool
}

type nameKey struct {
	parent *name
	text   string
}

// nameCache holds the first names of a body.
type nameCache struct {
	// top is the parent of the fields at the top level.
	top   name
	known map[nameKey]*name
}

// fieldName returns the name of a field. previous is that of the field before it, or nil.
func (p *pass) fieldName(parent, previous *name, text string) *name {
	expected := &parent.firstField
	if previous != nil {
		expected = &previous.nextField
	}
	if *expected != nil && (*expected).text == text {
		return *expected
	}
	n := p.lookUpName(parent, text)
	if n.isCached {
		*expected = n
	}
	return n
}

func (p *pass) lookUpName(parent *name, text string) *name {
	const maxCached, maxCachedBytes = 2048, 128

	if n := p.names.known[nameKey{parent, text}]; n != nil {
		return n
	}
	isCached := len(p.names.known) < maxCached && len(text) <= maxCachedBytes && !p.sparesNames
	if isCached {
		text = strings.Clone(text) // It may be in a buffer that is used again.
	}
	n := &name{
		isCached:      isCached,
		text:          text,
		label:         p.Matcher.Label(clipName(parent.text), text),
		isHarmless:    p.isMasking || (isCached && len(p.read(text, origin{nesting: maxNesting})) == 0),
		isValueField:  isValueField(text),
		isToolList:    payload.IsToolList(text),
		isSchema:      payload.IsSchemaField(text),
		isIndex:       strings.Trim(text, "0123456789") == "",
		mayBeToken:    !p.isMasking && mayBeToken(text),
		mayListTokens: !p.isMasking && mayListTokens(text),
	}
	n.describesTensor = text == "name" || text == "shape" || text == "datatype"
	n.needsOutline = n.describesTensor || n.isValueField
	if isCached {
		if p.names.known == nil {
			p.names.known = map[nameKey]*name{}
		}
		p.names.known[nameKey{parent, n.text}] = n
	}
	return n
}

// label returns the label of a column, a tensor or anything else whose name has no parent.
func (p *pass) label(text string) *Label {
	return p.Matcher.Label("", text)
}

// clipName returns at most the last 128 bytes of a name. An object's name is scanned again for each of its fields, so
// names of unlimited length would take quadratic time.
func clipName(name string) string {
	const maxNameBytes = 128
	return name[max(0, len(name)-maxNameBytes):]
}
