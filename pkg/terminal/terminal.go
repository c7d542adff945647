/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package terminal shows texts of others on a terminal, which obeys some of their characters.
package terminal

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// NewWriter returns a writer for a terminal. It writes control characters, and those that turn the direction of a text, as JSON
// escapes them: \u001b. So they can be seen, and JSON still means the same. Line ends and tabs stay.
func NewWriter(to io.Writer) io.Writer { return &writer{to: to} }

type writer struct {
	mu sync.Mutex
	to io.Writer
	// begun are the first bytes of a character whose last ones haven't come.
	begun []byte
}

func (w *writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text, clean := append(w.begun, p...), make([]byte, 0, len(p))
	for utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		if text = text[size:]; r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			clean = fmt.Appendf(clean, `\u%04x`, r)
		} else {
			clean = utf8.AppendRune(clean, r)
		}
	}
	w.begun = text
	if _, err := w.to.Write(clean); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Preview returns the beginning of a text on one line.
func Preview(text string) string {
	const most = 100
	text = strings.Join(strings.Fields(text), " ")
	if utf8.RuneCountInString(text) <= most {
		return text
	}
	return string([]rune(text)[:most]) + "…"
}
