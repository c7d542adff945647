/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"github.com/spf13/cobra"
)

// AddFlags defines kubectl's flags, with a completion that does not contact the cluster.
func AddFlags(command *cobra.Command, flags *Flags) {
	flags.AddTo(command.Flags())
	completeContext := func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return flags.Contexts(), cobra.ShellCompDirectiveNoFileComp
	}
	// Registration fails only for a missing flag, or a flag that already has a completion function.
	_ = command.RegisterFlagCompletionFunc("context", completeContext)
	_ = command.RegisterFlagCompletionFunc("namespace", cobra.NoFileCompletions)
}
