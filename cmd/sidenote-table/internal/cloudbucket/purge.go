/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"google.golang.org/api/googleapi"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

const errListingDenied = objstore.UnsupportedPurgeError(
	"cannot list noncurrent versions: AccessDenied: give the table server credentials with s3:ListBucketVersions")

// PurgeVersions implements objstore.Bucket. It leaves soft-deleted copies, which nobody can delete: see FinishPurge.
func (b *Bucket) PurgeVersions(ctx context.Context, name string) error {
	err := b.PurgeMatching(ctx, name, func(candidate string) bool { return candidate == name })
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%s: %w", b.prefix+name, err)
	}
	return err
}

// PurgeMatching is like PurgeVersions for all names that begin with prefix and satisfy match.
func (b *Bucket) PurgeMatching(ctx context.Context, prefix string, match func(name string) bool) error {
	ctx, cancel := objstore.WithIdleTimeout(ctx, WriteTimeout)
	defer cancel()
	purge := s3Purge{bucket: b.name}
	if b.client.Load().As(&purge.client) {
		return purge.run(ctx, b.prefix+prefix, func(key *string) bool { return match(b.trimKeyPrefix(key)) })
	}

	var errs []error
	err := b.listCopies(ctx, prefix, false, func(c oldCopy) {
		if c.isSoftDeleted() || !match(b.trimKeyPrefix(&c.key)) {
			return
		}
		if err := send(ctx, c.delete); err != nil {
			errs = append(errs, err)
		}
	})
	if len(errs) > 0 {
		return fmt.Errorf("cannot delete %d noncurrent versions or snapshots: %w", len(errs), shorten(errs[0]))
	}
	return err
}

// FinishPurge implements objstore.Versioned. It reports the old copies of other files instead of deleting them, because
// one may be the only copy of a file that was deleted or overwritten by mistake.
func (b *Bucket) FinishPurge(ctx context.Context, mayMatch func(name string) bool) []error {
	ctx, cancel := objstore.WithIdleTimeout(ctx, WriteTimeout)
	defer cancel()
	match := func(name string, _ bool) bool { return mayMatch(name) }
	if err := b.CheckCopies(ctx, block.MonthPrefix, match); err != nil {
		return []error{err}
	}
	return nil
}

// CheckCopies fails if the bucket keeps an old copy that satisfies match of a name that begins with prefix, or if that
// cannot be known. The error describes each kind of copy.
func (b *Bucket) CheckCopies(ctx context.Context, prefix string, match func(name string, isSoftDeleted bool) bool) error {
	counts := map[copyKind]int{}
	// latest holds the copy of each kind that remains the longest.
	latest := map[copyKind]oldCopy{}
	err := b.listCopies(ctx, prefix, true, func(c oldCopy) {
		if !match(b.trimKeyPrefix(&c.key), c.isSoftDeleted()) {
			return
		}
		counts[c.kind]++
		if !c.expiry.Before(latest[c.kind].expiry) {
			latest[c.kind] = c
		}
	})

	var messages []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		remedy := "delete them, and erase again"
		if kind == softDeleted {
			remedy = "soft delete keeps them until " + latest[kind].expiry.UTC().Format(time.DateTime) + " UTC"
		}
		messages = append(messages,
			fmt.Sprintf("%d %s may contain it, such as one of %s: %s", counts[kind], kind, latest[kind].key, remedy))
	}
	if len(messages) == 0 {
		return err
	}
	if err != nil {
		messages = append(messages, err.Error())
	}
	return errors.New(strings.Join(messages, "; "))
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
		page, err := Send(ctx, func() (*s3.ListObjectVersionsOutput, error) { return pages.NextPage(ctx) })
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
	_, err := Send(ctx, func() (*s3.DeleteObjectOutput, error) {
		return p.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &p.bucket, Key: key, VersionId: versionID})
	})
	if err == nil {
		return
	}
	p.remaining++
	p.lastError = err

	head, err := Send(ctx, func() (*s3.HeadObjectOutput, error) {
		return p.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &p.bucket, Key: key, VersionId: versionID})
	})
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

// shorten reduces a cloud's error to its code and message, without the request IDs.
func shorten(err error) error {
	if amazon, isAmazon := errors.AsType[smithy.APIError](err); isAmazon {
		return fmt.Errorf("%s: %s", amazon.ErrorCode(), amazon.ErrorMessage())
	}
	if google, isGoogle := errors.AsType[*googleapi.Error](err); isGoogle {
		return fmt.Errorf("%d %s", google.Code, google.Message)
	}
	if code := errorCode(err); code != "" {
		return errors.New(code)
	}
	return unavailable(err)
}
