/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Sidenote is the command for people who run models or write subscribers.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/table/command"
	"github.com/sidenote-dev/sidenote/pkg/table/server"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

// version is set by a release.
var version = "devel"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A second signal ends it at once.
	context.AfterFunc(ctx, stop)
	if sidenote(os.Stdout, os.Stderr).ExecuteContext(ctx) != nil {
		os.Exit(1)
	}
}

// sidenote returns the whole command. All of it writes through terminal.NewWriter, because most texts are from others.
func sidenote(stdout, stderr io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:          "sidenote",
		Short:        "Send every request and response of a model as a CloudEvent",
		Version:      version,
		SilenceUsage: true,
	}
	root.SetOut(terminal.NewWriter(stdout))
	root.SetErr(terminal.NewWriter(stderr))
	root.AddCommand(devCommand(), server.Command(nil, nil))
	root.AddCommand(command.All(nil)...)
	return root
}
