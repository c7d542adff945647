/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package secretname lists the names whose values are certainly secrets. The table always masks them in bodies. The
// deny list for attributes and --redact-values=secret extend the list by names that merely suggest a secret.
package secretname

import "slices"

// suffixes must not include "key", "access_key" or "token", because prompt_cache_key, HTML's accessKey and eos_token are
// no secrets.
var suffixes = []string{
	"api_key", "secret_key", "secret_access_key",
	"access_token", "authorization_token", "aws_session_token",
	"connection_string", "credential_values", "vertex_credentials",
}

// Suffixes returns the endings of the names, in lower case and with underscores between their words.
func Suffixes() []string {
	return slices.Clone(suffixes)
}

// Matches reports whether a name ends in one of [Suffixes], regardless of case and separators, as X-Api-Key does.
func Matches(name string) bool {
	return slices.ContainsFunc(suffixes, func(suffix string) bool { return endsIn(name, suffix) })
}

// endsIn compares from the end and allocates nothing, because it runs for every string of a body.
func endsIn(name, suffix string) bool {
	const lowerCaseBit = 'a' - 'A'
	for name != "" && suffix != "" {
		got, want := name[len(name)-1], suffix[len(suffix)-1]
		switch {
		case want == '_':
			suffix = suffix[:len(suffix)-1]
		case got == '_', got == '-', got == '.', got == ' ':
			name = name[:len(name)-1]
		case got|lowerCaseBit == want:
			name, suffix = name[:len(name)-1], suffix[:len(suffix)-1]
		default:
			return false
		}
	}
	return suffix == ""
}
