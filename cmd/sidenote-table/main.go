/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Sidenote-table has the commands of sidenote for an inference table, which can also be in a bucket or a catalog. It is a module
// of its own, for the SDKs of the clouds.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	_ "github.com/apache/iceberg-go/io/gocloud" // the buckets of catalogs
	"github.com/spf13/cobra"
	_ "gocloud.dev/blob/azureblob" // azblob://
	_ "gocloud.dev/blob/gcsblob"   // gs://
	_ "gocloud.dev/blob/s3blob"    // s3://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/bucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/catalog"
	"github.com/sidenote-dev/sidenote/pkg/table/command"
	"github.com/sidenote-dev/sidenote/pkg/table/server"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A second signal ends it at once.
	context.AfterFunc(ctx, stop)
	// Parts of objects have no checksum, and the SDK of S3 logs each of them.
	if os.Getenv("AWS_RESPONSE_CHECKSUM_VALIDATION") == "" {
		_ = os.Setenv("AWS_RESPONSE_CHECKSUM_VALIDATION", "when_required")
	}
	root := &cobra.Command{Use: "sidenote-table", Short: "Keep what models were asked and answered, also in a bucket or a catalog", SilenceUsage: true}
	root.SetOut(terminal.NewWriter(os.Stdout))
	root.SetErr(terminal.NewWriter(os.Stderr))
	root.AddCommand(server.Command(bucket.Open, catalog.Open))
	root.AddCommand(command.All(bucket.Open)...)
	if root.ExecuteContext(ctx) != nil {
		os.Exit(1)
	}
}
