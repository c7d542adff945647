/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package secretname lists the names whose values are certainly secrets. The sidecar and the table always mask them
// in bodies. The deny list for attributes and the redaction of the kind "secret" extend the list by names that
// merely suggest a secret.
package secretname

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// suffixes must not include "key", "access_key" or "token", because prompt_cache_key, HTML's accessKey and eos_token are
// no secrets.
var suffixes = []string{
	"api_key", "secret_key", "secret_access_key", "private_key", "api_secret", "client_secret",
	"password", "passwd", "passphrase", "password_confirmation",
	"access_token", "refresh_token", "session_token", "api_token", "auth_token", "authorization_token", "bearer_token",
	"hf_token", "connection_string", "credential_values", "vertex_credentials",
	"api_key_string", "azure_ad_token", "web_identity_token", "langfuse_secret",
}

// idToken counts only as a whole name, because it is also the end of invalid_token.
const idToken = "id_token"

// Suffixes returns the endings of the names, in lower case and with underscores between their words.
func Suffixes() []string {
	return slices.Clone(suffixes)
}

// Matches reports whether a name is id_token or ends in one of [Suffixes], regardless of case and separators, as
// X-Api-Key does. has_password only says something about a secret.
func Matches(name string) bool {
	for name != "" && isSeparator(name[len(name)-1]) {
		name = name[:len(name)-1]
	}
	if name == "" {
		return false
	}
	for _, suffix := range byLastLetter[name[len(name)-1]|lowerCaseBit] {
		if prefix, isFound := cutSuffix(name, suffix); isFound {
			return !isPredicate(prefix, name[len(prefix)])
		}
	}
	_, isFound := cutSuffix(name, idToken)
	return isFound && len(name) <= len(idToken)
}

// isPredicate reports whether a prefix is just a word such as "has", which ends before the byte next.
func isPredicate(prefix string, next byte) bool {
	word := strings.TrimRight(prefix, "_-. ")
	isWord := word != "" && (word != prefix || (next < 'a' && word[len(word)-1] >= 'a'))
	return isWord && isOneOf(word, "has", "is", "uses", "forgot")
}

func isOneOf(text string, words ...string) bool {
	isWord := func(word string) bool { return len(word) == len(text) && strings.EqualFold(word, text) }
	return slices.ContainsFunc(words, isWord)
}

const minSentenceWords, maxShortChars = 4, 3

// IsSentence reports whether a name reads like "I forgot my password", and not like "Azure SQL admin password".
func IsSentence(name string) bool {
	words := strings.Fields(name)
	return len(words) >= minSentenceWords && (isOneOf(words[0], "i", "how", "what", "where", "why", "please") ||
		slices.ContainsFunc(words[1:], func(word string) bool { return slices.Contains(functionWords, word) }))
}

// IsMessage is [IsSentence], but also accepts "Invalid username or password". It is not for the names that a rule
// selects, because "Salary after tax deductions" heads a column.
func IsMessage(name string) bool {
	return IsSentence(name) || (len(strings.Fields(name)) >= minSentenceWords && messageWord.MatchString(name))
}

// IsFlag reports whether a value is yes, no, true or false, in any case. Such a value is a feature and no secret.
func IsFlag(value string) bool {
	return isOneOf(value, "yes", "no", "true", "false")
}

var (
	functionWords = strings.Fields("I my me you your our their his her a an the this to is was not with without " +
		"can cannot can't does has have forgot forgets lost need needs want wants")
	// messageWord leaves out "or" and "after", which the labels of a form have too, as in "Card PIN or password".
	messageWord = regexp.MustCompile(`(^|\s)(create|(?i:invalid|wrong|incorrect))\s|^(?i:create)\s`)
	// version takes long numbers only after an operator, because a date can be a password.
	version = regexp.MustCompile(`^(([\^v]|[<>=~]=?)\d+(\.(\d+|x)){1,2}|\d\d?(\.(0|[1-9]\d{0,2})){1,2})` +
		`(-(alpha|beta|rc)\.?\d{0,2})?$`)
	wordOrNumber = regexp.MustCompile(`^(\p{Lu}?[\p{Ll}_]{1,24}|[\p{Lu}_]{1,24}|-?\d{1,20}([.,]\d+)?|[^\x00-\x7f]+)[.!?%]?$`)
	// notInSentence matches what keys and connection strings have.
	notInSentence = regexp.MustCompile(`[A-Za-z]\d|\d[A-Za-z]|=`)
)

// IsHarmless reports whether a value is no secret although its name matches. If that name [IsMessage], a plain word, a
// number or a sentence is harmless too.
func IsHarmless(value string, isBelowSentence bool) bool {
	switch {
	case utf8.RuneCountInString(value) <= maxShortChars, IsFlag(value), version.MatchString(value):
		return true
	case strings.Contains(value, " "):
		return isBelowSentence && !notInSentence.MatchString(value)
	}
	return isBelowSentence && wordOrNumber.MatchString(value)
}

const lowerCaseBit = 'a' - 'A'

// byLastLetter spares most names any comparison.
var byLastLetter = func() (index [256][]string) {
	for _, suffix := range suffixes {
		last := suffix[len(suffix)-1]
		index[last] = append(index[last], suffix)
	}
	return index
}()

// cutSuffix compares from the end and allocates nothing, because it runs for every string of a body.
func cutSuffix(name, suffix string) (prefix string, isFound bool) {
	for name != "" && suffix != "" {
		got, want := name[len(name)-1], suffix[len(suffix)-1]
		switch {
		case want == '_':
			suffix = suffix[:len(suffix)-1]
		case isSeparator(got):
			name = name[:len(name)-1]
		case got|lowerCaseBit == want:
			name, suffix = name[:len(name)-1], suffix[:len(suffix)-1]
		default:
			return "", false
		}
	}
	return name, suffix == ""
}

func isSeparator(c byte) bool {
	return c == '_' || c == '-' || c == '.' || c == ' '
}
