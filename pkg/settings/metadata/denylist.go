/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
	"github.com/sidenote-dev/sidenote/pkg/settings/wildcard"
)

// Denylist holds wildcard patterns for the annotation keys, label keys, header names and fields whose values must not
// be added to an event. "*" matches any sequence of characters, including slashes. Matching is case-insensitive.
// The pattern *token* spares the names that are about the tokens of an LLM, such as max_tokens.
type Denylist []string

// DefaultDenylist returns the default patterns, which match kubectl's annotations and keys that suggest credentials.
func DefaultDenylist() Denylist {
	denylist := Denylist{
		"kubectl.kubernetes.io/*",
		"*password*", "*passwd*", "*passphrase*", "*pwd*",
		"*secret*", tokenPattern, "*credential*", "*private*",
		"*accesskey*", "*access-key*", "*access_key*", "*access.key*",
		"*authorization*", "*bearer*", "*cookie*", "*jwt*",
	}
	for _, suffix := range secretname.Suffixes() {
		for _, separator := range []string{"", "-", "_", "."} {
			name := strings.ReplaceAll(suffix, "_", separator)
			if _, isDenied := denylist.Match(name); !isDenied {
				denylist = append(denylist, "*"+name+"*")
			}
		}
	}
	return denylist
}

// Match reports whether key is denied, and returns the first pattern that matches it.
func (d Denylist) Match(key string) (pattern string, denied bool) {
	for _, pattern := range d {
		matches := wildcard.Match(strings.ToLower(pattern), strings.ToLower(key))
		if matches && (pattern != tokenPattern || mayNameSecretToken(key)) {
			return pattern, true
		}
	}
	return "", false
}

// MatchSource is Match for the key of a source. A denied baggage header also denies its members.
func (d Denylist) MatchSource(source Source) (pattern string, denied bool) {
	if pattern, denied = d.Match(source.Key()); !denied && source.Baggage != "" {
		return d.Match(BaggageHeader)
	}
	return pattern, denied
}

const tokenPattern = "*token*"

var (
	// wordBoundary matches what separates the words of a name, as in max_tokens and maxTokens.
	wordBoundary = regexp.MustCompile(`[^a-zA-Z0-9]+|([a-z])([A-Z])`)
	// llmTokens matches the words that count or make the tokens of an LLM, in lower case and separated by spaces.
	llmTokens = regexp.MustCompile(`\b(de)?tokeni[sz](e|ers?|ation)\b` +
		`|\b(max|min|num)( ?(new|batched|context|completion|output))? ?tokens\b` +
		`|\b(input|output|prompt|completion|total|cached|reasoning|thinking|budget|special) ?tokens\b` +
		`|\btokens? ?(count|limit|budget|per (second|minute))\b` +
		`|\b(bos|eos|pad|stop) ?tokens?\b`)
)

// mayNameSecretToken reports whether a key has the word "token" in another sense than that of an LLM.
func mayNameSecretToken(key string) bool {
	words := strings.ToLower(wordBoundary.ReplaceAllString(key, "$1 $2"))
	otherWords := llmTokens.ReplaceAllString(words, "|")
	return strings.Contains(strings.ReplaceAll(otherWords, " ", ""), "token")
}
