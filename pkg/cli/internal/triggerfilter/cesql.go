/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package triggerfilter

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/cesql"
)

// The SDK's syntax tree is opaque. To decide a match without a value for every attribute, this file splits the text of
// an expression at the logical operators, and has the SDK evaluate each operand that has no varying attribute. So
// statuscode >= 500 AND team = 'ads' is Never for another team, whatever the status code.

// maxExplainedDepth bounds the work for one expression. What is nested deeper is explained as a whole.
const maxExplainedDepth = 64

// outcomes is the set of results that an expression can have. An error, such as for a missing attribute, ends the
// evaluation, so it differs from false.
type outcomes struct {
	canBeTrue, canBeFalse, canFail bool
}

// anyOutcome describes an expression on a varying attribute: it may be true, be false, or fail on a missing value.
var anyOutcome = outcomes{canBeTrue: true, canBeFalse: true, canFail: true}

// analysis is the outcomes of an expression, and the attributes that decide them.
type analysis struct {
	outcomes
	attributes []string
}

func (a analysis) explanation() Explanation {
	match := certainMatch(a.canBeTrue)
	if a.canBeTrue && (a.canBeFalse || a.canFail) {
		match = Depends
	}
	return Explanation{Match: match, Attributes: a.attributes}
}

// analyzer analyzes one expression for a set of events.
type analyzer func(Events) analysis

// newAnalyzer returns the analyzer for a valid CESQL expression, which it splits recursively at AND, OR and NOT.
func newAnalyzer(source string, depth int) analyzer {
	source = strings.TrimSpace(source)
	if depth == maxExplainedDepth {
		return newOperandAnalyzer(source)
	}

	// AND, OR and XOR share the lowest precedence, and associate to the right.
	tokens := topLevelTokens(source)
	for _, token := range tokens {
		operator := strings.ToLower(source[token[0]:token[1]])
		if operator == "and" || operator == "or" {
			left := newAnalyzer(source[:token[0]], depth+1)
			right := newAnalyzer(source[token[1]:], depth+1)
			return func(events Events) analysis { return combine(operator, left(events), right(events)) }
		}
		if operator == "xor" {
			return newOperandAnalyzer(source)
		}
	}

	isGroup := len(tokens) == 2 && source[0] == '('
	if isGroup {
		return newAnalyzer(source[1:len(source)-1], depth+1)
	}
	isNegatedGroup := len(tokens) == 3 && strings.EqualFold(source[:tokens[0][1]], "not") && source[tokens[1][0]] == '('
	if !isNegatedGroup {
		return newOperandAnalyzer(source)
	}
	operand := newAnalyzer(source[tokens[1][0]:], depth+1)
	return func(events Events) analysis {
		result := operand(events)
		result.canBeTrue, result.canBeFalse = result.canBeFalse, result.canBeTrue
		return result
	}
}

// topLevelTokens returns the start and end of each token that is not inside parentheses.
func topLevelTokens(source string) [][]int {
	var tokens [][]int
	depth := 0
	for _, token := range cesql.Tokens(source) {
		if source[token[0]] == ')' {
			depth--
		}
		if depth == 0 {
			tokens = append(tokens, token)
		}
		if source[token[0]] == '(' {
			depth++
		}
	}
	return tokens
}

// combine evaluates "and" or "or" from left to right, with a short circuit.
func combine(operator string, left, right analysis) analysis {
	result := analysis{outcomes: left.outcomes}
	reachesRight := left.canBeTrue
	if operator == "and" {
		result.canBeTrue = false
	} else {
		reachesRight = left.canBeFalse
		result.canBeFalse = false
	}

	operands := []Explanation{left.explanation()}
	if reachesRight {
		result.canBeTrue = result.canBeTrue || right.canBeTrue
		result.canBeFalse = result.canBeFalse || right.canBeFalse
		result.canFail = result.canFail || right.canFail
		operands = append(operands, right.explanation())
	}
	result.attributes = decidedBy(result.explanation().Match, operands).Attributes
	return result
}

// newOperandAnalyzer treats an expression as a whole: it can have any outcome if one of its attributes varies.
func newOperandAnalyzer(source string) analyzer {
	names := cesql.Attributes(source)
	// Append AND TRUE to cast the operand to a boolean, as the operator around it would have done.
	expression, err := cesql.Parse("(" + source + ") AND TRUE")
	return func(events Events) analysis {
		if err != nil || slices.ContainsFunc(names, events.varies) {
			return analysis{anyOutcome, names}
		}
		value, err := expression.Evaluate(events.sample())
		if err != nil {
			return analysis{outcomes{canFail: true}, names}
		}
		return analysis{outcomes{canBeTrue: value == true, canBeFalse: value == false}, names}
	}
}
