/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package cli defines the commands and flags of the sidenote CLI.
package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/terminal"
	"github.com/sidenote-dev/sidenote/pkg/cli/tablecmd"
)

// NewCommand returns the root command with all its subcommands. version is what "version" and --version print.
//
// The commands print untrusted data, such as prompts and model output, so stdout and stderr are wrapped in writers
// that escape terminal control characters.
func NewCommand(version string, stdout, stderr io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:          "sidenote",
		Short:        "Log the requests and responses of a model server as CloudEvents",
		Version:      version,
		SilenceUsage: true,
	}
	root.SetOut(terminal.NewWriter(stdout))
	root.SetErr(terminal.NewWriter(stderr))

	root.AddCommand(newCheckCommand(), newDevCommand(), tablecmd.NewVersionCommand())
	root.AddCommand(tablecmd.NewCommands(tablecmd.Backends{Cluster: new(kubeTables)})...)
	return root
}
