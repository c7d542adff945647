/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package cesql parses and evaluates CloudEvents SQL with the CloudEvents SDK, as a Knative Trigger does. The SDK panics
// on some expressions, and this package returns errors instead.
package cesql

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"

	sql "github.com/cloudevents/sdk-go/sql/v2"
	"github.com/cloudevents/sdk-go/sql/v2/parser"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// maxCachedExpressions bounds the memory of the cache, because the control plane sees ever new expressions.
const maxCachedExpressions = 4096

var (
	tokenPattern = regexp.MustCompile(`(?s)"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|\S`)
	wordPattern  = regexp.MustCompile(`^\w*[a-zA-Z]\w*$`)
	// wordOrStringPattern matches the beginning of a token. A single quotation mark is no string.
	wordOrStringPattern = regexp.MustCompile(`(?s)^(\w|['"].)`)
	decimalPattern      = regexp.MustCompile(`[\s<>=(-]\d+\.\d`)

	keywords = []string{"and", "or", "xor", "not", "like", "exists", "in", "true", "false"}

	errSyntax  = errors.New("must be CloudEvents SQL, such as team = 'risk'")
	errDecimal = fixable.Errorf("CloudEvents SQL compares only integers of 32 bits").WithRemedy(
		"give the attribute a scale in the logger's metadata, such as scale: 1000, and write 800 for 0.8")
	errEvaluation = errors.New("the evaluation panicked")

	parsed, _ = lru.New[string, func() (*Expression, error)](maxCachedExpressions) // The size is valid.
)

// Expression is a parsed expression. It is safe for concurrent use.
type Expression struct {
	tree sql.Expression
	// Attributes are those that the expression refers to. They must not be modified.
	Attributes []string
	// conditionErr is the error of ParseCondition.
	conditionErr error
}

// Parse parses an expression. That takes milliseconds, so it remembers the results for recent sources.
func Parse(source string) (*Expression, error) {
	result, isCached := parsed.Get(source)
	if !isCached {
		result = sync.OnceValues(func() (*Expression, error) { return parse(source) })
		if earlier, exists, _ := parsed.PeekOrAdd(source, result); exists {
			result = earlier
		}
	}
	return result()
}

func parse(source string) (expression *Expression, err error) {
	defer func() {
		if recover() == nil && err == nil {
			return
		}
		expression, err = nil, errSyntax
		if decimalPattern.MatchString(source) {
			err = errDecimal
		}
	}()
	tree, err := parser.Parse(source)
	if err != nil {
		return nil, err
	}
	expression = &Expression{tree: tree, Attributes: Attributes(source)}
	expression.conditionErr = expression.checkCondition(source)
	return expression, nil
}

// Evaluate returns the value of the expression: a bool, an int32 or a string. A missing attribute is an error.
func (e *Expression) Evaluate(event cloudevents.Event) (value any, err error) {
	defer func() {
		if recover() != nil {
			value, err = nil, errEvaluation
		}
	}()
	return e.Tree().Evaluate(event)
}

// Tree returns the SDK's expression, whose evaluation can panic.
func (e *Expression) Tree() sql.Expression {
	return e.tree
}

// Tokens returns the start and the end of each string, word and other character of an expression.
func Tokens(source string) [][]int {
	return tokenPattern.FindAllStringIndex(source, -1)
}

// Attributes returns the attributes that an expression refers to. The SDK's syntax tree is opaque, so it reads the text.
func Attributes(source string) []string {
	attributes, _ := names(source)
	return attributes
}

// names returns the attributes and the functions of an expression, in lower case.
func names(source string) (attributes, functions []string) {
	tokens := tokenPattern.FindAllString(source, -1)
	for i, token := range tokens {
		switch name := strings.ToLower(token); {
		case !wordPattern.MatchString(name), slices.Contains(keywords, name):
		case i+1 < len(tokens) && tokens[i+1] == "(":
			functions = append(functions, name)
		default:
			attributes = append(attributes, name)
		}
	}
	return attributes, functions
}
