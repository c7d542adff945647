/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Upload copies the requests and the journal of a table from a directory to a bucket or a catalog. The benchmark uses
// it, because ingesting a year through a server would take several times as long.
package main

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"slices"
	"strings"

	_ "github.com/apache/iceberg-go/io/gocloud" // object storage for Iceberg tables
	"go.uber.org/zap"
	_ "gocloud.dev/blob/s3blob" // s3://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

func main() {
	dir := flag.String("dir", "", "`directory` of the table")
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
	if err := uploadRequests(ctx, dir, bucket); err != nil {
		return fmt.Errorf("upload the requests: %w", err)
	}
	return fs.WalkDir(dir, objstore.JournalName, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(dir, path)
		if err != nil {
			return err
		}
		return bucket.Journal().Put(ctx, strings.TrimPrefix(path, objstore.JournalName+"/"), content)
	})
}

// uploadRequests adds the files in batches, each of which is one commit for each team of a catalog.
func uploadRequests(ctx context.Context, dir fs.FS, bucket objstore.Bucket) error {
	const batchFiles = 3000

	paths, _ := fs.Glob(dir, objstore.RequestsName+"/*/*.parquet") // The pattern is valid.
	for batch := range slices.Chunk(paths, batchFiles) {
		var uploads []objstore.Upload
		for _, path := range batch {
			content, err := fs.ReadFile(dir, path)
			if err != nil {
				return err
			}
			name := strings.TrimPrefix(path, objstore.RequestsName+"/")
			uploads = append(uploads, objstore.Upload{Name: name, Write: objstore.WriteBytes(content), Content: content})
		}
		if err := objstore.Add(ctx, bucket, uploads); err != nil {
			return err
		}
	}
	return nil
}
