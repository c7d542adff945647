/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"fmt"
	"strings"
)

var (
	cellEscaper   = strings.NewReplacer("|", `\|`, "\n\n", "<br>", "\n", " ")
	markupEscaper = strings.NewReplacer("*", `\*`, "<", "&lt;", "_", `\_`)
)

// markdownTable is a list of rows. The first row is the header.
type markdownTable [][]string

func (t markdownTable) writeTo(out *bytes.Buffer) {
	for i, row := range t {
		cells := make([]string, 0, len(row))
		for _, cell := range row {
			cells = append(cells, cellEscaper.Replace(cell))
		}
		fmt.Fprintf(out, "| %s |\n", strings.Join(cells, " | "))
		if i == 0 {
			fmt.Fprintf(out, "|%s\n", strings.Repeat("---|", len(row)))
		}
	}
}

// code formats s as inline code. An empty string stays empty.
func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}

// escapeMarkup escapes the characters of plain text that Markdown would interpret.
func escapeMarkup(s string) string {
	return markupEscaper.Replace(s)
}

// capitalize puts the first letter of an English sentence into upper case.
func capitalize(s string) string {
	if s == "" {
		return ""
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
