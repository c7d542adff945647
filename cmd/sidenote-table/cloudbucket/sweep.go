/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"fmt"
	"io"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// Sweep implements objstore.Sweeper. It is supported only for S3. It searches each noncurrent version before it deletes
// it, because that may be the only copy of a file that someone has deleted or overwritten by mistake.
func (b *Bucket) Sweep(ctx context.Context, search objstore.Search) []error {
	var client *s3.Client
	if !b.client.Load().As(&client) {
		return []error{unsupportedPurgeError{}}
	}
	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()

	var errs []error
	mayMatch := func(key *string) bool { return search.MayMatch(b.trimKeyPrefix(key)) }
	prefix := b.prefix + block.DayPrefix
	input := &s3.ListObjectVersionsInput{Bucket: &b.name, Prefix: &prefix}
	for pages := s3.NewListObjectVersionsPaginator(client, input); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return append(errs, fmt.Errorf("cannot list noncurrent versions: %w", shorten(err)))
		}
		for _, version := range page.Versions {
			if aws.ToBool(version.IsLatest) || !mayMatch(version.Key) {
				continue
			}
			if err := b.sweepVersion(ctx, client, version, search); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", b.trimKeyPrefix(version.Key), err))
			}
		}
	}
	purge := s3Purge{client: client, bucket: b.name}
	if err := purge.abortUploads(ctx, prefix, mayMatch, b.now()); err != nil {
		errs = append(errs, err)
	}
	return errs
}

func (b *Bucket) sweepVersion(
	ctx context.Context, client *s3.Client, version types.ObjectVersion, search objstore.Search,
) error {
	file := versionReader{ctx: ctx, client: client, bucket: b.name, version: version}
	matches, err := search.Matches(ctx, "version "+aws.ToString(version.VersionId), file)
	if err != nil {
		return fmt.Errorf("cannot search a noncurrent version: %w", err)
	}
	purge := s3Purge{client: client, bucket: b.name}
	if matches {
		purge.deleteVersion(ctx, version.Key, version.VersionId)
	}
	return purge.describeRemaining()
}

// versionReader reads a noncurrent version, for as long as ctx lasts.
type versionReader struct {
	ctx     context.Context
	client  *s3.Client
	bucket  string
	version types.ObjectVersion
}

func (r versionReader) Size() int64 { return aws.ToInt64(r.version.Size) }

func (r versionReader) Close() error { return nil }

func (r versionReader) ReadAt(p []byte, offset int64) (int, error) {
	response, err := r.client.GetObject(r.ctx, &s3.GetObjectInput{
		Bucket:    &r.bucket,
		Key:       r.version.Key,
		VersionId: r.version.VersionId,
		Range:     aws.String(fmt.Sprintf("bytes=%d-%d", offset, offset+int64(len(p))-1)),
	})
	if err != nil {
		return 0, shorten(err)
	}
	defer response.Body.Close()
	return io.ReadFull(response.Body, p)
}
