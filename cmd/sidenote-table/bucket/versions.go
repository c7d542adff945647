/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bucket

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
)

// DeleteEarlier implements table.Files. A bucket of S3 may keep every version of an object, and lock them. It does so for all
// objects whose names begin with this one.
func (f files) DeleteEarlier(ctx context.Context, name string) error {
	var client *s3.Client
	if !f.As(&client) {
		return unknown{}
	}
	ctx, cancel := context.WithTimeout(ctx, writeWithin)
	defer cancel()
	bucket, prefix := f.url.Host, f.url.Query().Get("prefix")+name
	remain, why, until := 0, "", ""
	remove := func(key, version *string) {
		_, err := client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: key, VersionId: version})
		if err == nil {
			return
		}
		remain, why = remain+1, reason(err)
		about, err := client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: key, VersionId: version})
		switch {
		case err != nil:
		case about.ObjectLockLegalHoldStatus == types.ObjectLockLegalHoldStatusOn:
			until = ", locked until the legal hold is removed"
		case about.ObjectLockRetainUntilDate != nil:
			until = max(until, ", locked until "+about.ObjectLockRetainUntilDate.UTC().Format(time.DateTime)+" UTC")
		}
	}
	var deletions []types.DeleteMarkerEntry
	pages := s3.NewListObjectVersionsPaginator(client, &s3.ListObjectVersionsInput{Bucket: &bucket, Prefix: &prefix})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return fmt.Errorf("%s: cannot list noncurrent versions: %s", name, reason(err))
		}
		for _, version := range page.Versions {
			if !aws.ToBool(version.IsLatest) {
				remove(version.Key, version.VersionId)
			}
		}
		for _, marker := range page.DeleteMarkers {
			if aws.ToBool(marker.IsLatest) {
				deletions = append(deletions, marker)
			} else {
				remove(marker.Key, marker.VersionId)
			}
		}
	}
	if remain > 0 {
		return fmt.Errorf("%s: cannot delete %d noncurrent versions: %s%s", name, remain, why, until)
	}
	// Without it, an earlier version would be the file again. So it goes last.
	for _, marker := range deletions {
		remove(marker.Key, marker.VersionId)
	}
	return nil
}

// unknown is the error for other clouds.
type unknown struct{}

func (unknown) Error() string {
	return "the bucket may keep earlier versions of files: delete them with the tools of your cloud"
}

func (unknown) Unwrap() error { return errors.ErrUnsupported }

// reason returns what S3 says, without the details of the request.
func reason(err error) string {
	if api, is := errors.AsType[smithy.APIError](err); is {
		return api.ErrorCode() + ": " + api.ErrorMessage()
	}
	return err.Error()
}
