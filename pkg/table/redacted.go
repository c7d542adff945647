/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"regexp"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// RedactedValue is the string that replaces a redacted value.
const RedactedValue = payload.Mask

// placeholder matches what redaction leaves of a value: RedactedValue, or its type, as in <EMAIL_ADDRESS>. A client or
// a model can write the same, so it means something only in a row whose column redacted is true.
var placeholder = regexp.MustCompile(regexp.QuoteMeta(RedactedValue) + `|<\w+>`)

// HasPlaceholder reports whether a text of a redacted row contains a redaction placeholder.
func HasPlaceholder(text string) bool {
	return placeholder.MatchString(text)
}

// SplitAtPlaceholders returns the parts of a redacted text that are still as they arrived. There is one more than there
// are placeholders, so some may be empty.
func SplitAtPlaceholders(text string) []string {
	return placeholder.Split(text, -1)
}
