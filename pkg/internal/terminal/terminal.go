/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package terminal makes untrusted strings, such as prompts and model output, safe to print on a terminal.
package terminal

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// NewWriter returns a writer that prevents terminal escape injection. It replaces control characters other than newline
// and tab, and Unicode bidi control characters, with JSON escapes such as \u001b. This makes them visible, and does not
// change the meaning of JSON output. Invalid UTF-8 becomes U+FFFD. The writer is safe for concurrent use.
func NewWriter(out io.Writer) io.Writer {
	return &escapingWriter{out: out, hasColor: IsTerminal(out) && allowsColor(runtime.GOOS, os.Getenv)}
}

// Binary returns the writer that [NewWriter] has wrapped, for a file that escapes would damage. isSafe is false if that
// is a terminal.
func Binary(out io.Writer) (raw io.Writer, isSafe bool) {
	if w, isEscaping := out.(*escapingWriter); isEscaping {
		out = w.out
	}
	return out, !IsTerminal(out)
}

type escapingWriter struct {
	mu       sync.Mutex
	out      io.Writer
	hasColor bool
	// partialRune holds the start of a UTF-8 sequence that continues in the next Write.
	partialRune []byte
}

func (w *escapingWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, err := w.out.Write(w.appendEscaped(make([]byte, 0, len(p)), p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// appendEscaped appends p to escaped, with control characters escaped. The caller must hold w.mu.
func (w *escapingWriter) appendEscaped(escaped, p []byte) []byte {
	input := append(w.partialRune, p...)
	for utf8.FullRune(input) {
		r, size := utf8.DecodeRune(input)
		input = input[size:]
		if strutil.IsTerminalControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		} else {
			escaped = utf8.AppendRune(escaped, r)
		}
	}
	w.partialRune = input
	return escaped
}
