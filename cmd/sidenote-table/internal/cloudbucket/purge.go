/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

const (
	errOtherCloud = objstore.UnsupportedPurgeError(
		"cannot check the bucket for earlier and soft-deleted versions of files: delete them with your cloud's tools")
	errListingDenied = objstore.UnsupportedPurgeError(
		"cannot list noncurrent versions: AccessDenied: give the table server credentials with s3:ListBucketVersions")
)

// PurgeVersions implements objstore.Bucket. It is supported only for S3.
func (b *Bucket) PurgeVersions(ctx context.Context, name string) error {
	err := b.PurgeMatching(ctx, name, func(candidate string) bool { return candidate == name })
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%s: %w", b.prefix+name, err)
	}
	return err
}

// PurgeMatching is like PurgeVersions for all names that begin with prefix and satisfy match.
func (b *Bucket) PurgeMatching(ctx context.Context, prefix string, match func(name string) bool) error {
	purge := s3Purge{bucket: b.name}
	if !b.client.Load().As(&purge.client) {
		return errOtherCloud
	}
	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	return purge.run(ctx, b.prefix+prefix, func(key *string) bool { return match(b.trimKeyPrefix(key)) })
}

// FinishPurge implements objstore.Versioned, for S3 only. It reports noncurrent versions instead of deleting them,
// because one may be the only copy of a file that was deleted or overwritten by mistake.
func (b *Bucket) FinishPurge(ctx context.Context, mayMatch func(name string) bool) []error {
	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	if err := b.CheckVersions(ctx, block.DayPrefix, mayMatch); err != nil {
		return []error{err}
	}
	return nil
}

// CheckVersions fails if a name that begins with prefix and satisfies match has a noncurrent version, or if that cannot
// be known.
func (b *Bucket) CheckVersions(ctx context.Context, prefix string, match func(name string) bool) error {
	var client *s3.Client
	if !b.client.Load().As(&client) {
		return errOtherCloud
	}
	count, example := 0, ""
	input := &s3.ListObjectVersionsInput{Bucket: &b.name, Prefix: new(b.prefix + prefix)}
	for pages := s3.NewListObjectVersionsPaginator(client, input); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return classifyListError(err)
		}
		for _, version := range page.Versions {
			if !aws.ToBool(version.IsLatest) && match(b.trimKeyPrefix(version.Key)) {
				count++
				example = aws.ToString(version.Key)
			}
		}
	}
	if count > 0 {
		return fmt.Errorf("%d noncurrent versions may contain it, such as one of %s: delete them, and erase again",
			count, example)
	}
	return nil
}

func (b *Bucket) trimKeyPrefix(key *string) string {
	return strings.TrimPrefix(aws.ToString(key), b.prefix)
}

// s3Purge deletes noncurrent versions, and remembers why some remain.
type s3Purge struct {
	client *s3.Client
	bucket string

	remaining   int
	lastError   error
	legalHold   bool
	retainUntil time.Time
}

func (p *s3Purge) run(ctx context.Context, prefix string, match func(key *string) bool) error {
	var currentMarkers []types.DeleteMarkerEntry
	pages := s3.NewListObjectVersionsPaginator(p.client, &s3.ListObjectVersionsInput{Bucket: &p.bucket, Prefix: &prefix})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return classifyListError(err)
		}
		for _, version := range page.Versions {
			if match(version.Key) && !aws.ToBool(version.IsLatest) {
				p.deleteVersion(ctx, version.Key, version.VersionId)
			}
		}
		for _, marker := range page.DeleteMarkers {
			switch {
			case !match(marker.Key):
			case aws.ToBool(marker.IsLatest):
				currentMarkers = append(currentMarkers, marker)
			default:
				p.deleteVersion(ctx, marker.Key, marker.VersionId)
			}
		}
	}
	if p.remaining > 0 {
		return fmt.Errorf("cannot delete %d noncurrent versions: %w%s", p.remaining, shorten(p.lastError), p.describeLock())
	}

	// Deleting a current delete marker restores the version below it, so these go last. They hold no data, so it is no
	// error if they remain.
	for _, marker := range currentMarkers {
		p.deleteVersion(ctx, marker.Key, marker.VersionId)
	}
	return nil
}

// classifyListError separates permanent errors in listing versions from outages. It returns nil for a store that has no
// versions, such as Garage.
func classifyListError(err error) error {
	response, hasResponse := errors.AsType[*smithyhttp.ResponseError](err)
	answer, isAnswer := errors.AsType[smithy.APIError](err)
	switch {
	case hasResponse && response.HTTPStatusCode() == http.StatusNotImplemented:
		return nil
	case isAnswer && answer.ErrorCode() == "AccessDenied":
		return errListingDenied
	default:
		return fmt.Errorf("cannot list noncurrent versions: %w", shorten(err))
	}
}

func (p *s3Purge) deleteVersion(ctx context.Context, key, versionID *string) {
	_, err := p.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &p.bucket, Key: key, VersionId: versionID})
	if err == nil {
		return
	}
	p.remaining++
	p.lastError = err

	head, err := p.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &p.bucket, Key: key, VersionId: versionID})
	if err != nil {
		return
	}
	if head.ObjectLockLegalHoldStatus == types.ObjectLockLegalHoldStatusOn {
		p.legalHold = true
	}
	if until := aws.ToTime(head.ObjectLockRetainUntilDate); until.After(p.retainUntil) {
		p.retainUntil = until
	}
}

func (p *s3Purge) describeLock() string {
	switch {
	case p.legalHold:
		return ", locked until the legal hold is removed"
	case !p.retainUntil.IsZero():
		return ", locked until " + p.retainUntil.UTC().Format(time.DateTime) + " UTC"
	default:
		return ""
	}
}

// shorten reduces an S3 error to its code and message, without the request IDs.
func shorten(err error) error {
	if answer, isAnswer := errors.AsType[smithy.APIError](err); isAnswer {
		return fmt.Errorf("%s: %s", answer.ErrorCode(), answer.ErrorMessage())
	}
	return unavailable(err)
}
