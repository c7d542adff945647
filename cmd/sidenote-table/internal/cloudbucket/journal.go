/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"strings"

	"gocloud.dev/blob"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

const journalPrefix = objstore.JournalName + "/"

// Journal implements objstore.Storage.
func (s *Storage) Journal() objstore.Journal {
	return journal{bucket: s.parent}
}

type journal struct {
	bucket *Bucket
}

func (j journal) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	var objects []objstore.Object
	err := j.bucket.list(ctx, &blob.ListOptions{Prefix: journalPrefix + prefix}, func(entry *blob.ListObject) {
		if entry.Size == 0 {
			return // Azure Data Lake lists each directory as an empty object.
		}
		name := strings.TrimPrefix(entry.Key, journalPrefix)
		objects = append(objects, objstore.Object{Name: name, Version: listedAttributes(entry).version()})
	})
	return objects, err
}

func (j journal) Get(ctx context.Context, name string) ([]byte, error) {
	return j.bucket.ReadAll(ctx, journalPrefix+name)
}

func (j journal) Put(ctx context.Context, name string, content []byte) error {
	options := &blob.WriterOptions{ContentType: "application/octet-stream"}
	return j.bucket.upload(ctx, journalPrefix+name, options, objstore.WriteBytes(content))
}

func (j journal) Delete(ctx context.Context, name string) error {
	return j.bucket.DeleteCurrent(ctx, journalPrefix+name)
}

func (j journal) PurgeVersions(ctx context.Context, prefix string) error {
	return j.bucket.PurgeMatching(ctx, journalPrefix+prefix, func(string) bool { return true })
}
