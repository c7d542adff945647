/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redact

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/server/redact/internal/values"
)

// Options say what is redacted besides credentials. The zero value is nothing.
type Options struct {
	// Names select the fields, columns and tensors whose values are replaced.
	Names []string
	// Values are the kinds of values that are found in text, such as email.
	Values []string
	// Patterns are further kinds, each as NAME=REGEXP.
	Patterns []string
}

// AddFlags adds a flag for each option.
func (o *Options) AddFlags(flags *pflag.FlagSet) {
	flags.StringSliceVar(&o.Names, "redact", nil,
		"comma-separated `names` of fields, columns and tensors whose values the inference table stores as ***, "+
			"such as password,card_number. In text, the value after NAME: or NAME= is replaced")
	flags.StringSliceVar(&o.Values, "redact-values", nil,
		"comma-separated `kinds` of personal data (PII) and secrets to redact in stored text: "+
			strings.Join(values.Kinds(), ", "))
	flags.StringArrayVar(&o.Patterns, "redact-pattern", nil,
		"custom pattern to redact, as `NAME=REGEXP` in RE2 syntax. A match is stored as <NAME>. Can be repeated")
}

// IsEnabled reports whether anything is redacted besides credentials.
func (o *Options) IsEnabled() bool {
	return len(o.Names)+len(o.Values)+len(o.Patterns) > 0
}
