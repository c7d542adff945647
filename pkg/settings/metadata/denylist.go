/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"cmp"
	"regexp"
	"slices"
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
	lowerKey := strings.ToLower(key)
	for _, pattern := range d {
		matches := wildcard.Match(strings.ToLower(pattern), lowerKey)
		if matches && (pattern != tokenPattern || mayNameSecretToken(key)) {
			return pattern, true
		}
	}
	return "", false
}

// MatchSource is Match for the key of a source. A denied baggage header also denies its members, and a denied element
// the wildcard that stands for it. *token* spares a source that [Source.CountsTokens].
func (d Denylist) MatchSource(source Source) (pattern string, denied bool) {
	keys := []string{source.Key(), pathSeparators.ReplaceAllString(source.Path(), "_")}
	if source.Baggage != "" {
		keys[1] = BaggageHeader
	}
	for _, pattern := range d {
		if pattern == tokenPattern && source.CountsTokens() {
			continue
		}
		if slices.ContainsFunc(keys, func(key string) bool { return key != "" && deniesKey(pattern, key, source) }) {
			return pattern, true
		}
	}
	return "", false
}

func deniesKey(pattern, key string, source Source) bool {
	if strings.Contains(source.ResponseField, "*") { // Treat all indexes alike.
		pattern = listIndex.ReplaceAllString(pattern, "0")
		key = listIndex.ReplaceAllString(strings.ReplaceAll(key, "*", "0"), "0")
	}
	_, denied := Denylist{pattern}.Match(key)
	return denied
}

// ScaleTokenCount returns source with the scale 1, if only that spares it from the list. Then only numbers pass.
func (d Denylist) ScaleTokenCount(source Source) Source {
	if source.Key() == "" {
		return source
	}
	scaled := source
	scaled.Scale = cmp.Or(source.Scale, 1)
	_, isDenied := d.MatchSource(source)
	if _, staysDenied := d.MatchSource(scaled); isDenied && !staysDenied {
		return scaled
	}
	return source
}

const tokenPattern = "*token*"

var (
	// pathSeparators matches what no pattern spells between the words of a field, as in "api key".
	pathSeparators = regexp.MustCompile(`[ /]+`)
	listIndex      = regexp.MustCompile(`\b\d+\b`)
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
