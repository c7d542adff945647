/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"go/doc/comment"
	"strings"

	"github.com/spf13/cobra"
)

// IDs of the groups in which the root command's help lists the commands.
const (
	GroupRun      = "run"
	groupRead     = "read"
	groupEvaluate = "evaluate"
	GroupMaintain = "maintain"
)

var groups = []*cobra.Group{
	{ID: GroupRun, Title: "Run Sidenote:"},
	{ID: groupRead, Title: "Read requests:"},
	{ID: groupEvaluate, Title: "Evaluate models:"},
	{ID: GroupMaintain, Title: "Maintain:"},
}

// InGroup assigns a command to a group, and returns the command.
func InGroup(groupID string, command *cobra.Command) *cobra.Command {
	command.GroupID = groupID
	return command
}

// wrapHelp makes the help of all commands wrap descriptions and flags at a width in columns. Examples stay as they
// are, so that they can be copied.
func wrapHelp(root *cobra.Command, width int) {
	wrappedFlags := fmt.Sprintf(".FlagUsagesWrapped %d", width)
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", wrappedFlags))

	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(command *cobra.Command, args []string) {
		// A description has the form of a doc comment: paragraphs, and indented commands.
		printer := comment.Printer{TextWidth: width, TextCodePrefix: "  "}
		command.Long = string(printer.Text(new(comment.Parser).Parse(command.Long)))
		printHelp(command, args)
	})
}
