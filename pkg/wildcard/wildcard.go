/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package wildcard matches texts with patterns in which "*" stands for any run
// of characters, slashes included. The standard library's path.Match stops at a
// slash.
package wildcard

import "strings"

// Match reports whether a whole text matches a pattern. Its time grows only with the length of the text, whatever the
// pattern.
func Match(pattern, text string) bool {
	part, pattern, hasMore := strings.Cut(pattern, "*")
	text, found := strings.CutPrefix(text, part)
	if !hasMore {
		return found && text == ""
	}
	for found {
		if part, pattern, hasMore = strings.Cut(pattern, "*"); !hasMore {
			return strings.HasSuffix(text, part)
		}
		_, text, found = strings.Cut(text, part)
	}
	return false
}
