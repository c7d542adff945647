/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package secretname lists the names whose values are certainly secrets. The sidecar and the table always mask them
// in bodies. The deny list for attributes and the redaction of the kind "secret" extend the list by names that
// merely suggest a secret.
package secretname

import (
	"slices"
	"strings"
)

// suffixes must not include "key", "access_key" or "token", because prompt_cache_key, HTML's accessKey and eos_token are
// no secrets.
var suffixes = []string{
	"api_key", "secret_key", awsSecretKey, "private_key", "api_secret", "client_secret",
	"password", "passwd", "passphrase", "password_confirmation",
	"access_token", "refresh_token", "session_token", "api_token", "auth_token", "authorization_token", "bearer_token",
	"hf_token", "connection_string", "credential_values", "vertex_credentials",
	"api_key_string", "azure_ad_token", "web_identity_token", "langfuse_secret",
}

// awsSecretKey is long enough to make a sentence of its usual label, "AWS Secret Access Key".
const awsSecretKey = "secret_access_key"

// idToken counts only as a whole name, because it is also the end of invalid_token.
const idToken = "id_token"

// Suffixes returns the endings of the names, in lower case and with underscores between their words.
func Suffixes() []string {
	return slices.Clone(suffixes)
}

// Matches reports whether a name is id_token or ends in one of [Suffixes], regardless of case and separators, as
// X-Api-Key does. A sentence such as "I forgot my password" is no name.
func Matches(name string) bool {
	for name != "" && isSeparator(name[len(name)-1]) {
		name = name[:len(name)-1]
	}
	if name == "" {
		return false
	}
	for _, suffix := range byLastLetter[name[len(name)-1]|lowerCaseBit] {
		if endsIn(name, suffix) {
			return suffix == awsSecretKey || !isSentence(name)
		}
	}
	return len(name) <= len(idToken) && endsIn(name, idToken)
}

func isSentence(name string) bool {
	const minWords = 4
	words := 0
	for range strings.FieldsSeq(name) {
		words++
	}
	return words >= minWords
}

// IsFlag reports whether a value is yes, no, true or false, in any case. Under a name such as has_password, it is a
// feature and no secret.
func IsFlag(value string) bool {
	isWord := func(word string) bool { return len(word) == len(value) && strings.EqualFold(word, value) }
	return slices.ContainsFunc([]string{"yes", "no", "true", "false"}, isWord)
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

// endsIn compares from the end and allocates nothing, because it runs for every string of a body.
func endsIn(name, suffix string) bool {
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
			return false
		}
	}
	return suffix == ""
}

func isSeparator(c byte) bool {
	return c == '_' || c == '-' || c == '.' || c == ' '
}
