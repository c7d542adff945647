/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package version implements "sidenote version", which prints the version of the binary.
package version

import (
	"fmt"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// OrModule returns the version that a release build has set. Any other build has an empty one, and gets the version of
// its module, in which go install records the commit.
func OrModule(release string) string {
	if release != "" {
		return release
	}
	info, _ := debug.ReadBuildInfo()
	return moduleVersion(info)
}

func moduleVersion(info *debug.BuildInfo) string {
	if info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return "devel"
	}
	return info.Main.Version
}

// NewCommand returns a command that prints the Version of its root.
func NewCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "version",
		Short:             "Print the version",
		Long:              "Print the version of this binary, as --version does.",
		Example:           "  sidenote version",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s version %s\n", cmd.Root().Name(), cmd.Root().Version)
			return err
		},
	}
}
