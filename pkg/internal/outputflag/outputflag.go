/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package outputflag defines the flag -o, --output of the commands that print text or JSON, and perhaps CSV.
package outputflag

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"
)

const (
	textFormat = "text"
	jsonFormat = "json"
	csvFormat  = "csv"
	xlsxFormat = "xlsx"
)

// Format is the value of the flag. The zero value is text.
type Format struct {
	// AllowsCSV makes csv a valid format. It must be set before AddTo.
	AllowsCSV bool
	// AllowsWorkbook makes xlsx and csv valid formats. It must be set before AddTo.
	AllowsWorkbook bool

	name string
}

// AddTo adds the flag and its shell completion to a command. jsonHelp completes the sentence "With json, ...".
func (f *Format) AddTo(command *cobra.Command, jsonHelp string) {
	choices := english.WordSeries(f.choices(), "or")
	command.Flags().VarP(f, "output", "o", "output `format`: "+choices+". With json, "+jsonHelp)
	complete := cobra.FixedCompletions(f.choices(), cobra.ShellCompDirectiveNoFileComp)
	// The only possible errors are a missing flag and a second completion.
	_ = command.RegisterFlagCompletionFunc("output", complete)
}

func (f *Format) choices() []string {
	if f.AllowsWorkbook {
		return []string{textFormat, xlsxFormat, csvFormat, jsonFormat}
	}
	if f.AllowsCSV {
		return []string{textFormat, csvFormat, jsonFormat}
	}
	return []string{textFormat, jsonFormat}
}

// IsCSV reports whether the user has asked for CSV.
func (f *Format) IsCSV() bool {
	return f.name == csvFormat
}

// IsWorkbook reports whether the user has asked for an Excel workbook.
func (f *Format) IsWorkbook() bool {
	return f.name == xlsxFormat
}

// IsJSON reports whether the user has asked for JSON.
func (f *Format) IsJSON() bool {
	return f.name == jsonFormat
}

// Set implements pflag.Value. An empty value means text, as in kubectl.
func (f *Format) Set(value string) error {
	if value != "" && !slices.Contains(f.choices(), value) {
		return errors.New("must be " + english.WordSeries(f.choices(), "or"))
	}
	f.name = value
	return nil
}

// String implements pflag.Value.
func (f *Format) String() string {
	return cmp.Or(f.name, textFormat)
}

// Type implements pflag.Value.
func (*Format) Type() string {
	return "string"
}

// WriteJSON writes a command's result as indented JSON.
func WriteJSON(out io.Writer, value any) error {
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}
