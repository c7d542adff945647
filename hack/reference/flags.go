/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/cli"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func renderAgentFlags(out *bytes.Buffer) error {
	out.WriteString("# Sidecar flags\n\n" +
		"You need these flags only to run the sidecar yourself, " +
		"as in [a plain Deployment](../install/deployment.md).\n\n" +
		"The sidecar never refuses to start because of an invalid flag. It logs the error, counts it in " +
		"`sidenote_settings_errors_total`, and uses the default. `--settings` has [its own table](pod.md#settings).\n\n" +
		"When it [replaces KServe's agent](../install/kserve.md), it accepts KServe's flags instead.\n\n" +
		"With `--version` as its only argument, it prints its version. Each line of its log has the version too.\n\n")

	flags := pflag.NewFlagSet("agent", pflag.ContinueOnError)
	flags.AddGoFlagSet(agentconfig.FlagSet())
	flagTable(describeFlags(flags)).writeTo(out)
	return nil
}

func renderCLI(out *bytes.Buffer) error {
	out.WriteString("# The sidenote CLI\n\n" +
		"`sidenote COMMAND --help` prints the same text as this page, with examples. " +
		"The guides to [troubleshooting](../guides/check.md) and [the inference table](../table/README.md) " +
		"show the commands in use.\n\n" +
		"Every command exits with one of these statuses:\n\n" +
		"| Status | Meaning |\n|---|---|\n" +
		"| 0 | It did all its work, and found nothing. `find` exits with 0 even if no request matches |\n" +
		"| 1 | It ran and found something, such as an exceeded limit, an unreadable file, remains after an erasure, " +
		"or lost events |\n" +
		"| 2 | It could not run or finish, for example because of an invalid flag or an unreachable server |\n\n" +
		"The table server's image contains `sidenote-table`, which has the same commands except " +
		"`check`, `dev`, `list` and `ui`, and none of kubectl's flags. " +
		"It adds `--bucket`, `--catalog` and `--trino` to `table`, and accepts a bucket URL in `--from`: " +
		"see [buckets](../table/install.md#store-the-files-in-a-bucket) " +
		"and [Iceberg catalogs](../table/scale-out.md).\n\n")

	commands := cli.NewCommand("", out, out).Commands()
	index := markdownTable{{"Command", "Description"}}
	for _, command := range commands {
		link := fmt.Sprintf("[%s](#sidenote-%s)", code(command.CommandPath()), command.Name())
		index = append(index, []string{link, escapeMarkup(command.Short)})
	}
	index.writeTo(out)

	shared := sharedFlags(commands)
	out.WriteString("\n## Shared flags\n\nEach command below says which of these it accepts.\n\n")
	flagTable(shared).writeTo(out)

	users := commandsByParagraph(commands)
	for _, paragraph := range slices.Sorted(maps.Keys(users)) {
		if names := users[paragraph]; len(names) > 1 {
			fmt.Fprintf(out, "\nFor the commands %s:\n\n%s\n", strings.Join(names, ", "), escapeMarkup(paragraph))
		}
	}

	for _, command := range commands {
		renderCommand(out, command, shared, users)
	}
	return nil
}

// sharedFlags returns the flags that several commands have with the same default and description. A name must stand
// for one flag, so a flag is shared only if most of the commands that use its name agree on it.
func sharedFlags(commands []*cobra.Command) []flagHelp {
	counts := make(map[flagHelp]int)
	countsByName := make(map[string]int)
	for _, command := range commands {
		for _, flag := range describeFlags(command.Flags()) {
			counts[flag]++
			countsByName[flag.name]++
		}
	}
	maps.DeleteFunc(counts, func(flag flagHelp, count int) bool {
		return count == 1 || 2*count <= countsByName[flag.name]
	})
	return slices.SortedFunc(maps.Keys(counts), func(a, b flagHelp) int { return strings.Compare(a.name, b.name) })
}

// commandsByParagraph maps each paragraph of the help texts to the names of the commands that have it, as inline code.
func commandsByParagraph(commands []*cobra.Command) map[string][]string {
	users := make(map[string][]string)
	for _, command := range commands {
		for paragraph := range strings.SplitSeq(command.Long, "\n\n") {
			users[paragraph] = append(users[paragraph], code(command.Name()))
		}
	}
	return users
}

func renderCommand(out *bytes.Buffer, command *cobra.Command, shared []flagHelp, users map[string][]string) {
	fmt.Fprintf(out, "\n## %s\n\n", command.CommandPath())
	for paragraph := range strings.SplitSeq(command.Long, "\n\n") {
		if len(users[paragraph]) == 1 {
			fmt.Fprintf(out, "%s\n\n", escapeMarkup(paragraph))
		}
	}
	fmt.Fprintf(out, "```\n%s\n```\n", command.UseLine())

	var own []flagHelp
	var sharedNames []string
	for _, flag := range describeFlags(command.Flags()) {
		if slices.Contains(shared, flag) {
			sharedNames = append(sharedNames, code("--"+flag.name))
		} else {
			own = append(own, flag)
		}
	}
	if len(own) > 0 {
		out.WriteString("\n")
		flagTable(own).writeTo(out)
	}
	if len(sharedNames) > 0 {
		fmt.Fprintf(out, "\n[Shared flags](#shared-flags): %s.\n", strings.Join(sharedNames, ", "))
	}
}

// flagHelp is what the help says about one flag.
type flagHelp struct {
	name, syntax, defaultValue, usage string
}

func flagTable(flags []flagHelp) markdownTable {
	rows := markdownTable{{"Flag", "Default", "Description"}}
	for _, flag := range flags {
		rows = append(rows, []string{code(flag.syntax), code(flag.defaultValue), escapeMarkup(flag.usage)})
	}
	return rows
}

// zeroDefaults are the default values that a flag's help does not show.
var zeroDefaults = []string{"", "0", "0s", "false", "[]"}

func describeFlags(flags *pflag.FlagSet) []flagHelp {
	var described []flagHelp
	flags.VisitAll(func(flag *pflag.Flag) {
		placeholder, usage := pflag.UnquoteUsage(flag)
		syntax := "--" + flag.Name
		if flag.Shorthand != "" {
			syntax = "-" + flag.Shorthand + ", " + syntax
		}
		if placeholder != "" {
			syntax += " " + placeholder
		}

		defaultValue := flag.DefValue
		if slices.Contains(zeroDefaults, defaultValue) {
			defaultValue = ""
		}
		described = append(described, flagHelp{flag.Name, syntax, defaultValue, usage})
	})
	return described
}
