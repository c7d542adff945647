/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Sidenote-table is the table server and the commands that work with a table, with added support for object
// storage and Apache Iceberg catalogs. It is a separate Go module to keep the cloud SDKs out of the main module.
package main

import (
	"os"

	_ "github.com/apache/iceberg-go/io/gocloud" // object storage for Iceberg tables
	_ "gocloud.dev/blob/azureblob"              // azblob://
	_ "gocloud.dev/blob/gcsblob"                // gs://
	_ "gocloud.dev/blob/s3blob"                 // s3://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/trino"
	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tablecmd"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/signals"
)

// version is set with -ldflags in release builds.
var version string

func main() {
	ctx := signals.NewContext()

	// Validate S3 checksums only where required. Otherwise the SDK logs a line for each range read, which lacks one.
	const checksumValidationEnv = "AWS_RESPONSE_CHECKSUM_VALIDATION"
	if os.Getenv(checksumValidationEnv) == "" {
		_ = os.Setenv(checksumValidationEnv, "when_required")
	}

	backends := tablecmd.Backends{
		OpenBucket:  cloudbucket.Open,
		OpenCatalog: icebergbucket.Open,
		OpenTrino:   func(trinoURL string) (db.Trino, error) { return trino.Open(trinoURL) },
	}
	root := tablecmd.NewRootCommand(version, backends, os.Stdout, os.Stderr)
	if err := root.ExecuteContext(ctx); err != nil {
		os.Exit(exitstatus.Of(err))
	}
}
