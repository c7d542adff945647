/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package pricesflag defines the flag --prices.
package pricesflag

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
)

// AddTo defines the flag, which reads its file into prices. purpose ends the help text.
func AddTo(command *cobra.Command, prices **usage.Prices, purpose string) {
	command.Flags().Func("prices", "YAML `file` with the prices of models"+purpose, func(path string) error {
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		*prices, err = usage.ParsePrices(content)
		return err
	})
}

// ServerPurpose is the purpose for a command that runs a table server.
const ServerPurpose = ", for the costs in the web UI and in sidenote usage. It is read at startup"
