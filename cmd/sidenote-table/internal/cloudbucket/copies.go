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

	"cloud.google.com/go/storage"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"google.golang.org/api/googleapi"
	"google.golang.org/api/iterator"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// copyKind is the plural that messages use for a kind of [oldCopy].
type copyKind string

const (
	noncurrent  copyKind = "noncurrent versions"
	snapshot    copyKind = "snapshots"
	softDeleted copyKind = "soft-deleted copies"
)

// oldCopy is content of an object that is not current, but can be restored.
type oldCopy struct {
	key  string
	kind copyKind
	// expiry is when the cloud deletes a soft-deleted copy for good.
	expiry time.Time
	// delete deletes a copy that is not soft-deleted. It is nil on S3, where s3Purge does that.
	delete func() error
}

func (c oldCopy) isSoftDeleted() bool {
	return c.kind == softDeleted
}

const errOtherCloud = objstore.UnsupportedPurgeError(
	"cannot check the bucket for earlier and soft-deleted versions of files: delete them with your cloud's tools")

// listCopies visits the old copies of the names that begin with prefix. Unless needsSoftDeleted is set, it may omit the
// soft-deleted copies, which saves a request.
func (b *Bucket) listCopies(ctx context.Context, prefix string, needsSoftDeleted bool, visit func(oldCopy)) error {
	var amazon *s3.Client
	var google *storage.Client
	var azure *container.Client
	switch client := b.client.Load(); {
	case client.As(&amazon):
		return listAmazonCopies(ctx, amazon, b.name, b.prefix+prefix, visit)
	case client.As(&azure):
		return listAzureCopies(ctx, azure, b.prefix+prefix, visit)
	case client.As(&google):
		err := listGoogleCopies(ctx, google.Bucket(b.name), noncurrent, b.prefix+prefix, visit)
		if err != nil || !needsSoftDeleted {
			return err
		}
		return listGoogleCopies(ctx, google.Bucket(b.name), softDeleted, b.prefix+prefix, visit)
	default:
		return errOtherCloud
	}
}

func listAmazonCopies(ctx context.Context, client *s3.Client, bucket, prefix string, visit func(oldCopy)) error {
	pages := s3.NewListObjectVersionsPaginator(client, &s3.ListObjectVersionsInput{Bucket: &bucket, Prefix: &prefix})
	for pages.HasMorePages() {
		page, err := Send(ctx, func() (*s3.ListObjectVersionsOutput, error) { return pages.NextPage(ctx) })
		if err != nil {
			return classifyListError(err)
		}
		for _, version := range page.Versions {
			if !aws.ToBool(version.IsLatest) {
				visit(oldCopy{key: aws.ToString(version.Key), kind: noncurrent})
			}
		}
	}
	return nil
}

// listGoogleCopies lists one kind of copies, because Cloud Storage cannot list both at once.
func listGoogleCopies(
	ctx context.Context, bucket *storage.BucketHandle, kind copyKind, prefix string, visit func(oldCopy),
) error {
	objects := bucket.Objects(ctx, &storage.Query{
		Prefix: prefix, Versions: kind == noncurrent, SoftDeleted: kind == softDeleted,
	})
	for {
		object, err := Send(ctx, objects.Next)
		switch {
		case errors.Is(err, iterator.Done) || isSoftDeleteOff(err):
			return nil
		case err != nil:
			return fmt.Errorf("cannot list %s: %w", kind, shorten(err))
		case !object.HardDeleteTime.IsZero():
			visit(oldCopy{key: object.Name, kind: softDeleted, expiry: object.HardDeleteTime})
		case kind == noncurrent && !object.Deleted.IsZero():
			version := bucket.Object(object.Name).Generation(object.Generation)
			visit(oldCopy{key: object.Name, kind: noncurrent, delete: func() error { return version.Delete(ctx) }})
		}
	}
}

// isSoftDeleteOff recognizes "400 Soft delete policy is required to list soft-deleted versions".
func isSoftDeleteOff(err error) bool {
	refusal, isRefusal := errors.AsType[*googleapi.Error](err)
	return isRefusal && refusal.Code == http.StatusBadRequest &&
		strings.Contains(strings.ToLower(refusal.Message), "soft delete policy")
}

func listAzureCopies(ctx context.Context, client *container.Client, prefix string, visit func(oldCopy)) error {
	include := container.ListBlobsInclude{Versions: true, Snapshots: true, Deleted: true}
	options := &container.ListBlobsFlatOptions{Prefix: &prefix, Include: include}
	// Each request gets a new pager, because a pager of azcore 1.24 only repeats its error once a page has failed.
	nextPage := func() (container.ListBlobsFlatResponse, error) {
		return client.NewListBlobsFlatPager(options).NextPage(ctx)
	}
	for {
		page, err := Send(ctx, nextPage)
		if err != nil {
			return fmt.Errorf("cannot list %s, %s and %s: %w", noncurrent, snapshot, softDeleted, shorten(err))
		}
		for _, item := range page.Segment.BlobItems {
			if c, isOld := newAzureCopy(ctx, client, item); isOld {
				visit(c)
			}
		}
		if options.Marker = page.NextMarker; valueOrZero(options.Marker) == "" {
			return nil
		}
	}
}

// newAzureCopy returns false for the current version of a blob.
func newAzureCopy(ctx context.Context, client *container.Client, item *container.BlobItem) (c oldCopy, isOld bool) {
	c.key = valueOrZero(item.Name)
	target := client.NewBlobClient(c.key)
	var targetErr error
	switch {
	case valueOrZero(item.Deleted):
		c.kind = softDeleted
		// Azure counts whole days, so the copy can last up to a day longer.
		days := valueOrZero(valueOrZero(item.Properties).RemainingRetentionDays) + 1
		c.expiry = time.Now().AddDate(0, 0, int(days))
	case valueOrZero(item.Snapshot) != "":
		c.kind = snapshot
		target, targetErr = target.WithSnapshot(*item.Snapshot)
	case valueOrZero(item.VersionID) != "" && !valueOrZero(item.IsCurrentVersion):
		c.kind = noncurrent
		target, targetErr = target.WithVersionID(*item.VersionID)
	default:
		return oldCopy{}, false
	}
	c.delete = func() error {
		if targetErr != nil {
			return targetErr
		}
		_, err := target.Delete(ctx, nil)
		return err
	}
	return c, true
}

func valueOrZero[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}
