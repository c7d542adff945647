/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package outputflag defines the flag -o, --output of the commands that print either text or JSON.
package outputflag

import (
	"errors"

	"github.com/spf13/cobra"
)

const (
	textFormat = "text"
	jsonFormat = "json"
)

// Format is the value of the flag. The zero value is text.
type Format struct {
	isJSON bool
}

// AddTo adds the flag and its shell completion to a command. jsonHelp completes the sentence "With json, ...".
func (f *Format) AddTo(command *cobra.Command, jsonHelp string) {
	command.Flags().VarP(f, "output", "o", "output `format`: text or json. With json, "+jsonHelp)
	complete := cobra.FixedCompletions([]string{textFormat, jsonFormat}, cobra.ShellCompDirectiveNoFileComp)
	// The only possible errors are a missing flag and a second completion.
	_ = command.RegisterFlagCompletionFunc("output", complete)
}

// IsJSON reports whether the user has asked for JSON.
func (f *Format) IsJSON() bool {
	return f.isJSON
}

// Set implements pflag.Value. An empty value means text, as in kubectl.
func (f *Format) Set(value string) error {
	if value != "" && value != textFormat && value != jsonFormat {
		return errors.New("must be text or json")
	}
	f.isJSON = value == jsonFormat
	return nil
}

// String implements pflag.Value.
func (f *Format) String() string {
	if f.isJSON {
		return jsonFormat
	}
	return textFormat
}

// Type implements pflag.Value.
func (*Format) Type() string {
	return "string"
}
