/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package terminal

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// Style is the parameter of an ANSI escape sequence that changes the look of text.
type Style uint8

// Values of Style.
const (
	Bold   Style = 1
	Faint  Style = 2
	Red    Style = 31
	Green  Style = 32
	Yellow Style = 33
)

// WriteStyled writes text to out. It applies the style only if out comes from [NewWriter] for a terminal, NO_COLOR is
// empty, and TERM is not dumb. Such a writer escapes the text as any other, so the text cannot choose a style.
func WriteStyled(out io.Writer, style Style, text string) error {
	return writeStyled(out, style, text, "")
}

// WriteSection writes a heading as [WriteStyled] does, a newline, and plain details. It makes a single write, so that
// the output of other goroutines cannot come between them.
func WriteSection(out io.Writer, style Style, heading, details string) error {
	return writeStyled(out, style, heading, "\n"+details)
}

func writeStyled(out io.Writer, style Style, styled, plain string) error {
	w, isEscaping := out.(*escapingWriter)
	if !isEscaping || !w.hasColor {
		_, err := io.WriteString(out, styled+plain)
		return err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	text := fmt.Appendf(nil, "\x1b[%dm", style)
	text = w.appendEscaped(text, []byte(styled))
	text = append(text, "\x1b[0m"...)
	_, err := w.out.Write(w.appendEscaped(text, []byte(plain)))
	return err
}

// IsTerminal reports whether a reader or a writer is a terminal. One that is no file can say so by a method IsTerminal.
func IsTerminal(stream any) bool {
	if wrapper, isWrapper := stream.(interface{ IsTerminal() bool }); isWrapper {
		return wrapper.IsTerminal()
	}
	file, isFile := stream.(*os.File)
	return isFile && term.IsTerminal(int(file.Fd()))
}

// IsTerminal implements the method that [IsTerminal] looks for.
func (w *escapingWriter) IsTerminal() bool {
	return IsTerminal(w.out)
}

// Width returns the number of columns of the terminal that out is, or else 80.
func Width(out io.Writer) int {
	if file, isFile := out.(*os.File); isFile {
		if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return 80
}

func allowsColor(goos string, getenv func(string) string) bool {
	// Unlike Windows Terminal, the old console prints escape sequences as text by default.
	isOldConsole := goos == "windows" && getenv("WT_SESSION") == ""
	return getenv("NO_COLOR") == "" && getenv("TERM") != "dumb" && !isOldConsole
}
