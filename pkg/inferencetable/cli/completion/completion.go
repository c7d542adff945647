/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package completion completes flag values in a shell.
package completion

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Register registers the shell completion of the flag values that commands share. It never contacts a table. A
// flag that has a completion already keeps it.
func Register(command *cobra.Command) {
	// Arguments are words or names, never files.
	if command.ValidArgsFunction == nil {
		command.ValidArgsFunction = cobra.NoFileCompletions
	}
	command.Flags().VisitAll(func(flag *pflag.Flag) {
		if complete := flagCompletion(flag); complete != nil {
			// The only possible error is that the flag already has a completion function.
			_ = command.RegisterFlagCompletionFunc(flag.Name, complete)
		}
	})
}

// flagCompletion returns the completion function for a flag's value, or nil to complete file names.
func flagCompletion(flag *pflag.Flag) cobra.CompletionFunc {
	valueName, _ := pflag.UnquoteUsage(flag)
	switch {
	case flag.Name == "format":
		return completeWords("rows", "chats")
	case flag.Name == "sort":
		return completeSort
	case flag.Name == "where":
		return completeWhere
	case valueName == "time":
		return completeWords("today", "yesterday", "1h", "24h", "7d")
	case flag.Name == "rate", flag.Name == "concurrency":
		return completeWords("recorded")
	case slices.Contains([]string{"file", "directory", "location", "key", "string", ""}, valueName):
		// Keep the default completion of file names. valueName is "string" if a string flag's help text does not name its
		// value, and "" for a boolean flag.
		return nil
	default:
		return cobra.NoFileCompletions
	}
}

func completeWords(words ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
}

func completeSort(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	var names []string
	for _, name := range table.SortNames() {
		names = append(names, table.Sort{By: name, IsDescending: strings.HasPrefix(typed, "-")}.String())
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func completeWhere(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	if strings.HasPrefix(typed, "failed=") {
		return []string{"failed=true", "failed=false"}, cobra.ShellCompDirectiveNoFileComp
	}
	var conditions []string
	for _, name := range append(table.ColumnFields(), table.TimeColumn.Name) {
		if strings.HasPrefix(name, typed) {
			conditions = append(conditions, name+"=")
		}
	}
	return conditions, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}
