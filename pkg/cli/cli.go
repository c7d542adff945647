/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package cli defines the commands and flags of the sidenote CLI.
package cli

import (
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/plugin"
	"github.com/sidenote-dev/sidenote/pkg/cli/list"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tablecmd"
)

// NewCommand returns the root command with all its subcommands. release is the version of a release build, and
// otherwise empty.
//
// The commands print untrusted data, such as prompts and model output, so stdout and stderr are wrapped in writers
// that escape terminal control characters.
func NewCommand(release string, stdout, stderr io.Writer) *cobra.Command {
	root := tablecmd.NewRootCommand(release, tablecmd.Backends{Cluster: new(kubeTables)}, stdout, stderr)
	root.Use = "sidenote"
	root.Short = "Log the requests and responses of a model server as CloudEvents"
	root.Long = `Sidenote logs the requests and responses of model servers. To see it with made-up
traffic, which needs no cluster and no model, run:

  sidenote dev --demo`
	root.AddCommand(
		tablecmd.InGroup(tablecmd.GroupRun, dev.NewCommand()),
		tablecmd.InGroup(tablecmd.GroupMaintain, check.NewCommand()),
		tablecmd.InGroup(tablecmd.GroupMaintain, list.NewCommand()),
	)
	return root
}

// SetArgs gives the root command a whole command line. If the program is installed as kubectl-sidenote or kn-sidenote,
// the help and the messages name the commands as the user types them, such as "kubectl sidenote find".
func SetArgs(root *cobra.Command, commandLine []string) {
	program := strings.TrimSuffix(filepath.Base(commandLine[0]), ".exe")
	args := commandLine[1:]
	switch program {
	case "kubectl-sidenote":
		plugin.RenameCommands(root, "kubectl")
	case "kn-sidenote":
		plugin.RenameCommands(root, "kn")
	case "kubectl_complete-sidenote": // kubectl runs this program to complete the arguments of the plugin.
		args = append([]string{cobra.ShellCompRequestCmd}, args...)
	}
	root.SetArgs(args)
}
