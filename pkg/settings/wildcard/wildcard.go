/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package wildcard matches strings against patterns in which "*" matches any sequence of characters. Unlike in
// path.Match, that includes slashes.
package wildcard

import "strings"

// Match reports whether all of s matches pattern. It scans s once and never backtracks, whatever the pattern is.
func Match(pattern, s string) bool {
	prefix, pattern, hasWildcard := strings.Cut(pattern, "*")
	if !hasWildcard {
		return s == prefix
	}

	rest, found := strings.CutPrefix(s, prefix)
	for found {
		var literal string
		literal, pattern, hasWildcard = strings.Cut(pattern, "*")
		if !hasWildcard {
			return strings.HasSuffix(rest, literal)
		}
		// The leftmost match leaves the most input for the remaining literals.
		_, rest, found = strings.Cut(rest, literal)
	}
	return false
}
