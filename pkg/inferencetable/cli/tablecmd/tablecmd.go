/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tablecmd lists the commands that work with an inference table. Both sidenote and sidenote-table have them,
// so the list is apart from package cli, which also links the agent and a Kubernetes client.
package tablecmd

import (
	"fmt"
	"go/doc/comment"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/completion"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/erase"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/find"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/score"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/serve"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/show"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tail"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/ui"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/usage"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
	"github.com/sidenote-dev/sidenote/pkg/version"
)

// Backends are the kinds of storage that a binary supports in addition to a directory.
type Backends = tableclient.Backends

// NewRootCommand returns the root command of sidenote-table, which sidenote extends. release is the version of a
// release build, and otherwise empty.
//
// The commands print untrusted data, so stdout and stderr are wrapped in writers that escape control characters.
func NewRootCommand(release string, backends Backends, stdout, stderr io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:          "sidenote-table",
		Short:        "Store and query requests in a directory, a bucket or an Iceberg catalog",
		Version:      version.Of(release),
		SilenceUsage: true,
	}
	root.SetOut(terminal.NewWriter(stdout))
	root.SetErr(terminal.NewWriter(stderr))
	wrapHelp(root, terminal.Width(stdout))

	root.AddGroup(groups...)
	root.AddCommand(newCommands(backends)...)
	return root
}

func newCommands(backends Backends) []*cobra.Command {
	commands := []*cobra.Command{
		InGroup(GroupRun, serve.NewCommand(backends)),
		InGroup(groupRead, find.NewCommand(backends)),
		InGroup(groupRead, show.NewCommand(backends)),
		InGroup(groupRead, tail.NewCommand(backends)),
		InGroup(groupEvaluate, score.NewCommand(backends)),
		InGroup(groupEvaluate, usage.NewCommand(backends)),
		InGroup(groupEvaluate, export.NewCommand(backends)),
		InGroup(groupEvaluate, drift.NewCommand(backends)),
		InGroup(groupEvaluate, replay.NewCommand(backends)),
		InGroup(GroupMaintain, erase.NewCommand(backends)),
		newVersionCommand(),
	}
	if backends.Cluster != nil {
		commands = append(commands, InGroup(groupRead, ui.NewCommand(backends)))
	}
	for _, command := range commands {
		completion.Register(command)
	}
	return commands
}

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
	addHideSwitchValues()
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", wrappedFlags+" | hideSwitchValues"))

	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(command *cobra.Command, args []string) {
		// Wrap the description with Go's doc comment printer, which reflows paragraphs and keeps indented commands.
		printer := comment.Printer{TextWidth: width, TextCodePrefix: "  "}
		command.Long = string(printer.Text(new(comment.Parser).Parse(command.Long)))
		printHelp(command, args)
	})
}

// addHideSwitchValues adds a template function that blanks the "[=true|false]" that pflag prints after each boolean flag.
// The columns stay aligned. Cobra keeps such functions in a global map without a lock.
var addHideSwitchValues = sync.OnceFunc(func() {
	const values = "[=true|false]"
	cobra.AddTemplateFunc("hideSwitchValues", strings.NewReplacer(values, strings.Repeat(" ", len(values))).Replace)
})
