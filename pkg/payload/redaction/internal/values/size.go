/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"errors"
	"regexp/syntax"
	"strings"
)

// unicodeClassSize is what a class such as \pL adds to a pattern's size. Its table is shared by its repeats.
const unicodeClassSize = 50

// PatternSize returns about the number of instructions that a pattern of the form NAME=REGEXP compiles to, or some
// number above limit. It is 0 for an invalid pattern.
func PatternSize(pattern string, limit int) int {
	_, expr, _ := strings.Cut(pattern, "=")
	// The parser copies a table of several KiB for each such class, so they are counted before it runs.
	size := unicodeClassSize * (strings.Count(expr, `\p`) + strings.Count(expr, `\P`))
	if size > limit {
		return size
	}
	tree, err := syntax.Parse(expr, syntax.Perl)
	if syntaxErr, ok := errors.AsType[*syntax.Error](err); ok && syntaxErr.Code == syntax.ErrLarge {
		return limit + 1
	}
	if err != nil {
		return 0
	}
	return size + expandedSize(tree)
}

// expandedSize cannot overflow, because the parser limits nested repeats to a product of 1,000.
func expandedSize(node *syntax.Regexp) int {
	if node.Op == syntax.OpLiteral {
		return len(node.Rune)
	}
	size := 0
	for _, sub := range node.Sub {
		size += expandedSize(sub)
	}
	switch node.Op {
	case syntax.OpConcat:
		return size
	case syntax.OpAlternate:
		return size + len(node.Sub) - 1
	case syntax.OpRepeat:
		optional := max(node.Max-node.Min, 0)
		return size*max(node.Min+optional, 1) + optional
	}
	return size + 1
}
