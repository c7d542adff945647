/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"unicode/utf8"
)

// Limits on the denied-value patterns. They bound the cost of matching, which RE2 keeps linear in the length of
// the value.
const (
	MaxDeniedValues       = 64
	MaxDeniedPatternBytes = 512
)

// DeniedValues is a list of regular expressions that detect secrets. A value that contains a match must not be
// added to an event.
type DeniedValues []*regexp.Regexp

var defaultDeniedValues = mustParseDeniedValues(
	// PEM private keys, including those on one line or with escaped newlines.
	`-----BEGIN [A-Z0-9 ]*PRIVATE KEY`,
	// Bearer tokens, as in an Authorization header.
	`(?i)\bbearer\s+[a-z0-9._~+/-]{16,}`,
	// JSON Web Tokens, signed or encrypted.
	`eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_-]*\.[A-Za-z0-9_-]{8,}`,
	// AWS.
	`\b(AKIA|ASIA|ABIA|ACCA)[A-Z0-9]{16}`,
	// Google Cloud: API keys and OAuth tokens.
	`AIza[A-Za-z0-9_-]{35}`,
	`ya29\.[A-Za-z0-9_-]{20,}`,
	// Azure Storage: account keys and shared access signatures.
	`AccountKey=[A-Za-z0-9+/]{40,}`,
	`[?&]sig=[A-Za-z0-9%+/_-]{40,}`,
	// GitHub and GitLab.
	`gh[pousr]_[A-Za-z0-9]{36,}`,
	`github_pat_[A-Za-z0-9_]{22,}`,
	`glpat-[A-Za-z0-9_-]{20,}`,
	// Slack.
	`\bxox[a-z]-[A-Za-z0-9-]{10,}`,
	// Model providers: Hugging Face, OpenAI and Anthropic.
	`\bhf_[A-Za-z0-9]{30,}`,
	`\bsk-[A-Za-z0-9_-]{32,}`,
	// Stripe.
	`\b[rs]k_live_[A-Za-z0-9]{16,}`,
)

// DefaultDeniedValues returns the default patterns, which match private keys, bearer tokens, JSON Web Tokens and
// the API keys of common providers.
func DefaultDeniedValues() DeniedValues {
	return slices.Clone(defaultDeniedValues)
}

// ParseDeniedValues compiles up to MaxDeniedValues patterns with ParseDeniedValue. The error identifies an invalid
// pattern by its 1-based position.
func ParseDeniedValues(patterns []string) (DeniedValues, error) {
	if len(patterns) > MaxDeniedValues {
		return nil, fmt.Errorf("too many patterns (%d): must have at most %d", len(patterns), MaxDeniedValues)
	}

	deniedValues := make(DeniedValues, 0, len(patterns))
	for i, pattern := range patterns {
		re, err := ParseDeniedValue(pattern)
		if err != nil {
			return nil, fmt.Errorf("pattern %d: %w", i+1, err)
		}
		deniedValues = append(deniedValues, re)
	}
	return deniedValues, nil
}

// ParseDeniedValue compiles an RE2 pattern of at most MaxDeniedPatternBytes. It rejects a pattern that matches the
// empty string, because such a pattern would deny every value.
func ParseDeniedValue(pattern string) (*regexp.Regexp, error) {
	if len(pattern) > MaxDeniedPatternBytes {
		return nil, fmt.Errorf("too long (%d bytes): must be at most %d bytes", len(pattern), MaxDeniedPatternBytes)
	}
	if !utf8.ValidString(pattern) {
		return nil, errors.New("not valid UTF-8")
	}

	re, err := regexp.Compile(pattern)
	if err != nil {
		// Report only the error code: the full error quotes the pattern, which might not be printable.
		if syntaxErr, ok := errors.AsType[*syntax.Error](err); ok {
			return nil, fmt.Errorf("invalid RE2 regular expression: %s", syntaxErr.Code)
		}
		return nil, errors.New("invalid RE2 regular expression")
	}
	if re.MatchString("") {
		return nil, errors.New("must not match the empty string, which denies every value")
	}
	return re, nil
}

func mustParseDeniedValues(patterns ...string) DeniedValues {
	deniedValues, err := ParseDeniedValues(patterns)
	if err != nil {
		panic(err)
	}
	return deniedValues
}

// Match reports whether value is denied, and returns the first pattern that matches it.
func (d DeniedValues) Match(value string) (pattern string, denied bool) {
	for _, re := range d {
		if re.MatchString(value) {
			return re.String(), true
		}
	}
	return "", false
}

// Patterns returns the regular expressions as strings.
func (d DeniedValues) Patterns() []string {
	patterns := make([]string, 0, len(d))
	for _, re := range d {
		patterns = append(patterns, re.String())
	}
	return patterns
}

// Equal reports whether two lists have the same patterns in the same order.
func (d DeniedValues) Equal(other DeniedValues) bool {
	return slices.Equal(d.Patterns(), other.Patterns())
}
