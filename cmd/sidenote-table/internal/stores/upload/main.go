/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Upload copies the requests of a table from a directory to a bucket, or to a catalog with one commit for each team.
// The benchmark uses it, because ingesting a month through a server would take several times as long.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"

	_ "github.com/apache/iceberg-go/io/gocloud" // object storage for Iceberg tables
	"go.uber.org/zap"
	_ "gocloud.dev/blob/s3blob" // s3://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

func main() {
	dir := flag.String("dir", "", "`directory` that contains the day= directories")
	bucketURL := flag.String("bucket", "", "`URL` of the bucket")
	catalogURL := flag.String("catalog", "", "`URL` of the catalog, if any")
	flag.Parse()

	if err := upload(context.Background(), os.DirFS(*dir), *bucketURL, *catalogURL); err != nil {
		log.Fatal(err)
	}
}

func upload(ctx context.Context, dir fs.FS, bucketURL, catalogURL string) error {
	bucket, err := cloudbucket.Open(ctx, bucketURL)
	if err != nil {
		return fmt.Errorf("open the bucket: %w", err)
	}
	if catalogURL != "" {
		if bucket, err = icebergbucket.Open(ctx, catalogURL, bucket, zap.NewNop()); err != nil {
			return fmt.Errorf("open the catalog: %w", err)
		}
	}
	names, _ := fs.Glob(dir, "day=*/*.parquet") // The pattern is valid.
	var uploads []objstore.Upload
	for _, name := range names {
		uploads = append(uploads, objstore.Upload{Name: name, Write: func(w io.Writer) error {
			content, err := fs.ReadFile(dir, name)
			if err == nil {
				_, err = w.Write(content)
			}
			return err
		}})
	}
	return objstore.Add(ctx, bucket, uploads)
}
