/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction/internal/values"
)

// Rules are what one source, such as a binding, selects for redaction in addition to credentials.
type Rules struct {
	// Fields are the names of the fields, columns and tensors whose values are replaced.
	Fields []string
	// Values are the kinds of values that are found in text. See [Kinds].
	Values []string
	// Patterns are regular expressions whose matches are replaced, each as NAME=REGEXP.
	Patterns []string
	// Keep are exact values that Values and Patterns leave alone. They are no exception to Fields, to the rules of another
	// source, or to the masking of credentials.
	Keep []string
}

// Labels are what errors call the lists of [Rules], such as the names of flags.
type Labels struct {
	Fields, Values, Patterns, Keep string
}

// Kinds returns the kinds of values that Rules.Values may have.
func Kinds() []string {
	return values.Kinds()
}

// RuleType says which list of [Rules] has a rule.
type RuleType string

// The types of rules.
const (
	TypeField   RuleType = "field"
	TypeValue   RuleType = "value"
	TypePattern RuleType = "pattern"
	// TypeDefault is the type of the masking that needs no rule.
	TypeDefault RuleType = "default"
	// TypePseudonym is the type of an attribute of a [Pseudonymizer], and TypeKeyless its type while there is no key.
	TypePseudonym RuleType = "pseudonym"
	TypeKeyless   RuleType = "pseudonym_without_key"
)

// Rule identifies a rule. Its name comes from the settings, and never from a body: it is a field's name, a kind of
// value, or the NAME of a pattern.
type Rule struct {
	Type RuleType
	Name string
}

func newRule(ruleType RuleType, entry string) Rule {
	name, _, _ := strings.Cut(entry, "=")
	return Rule{Type: ruleType, Name: name}
}

// CredentialsRule is the rule that masks credentials by default.
var CredentialsRule = Rule{Type: TypeDefault, Name: "credentials"}

// listRules returns CredentialsRule and the rules of all sources, each once.
func listRules(sources []Rules) []Rule {
	rules := []Rule{CredentialsRule}
	isListed := map[Rule]bool{}
	add := func(ruleType RuleType, entries []string) {
		for _, entry := range entries {
			if rule := newRule(ruleType, entry); !isListed[rule] {
				isListed[rule] = true
				rules = append(rules, rule)
			}
		}
	}
	for _, source := range sources {
		add(TypeField, source.Fields)
		add(TypeValue, source.Values)
		add(TypePattern, source.Patterns)
	}
	return rules
}

// MaxPatternSize is the limit for the [PatternSize] of all patterns that apply to a service. A list of 500 names has a
// size of about 8,000.
const MaxPatternSize = 100_000

// ErrPatternsTooLarge means that patterns exceed [MaxPatternSize].
var ErrPatternsTooLarge = errors.New("the patterns are too large")

// PatternSize returns the size of patterns of the form NAME=REGEXP: about the number of their characters and operators,
// with repeats such as {100} expanded. It compiles nothing. A pattern that occurs twice counts once, and an invalid one
// counts as 0. Counting stops above [MaxPatternSize].
func PatternSize(patterns []string) int {
	size := 0
	for _, pattern := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
		if size += measurePattern(pattern); size > MaxPatternSize {
			break
		}
	}
	return size
}

// Validate returns the error that [New] would return. It is much faster for patterns that it has seen before.
func Validate(labels Labels, sources ...Rules) error {
	if err := validate(sources, labels); err != nil {
		return err
	}
	isInvalid := func(pattern string) bool { return !isValidPattern(pattern) }
	if !slices.ContainsFunc(sources, func(source Rules) bool { return slices.ContainsFunc(source.Patterns, isInvalid) }) {
		return nil
	}
	_, err := New(labels, sources...)
	return err
}

// validate checks all but the syntax of patterns, which parsing them does.
func validate(sources []Rules, labels Labels) error {
	var patterns []string
	for _, source := range sources {
		for _, kind := range source.Values {
			if !slices.Contains(Kinds(), kind) {
				return fmt.Errorf("%s: unknown kind %q: use %s, or add your own with %s",
					labels.Values, kind, strings.Join(Kinds(), ", "), labels.Patterns)
			}
		}
		if slices.Contains(source.Keep, "") {
			return fmt.Errorf("%s has an empty entry: remove it", labels.Keep)
		}
		patterns = append(patterns, source.Patterns...)
	}
	if PatternSize(patterns) > MaxPatternSize {
		return fmt.Errorf("%s: %w: with repeats such as {100} expanded, they have more than %d characters and "+
			"operators in all: write + instead of a long repeat, or shorten a list",
			labels.Patterns, ErrPatternsTooLarge, MaxPatternSize)
	}
	for _, source := range sources {
		for _, name := range source.Fields {
			if err := validateName(name, labels); err != nil {
				return err
			}
		}
	}
	return nil
}
