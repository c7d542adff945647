/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

var (
	// tagOpening matches what precedes the name of an element, and nameField the value of a field such as name or key.
	tagOpening = regexp.MustCompile(`<(\w+:)?$`)
	nameField  = regexp.MustCompile(`(?i)(name|key)[\\"']* *[:=>] *([\\"']+[\w./: -]*|[\w./ -]*)$`)
	// valueField matches the field that has the value of a pair, up to its operator.
	valueField = regexp.MustCompile(`(?i)[^a-z/](value)[\\"']* *[:=>]`)
	// pairBoundary matches what divides two pairs in YAML, in XML or in a repr.
	pairBoundary = regexp.MustCompile(`(?i)[{}()]|/>|\n[^a-z\n]*- |[^a-z/](name|key)[\\"']* *[:=>]`)
	// noArgument matches a flag that is followed by another, or that takes no argument.
	noArgument = regexp.MustCompile(`^(--(no|ask)-|\S*-stdin |\S* +(--|-[a-zA-Z]\s|[|&;>]+\s|\s))`)
)

// findDistantValue finds the value of a name that no operator follows, as in --pin 1234,
// <pin type="sim">1234</pin>, <add key="pin" value="1234"/> or {name: pin, value: 1234}.
func (a assignment) findDistantValue(text string) (_ assignment, isFound bool) {
	before := text[max(0, a.name.Start-maxNameBytes):a.name.Start]
	rest := text[a.name.End:min(len(text), a.name.End+maxLineBytes)]
	if strings.HasPrefix(a.name.In(text), "--") && strings.HasPrefix(rest, " ") {
		a.operator = a.name.End + len(rest) - len(strings.TrimLeft(rest, " ")) - 1
		return a, !noArgument.MatchString(text[a.name.Start : a.name.End+len(rest)])
	}
	isElement := strings.TrimRight(before, "<:") != before && tagOpening.MatchString(before)
	var field []int
	if lower := strings.ToLower(before); strings.Contains(lower, "name") || strings.Contains(lower, "key") {
		field = nameField.FindStringIndex(before)
	}
	if !isElement && field == nil {
		return a, false
	}
	tag, content, isTag := strings.Cut(rest, ">")
	isTag = isTag && strings.Contains(before, "<") && !strings.Contains(tag, "<") && !strings.HasSuffix(tag, "/")
	if isTag && len(findValueFields(tag)) == 0 && !strings.HasPrefix(strings.TrimSpace(content), "<value") {
		a.operator = a.name.End + len(tag)
		return a, true
	}
	// The value may come after the name, or before it.
	at := func(start int, match []int) assignment {
		return assignment{name: payload.Span{Start: start + match[2], End: start + match[3]}, operator: start + match[1] - 1}
	}
	if after := findValueFields(rest); len(after) > 0 && !pairBoundary.MatchString(rest[:after[0][2]]) {
		return at(a.name.End, after[0]), true
	}
	if field != nil {
		end := a.name.Start - len(before) + field[0]
		start := max(0, end-maxLineBytes)
		if above := findValueFields(text[start:end]); len(above) > 0 {
			a = at(start, above[len(above)-1])
			return a, !pairBoundary.MatchString(text[a.operator:end])
		}
	}
	return a, false
}

func findValueFields(text string) [][]int {
	if !strings.Contains(text, "alue") && !strings.Contains(text, "ALUE") {
		return nil
	}
	return valueField.FindAllStringSubmatchIndex(text, -1)
}
