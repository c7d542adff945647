/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package terminal_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

// TestWriter writes each text at once, and byte by byte.
func TestWriter(t *testing.T) {
	for text, want := range map[string]string{
		"a\tb\nü 世界 🙂":                "a\tb\nü 世界 🙂",
		"\x1b[31m\a\r\x00\x7f":        `\u001b[31m\u0007\u000d\u0000\u007f`,
		"\u009b31m\u0085":             `\u009b31m\u0085`,
		"\u202eabc\u2066\u2069\u200f": `\u202eabc\u2066\u2069\u200f`,
		"\x9b31m\xff.":                "\uFFFD31m\uFFFD.",
	} {
		for _, atOnce := range []int{1, len(text)} {
			var got bytes.Buffer
			to := terminal.NewWriter(&got)
			for part := range slices.Chunk([]byte(text), atOnce) {
				if n, err := to.Write(part); n != len(part) || err != nil {
					t.Errorf("%d, %v", n, err)
				}
			}
			if got.String() != want {
				t.Errorf("%q becomes %q, want %q", text, got.String(), want)
			}
		}
	}
}
