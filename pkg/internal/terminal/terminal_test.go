/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package terminal_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

func TestWriterEscapesControlCharacters(t *testing.T) {
	tests := map[string]struct {
		input string
		want  string
	}{
		"printable characters": {input: "a\tb\nü 世界 🙂", want: "a\tb\nü 世界 🙂"},
		"C0 controls and DEL":  {input: "\x1b[31m\a\r\x00\x7f", want: `\u001b[31m\u0007\u000d\u0000\u007f`},
		"C1 controls":          {input: "\u009b31m\u0085", want: `\u009b31m\u0085`},
		"bidi controls":        {input: "\u202eabc\u2066\u2069\u200f", want: `\u202eabc\u2066\u2069\u200f`},
		"invalid UTF-8":        {input: "\x9b31m\xff.", want: "\uFFFD31m\uFFFD."},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			// Single-byte writes split the multi-byte characters.
			for _, chunkSize := range []int{1, len(test.input)} {
				var output bytes.Buffer
				writer := terminal.NewWriter(&output)
				for chunk := range slices.Chunk([]byte(test.input), chunkSize) {
					if n, err := writer.Write(chunk); n != len(chunk) || err != nil {
						t.Errorf("Write: got (%d, %v), want (%d, nil)", n, err, len(chunk))
					}
				}
				if got := output.String(); got != test.want {
					t.Errorf("chunk size %d: got %q, want %q", chunkSize, got, test.want)
				}
			}
		})
	}
}
