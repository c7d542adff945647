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
	command.Flags().Func("prices", help, func(path string) error {
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		*prices, err = usage.ParsePrices(content)
		return err
	})
}
