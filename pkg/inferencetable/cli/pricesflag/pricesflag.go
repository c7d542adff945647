/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package pricesflag defines the flag --prices.
package pricesflag

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
)

// ServerHelp is the help text for a command that runs a table server.
const ServerHelp = "YAML `file` with the prices of models, for the costs in the web UI and in sidenote usage. " +
	"It is read at startup"

// AddTo defines the flag, which reads its file into prices.
func AddTo(command *cobra.Command, prices **usage.Prices, help string) {
	command.Flags().Var(&priceFile{prices: prices}, "prices", help)
}

// priceFile is a pflag.Value that remembers its path, for the commands that are suggested to the user.
type priceFile struct {
	path   string
	prices **usage.Prices
}

func (f *priceFile) String() string { return f.path }
func (*priceFile) Type() string     { return "string" }

func (f *priceFile) Set(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	f.path = path
	*f.prices, err = usage.ParsePrices(content)
	return err
}
