/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/cli"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// referenceParagraph matches the paragraphs of a command's help that the page repeats: the exit statuses, and the file
// formats of its flags. The guides cover the rest.
var referenceParagraph = regexp.MustCompile(`^(The exit status|Exit status|The command exits|--)`)

func renderAgentFlags(out *bytes.Buffer) error {
	out.WriteString("# Sidecar flags\n\n" +
		"These flags are for a sidecar that you [run yourself](../install/deployment.md).\n\n" +
		"For an invalid flag, the sidecar logs an error, counts it in " +
		"`sidenote_settings_errors_total`, and uses the default. `--settings` has [its own table](pod.md#settings).\n\n" +
		"When it [replaces KServe's agent](../install/kserve.md), it accepts KServe's flags instead.\n\n" +
		"`--version` by itself prints its version.\n\n")

	flags := pflag.NewFlagSet("agent", pflag.ContinueOnError)
	flags.AddGoFlagSet(agentconfig.FlagSet())
	flagTable(describeFlags(flags)).writeTo(out)
	return nil
}

func renderCLI(out *bytes.Buffer) error {
	out.WriteString("# The sidenote CLI\n\n" +
		"This page lists the flags. `sidenote COMMAND --help` also explains the command, with examples.\n\n" +
		"Every command exits with one of these statuses:\n\n" +
		"| Status | Meaning |\n|---|---|\n" +
		"| 0 | It did all its work, and found nothing. `find` exits with 0 even if no request matches |\n" +
		"| 1 | It found a problem, such as an exceeded limit, an unreadable file or lost events |\n" +
		"| 2 | It could not run or finish |\n\n" +
		"The table server's image contains `sidenote-table`, which has the same commands except " +
		"`check`, `dev`, `list` and `ui`, and none of kubectl's flags. " +
		"It adds `--bucket`, `--catalog` and `--trino` to `table`, " +
		"and accepts [a bucket URL](../table/install.md#store-the-files-in-a-bucket) in `--from`.\n\n")

	commands := cli.NewCommand("", out, out).Commands()
	index := markdownTable{{"Command", "Description"}}
	for _, command := range commands {
		link := fmt.Sprintf("[%s](#sidenote-%s)", code(command.Name()), command.Name())
		index = append(index, []string{link, escapeMarkup(command.Short)})
	}
	index.writeTo(out)

	shared := sharedFlags(commands)
	out.WriteString("\n## Shared flags\n\n" +
		"See also [how a command chooses its table](../install/cli.md#choose-a-table).\n\n")
	flagTable(shared).writeTo(out)

	for _, command := range commands {
		renderCommand(out, command, shared)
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

func renderCommand(out *bytes.Buffer, command *cobra.Command, shared []flagHelp) {
	fmt.Fprintf(out, "\n## %s\n\n", command.CommandPath())
	for paragraph := range strings.SplitSeq(command.Long, "\n\n") {
		if referenceParagraph.MatchString(paragraph) {
			fmt.Fprintf(out, "%s\n\n", escapeMarkup(paragraph))
		}
	}
	fmt.Fprintf(out, "%s\n", code(command.UseLine()))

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
