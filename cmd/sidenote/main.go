/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Sidenote is the CLI for running the payload logger locally and for working with an inference table.
package main

import (
	"os"

	"github.com/sidenote-dev/sidenote/pkg/cli"
	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/signals"
)

// version is set with -ldflags in release builds.
var version string

func main() {
	ctx := signals.NewContext()

	root := cli.NewCommand(version, os.Stdout, os.Stderr)
	cli.SetArgs(root, os.Args)
	if err := root.ExecuteContext(ctx); err != nil {
		os.Exit(exitstatus.Of(err))
	}
}
