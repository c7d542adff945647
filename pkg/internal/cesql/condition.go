/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cesql

import (
	"strings"

	"github.com/cloudevents/sdk-go/sql/v2/runtime"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// operatorCharacters are the characters of the grammar outside strings and words. ! occurs only in !=.
const operatorCharacters = "(),*/%+-=<>"

// ParseCondition is [Parse] for an expression that selects events. It also rejects mistakes that the SDK accepts, and
// that would silently select nothing or the wrong events.
func ParseCondition(source string) (*Expression, error) {
	if err := checkCharacters(source); err != nil {
		return nil, err
	}
	expression, err := Parse(source)
	if err != nil {
		return nil, err
	}
	return expression, expression.conditionErr
}

// checkCharacters rejects the characters that the SDK's lexer does not know. The lexer skips them, so "! EXISTS a" would
// mean "EXISTS a". It also prints them to the standard error, so this check must precede the parsing.
func checkCharacters(source string) error {
	for _, token := range Tokens(source) {
		switch text := source[token[0]:token[1]]; {
		case wordOrStringPattern.MatchString(text), strings.Contains(operatorCharacters, text):
		case strings.HasPrefix(source[token[0]:], "!="):
		case text == "'", text == `"`:
			return errSyntax
		case text == "." && decimalPattern.MatchString(source):
			return errDecimal
		default:
			return fixable.Errorf("CloudEvents SQL has no %s", text).
				WithRemedy("use NOT, AND and OR, and put text in single quotes")
		}
	}
	return nil
}

func (e *Expression) checkCondition(source string) error {
	attributes, functions := names(source)
	for _, name := range functions {
		if !isFunction(name) {
			return fixable.Errorf("CloudEvents SQL has no function %s", strings.ToUpper(name)).
				WithRemedy("use a built-in function, such as LENGTH or LOWER")
		}
	}

	// The type of the result does not depend on the values, because every attribute is a string.
	sample := &cloudevents.EventContextV1{Extensions: map[string]any{}}
	for _, name := range attributes {
		sample.Extensions[name] = "1"
	}
	value, err := e.Evaluate(cloudevents.Event{Context: sample})
	if _, isBool := value.(bool); err == nil && !isBool {
		return fixable.Errorf("must be true or false, and not a text or a number").
			WithRemedy("add a comparison, as in flagged = 'true'")
	}
	return nil
}

func isFunction(name string) bool {
	const maxArguments = 3
	for count := range maxArguments + 1 {
		if runtime.ResolveFunction(name, count) != nil {
			return true
		}
	}
	return false
}

// Matches reports whether the expression is true for an event whose extensions are all strings. An expression that
// fails does not match.
func (e *Expression) Matches(event *cloudevents.EventContextV1) bool {
	value, err := e.Evaluate(cloudevents.Event{Context: sharedExtensions{event}})
	return err == nil && value == true
}

// sharedExtensions avoids the copy of all extensions that the SDK makes for each attribute that an expression reads.
type sharedExtensions struct {
	*cloudevents.EventContextV1
}

func (s sharedExtensions) GetExtensions() map[string]any {
	return s.Extensions
}
