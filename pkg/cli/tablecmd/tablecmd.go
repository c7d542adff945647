/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tablecmd defines the commands that work with an inference table. Both sidenote and sidenote-table have them,
// so they are apart from package cli, which also links the agent.
package tablecmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/terminal"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// Backends are the kinds of storage that a binary supports in addition to a directory. A nil field removes the flags
// that would need it.
type Backends struct {
	// OpenBucket opens the bucket at a URL such as s3://my-bucket.
	OpenBucket func(ctx context.Context, bucketURL string) (objstore.Bucket, error)
	// OpenCatalog opens an Iceberg catalog. fallback holds the files that belong to no team, such as replays.
	OpenCatalog func(
		ctx context.Context, catalogURL string, fallback objstore.Bucket, logger *zap.Logger,
	) (objstore.Bucket, error)
	// Cluster reaches the table servers in Kubernetes.
	Cluster Cluster
}

// NewRootCommand returns the root command of sidenote-table. version is what "version" and --version print.
//
// The commands print untrusted data, so stdout and stderr are wrapped in writers that escape control characters.
func NewRootCommand(version string, backends Backends, stdout, stderr io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:          "sidenote-table",
		Short:        "Store and query an inference table in a directory, a bucket or an Iceberg catalog",
		Version:      version,
		SilenceUsage: true,
	}
	root.SetOut(terminal.NewWriter(stdout))
	root.SetErr(terminal.NewWriter(stderr))

	root.AddCommand(NewCommands(backends)...)
	root.AddCommand(NewVersionCommand())
	return root
}

// NewCommands returns all commands of this package.
func NewCommands(backends Backends) []*cobra.Command {
	commands := []*cobra.Command{
		newTableCommand(backends),
		newFindCommand(backends),
		newShowCommand(backends),
		newTailCommand(backends.Cluster),
		newExportCommand(backends),
		newDriftCommand(backends),
		newReplayCommand(backends),
		newEraseCommand(backends.Cluster),
		newVerifyCommand(backends),
	}
	if backends.Cluster != nil {
		commands = append(commands, newUICommand(backends.Cluster))
	}
	for _, command := range commands {
		CompleteFlags(command)
	}
	return commands
}
