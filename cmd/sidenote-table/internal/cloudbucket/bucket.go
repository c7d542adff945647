/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package cloudbucket implements objstore.Bucket for Amazon S3, Google Cloud Storage, Azure Blob Storage and compatible
// services, through gocloud.dev/blob.
//
// Create uses the service's conditional write. Replace and Delete compare versions in this process. The servers of a
// catalog share a bucket, so on S3, Replace is a conditional write too. Each read is a range request, so callers
// read through objstore.Chunked.
package cloudbucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cloud.google.com/go/storage"
	azureblob "github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"gocloud.dev/blob"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// RequestTimeout bounds one request.
	RequestTimeout = time.Minute
	// WriteTimeout bounds an upload, and a purge that makes no progress.
	WriteTimeout = 10 * time.Minute

	parquetContentType = "application/vnd.apache.parquet"
)

// Bucket is an objstore.Bucket in a cloud.
type Bucket struct {
	client atomic.Pointer[blob.Bucket]
	// name and prefix come from the bucket's URL. The client adds the prefix to every key by itself.
	name   string
	prefix string

	// parent is the inference table's root directory, which holds the owner file and the journal.
	parent *Bucket
	// hasValidLayout is set on the parent bucket once checkLayout has passed, so that the check is not repeated.
	hasValidLayout atomic.Bool

	// changeMu makes checking a version and replacing or deleting it one step.
	changeMu sync.Mutex
}

// Storage is an objstore.Storage in a cloud.
type Storage struct {
	*Bucket
	scores *Bucket
}

var (
	_ objstore.Storage   = (*Storage)(nil)
	_ objstore.Remote    = (*Bucket)(nil)
	_ objstore.Versioned = (*Bucket)(nil)
)

// Open opens the bucket at a URL of gocloud.dev/blob, such as s3://my-bucket/sidenote?region=eu-central-1. It touches
// no key outside the [objstore.KeyPrefix]. The program must import the driver for the URL's scheme.
func Open(ctx context.Context, address string) (objstore.Storage, error) {
	location, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("invalid bucket URL: %w", errors.Unwrap(err))
	}
	parent, err := openPrefix(ctx, *location, objstore.KeyPrefix(location))
	if err != nil {
		return nil, err
	}
	requests, err := openPrefix(ctx, *location, parent.prefix+objstore.RequestsName+"/")
	if err != nil {
		return nil, err
	}
	scores, err := openPrefix(ctx, *location, parent.prefix+objstore.ScoresName+"/")
	if err != nil {
		return nil, err
	}
	requests.parent = parent
	scores.parent = parent
	return &Storage{Bucket: requests, scores: scores}, nil
}

func openPrefix(ctx context.Context, location url.URL, prefix string) (*Bucket, error) {
	parameters := location.Query()
	parameters.Del("prefix")
	if prefix != "" {
		parameters.Set("prefix", prefix)
	}
	location.Path = ""
	location.RawQuery = parameters.Encode()
	// Detach the context: Google's client keeps it to refresh tokens, which the flush at shutdown still needs.
	client, err := blob.OpenBucket(context.WithoutCancel(ctx), location.String())
	if err != nil {
		return nil, err
	}
	return New(client, &location), nil
}

// Scores implements objstore.Storage.
func (s *Storage) Scores() objstore.Bucket {
	return s.scores
}

// Path implements objstore.Bucket. It returns the object's key.
func (b *Bucket) Path(object objstore.Object) string {
	return b.prefix + object.Name
}

// checkLayout calls [objstore.CheckLayout] until it has passed once.
func (b *Bucket) checkLayout(ctx context.Context) error {
	if b.parent == nil || b.parent.hasValidLayout.Load() {
		return nil
	}
	if err := objstore.CheckLayout(ctx, b.parent.listObjects); err != nil {
		return err
	}
	b.parent.hasValidLayout.Store(true)
	return nil
}

// New returns a Bucket that wraps client, which was opened for location. Unlike [Open], it does not provide a full
// objstore.Storage, which also has a scores bucket, a journal and an owner file.
func New(client *blob.Bucket, location *url.URL) *Bucket {
	b := &Bucket{name: location.Host, prefix: location.Query().Get("prefix")}
	b.SetClient(client)
	return b
}

// SetClient replaces the client by one for the same location with newer credentials. Open readers switch to it too.
func (b *Bucket) SetClient(client *blob.Bucket) {
	// By default Google's SDK repeats only conditional writes, although Google throttles a name to one write a second.
	var google *storage.Client
	if client.As(&google) {
		google.SetRetry(storage.WithPolicy(storage.RetryAlways))
	}
	b.client.Store(client)
}

// List implements objstore.Bucket.
func (b *Bucket) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	list := func() ([]objstore.Object, error) { return b.listObjects(ctx, prefix) }
	return objstore.ListCached(ctx, "objects "+b.prefix+prefix, list)
}

func (b *Bucket) listObjects(ctx context.Context, prefix string) ([]objstore.Object, error) {
	if err := b.checkLayout(ctx); err != nil {
		return nil, err
	}
	var objects []objstore.Object
	err := b.list(ctx, &blob.ListOptions{Prefix: prefix}, func(entry *blob.ListObject) {
		if strings.HasSuffix(entry.Key, objstore.Extension) {
			objects = append(objects, listedAttributes(entry).object(entry.Key))
		}
	})
	if err != nil {
		return nil, err
	}
	return objects, nil
}

// ListDirectories implements objstore.Bucket.
func (b *Bucket) ListDirectories(ctx context.Context, prefix string) ([]string, error) {
	list := func() ([]string, error) { return b.listDirectories(ctx, prefix) }
	return objstore.ListCached(ctx, "directories "+b.prefix+prefix, list)
}

func (b *Bucket) listDirectories(ctx context.Context, prefix string) ([]string, error) {
	if err := b.checkLayout(ctx); err != nil {
		return nil, err
	}
	var directories []string
	err := b.list(ctx, &blob.ListOptions{Prefix: prefix, Delimiter: "/"}, func(entry *blob.ListObject) {
		if entry.IsDir || strings.HasSuffix(entry.Key, objstore.Extension) {
			directories = append(directories, entry.Key)
		}
	})
	if err != nil {
		return nil, err
	}
	return directories, nil
}

func (b *Bucket) list(ctx context.Context, options *blob.ListOptions, visit func(*blob.ListObject)) error {
	for token := blob.FirstPageToken; len(token) > 0; {
		page, next, err := b.listPage(ctx, options, token)
		if err != nil {
			return unavailable(err)
		}
		for _, entry := range page {
			visit(entry)
		}
		token = next
	}
	return nil
}

func (b *Bucket) listPage(
	ctx context.Context, options *blob.ListOptions, token []byte,
) (page []*blob.ListObject, next []byte, err error) {
	const pageSize = 1000
	err = repeatIfInterrupted(ctx, func(ctx context.Context) (err error) {
		page, next, err = b.client.Load().ListPage(ctx, token, pageSize, options)
		return err
	})
	return page, next, err
}

// Open implements objstore.Bucket.
func (b *Bucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	current, err := b.stat(ctx, object.Name)
	if err != nil {
		return nil, err
	}
	if current.version() != object.Version {
		return nil, replacedError(object.Name)
	}
	return reader{bucket: b, object: current.object(object.Name)}, nil
}

// OpenCurrent opens the current version of an object.
func (b *Bucket) OpenCurrent(ctx context.Context, name string) (objstore.Reader, error) {
	current, err := b.stat(ctx, name)
	if err != nil {
		return nil, err
	}
	return reader{bucket: b, object: current.object(name)}, nil
}

// Create implements objstore.Bucket.
func (b *Bucket) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := objstore.ValidateName(name); err != nil {
		return err
	}
	// Check first, because some S3-compatible services ignore an upload's "if not exists" condition.
	switch _, err := b.stat(ctx, name); {
	case err == nil:
		return fmt.Errorf("create %s: %w", name, table.ErrConflict)
	case !errors.Is(err, table.ErrNotFound):
		return err
	}
	err := b.upload(ctx, name, &blob.WriterOptions{ContentType: parquetContentType, IfNotExist: true}, write)
	if isConditionFailed(err) {
		// Callers take a conflict for a stored object, and drop their own copy.
		if _, statErr := b.stat(ctx, name); statErr == nil {
			return fmt.Errorf("create %s: %w", name, table.ErrConflict)
		}
	}
	return err
}

// Put is like Create for a name that is known to be unique. It needs neither conditional writes nor the permission to
// list the whole bucket.
func (b *Bucket) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	return b.upload(ctx, name, &blob.WriterOptions{ContentType: parquetContentType}, write)
}

// Replace implements objstore.Bucket.
func (b *Bucket) Replace(ctx context.Context, object objstore.Object, write func(io.Writer) error) error {
	if err := objstore.ValidateName(object.Name); err != nil {
		return err
	}
	options := &blob.WriterOptions{ContentType: parquetContentType, BeforeWrite: func(as func(any) bool) error {
		var input *transfermanager.UploadObjectInput
		if listed := parseVersion(object); listed.tag != "" && as(&input) {
			input.IfMatch = &listed.tag
		}
		return nil
	}}
	// The lock is taken once the content is written, and held until the upload has completed.
	unlock := func() {}
	defer func() { unlock() }()
	err := b.upload(ctx, object.Name, options, func(w io.Writer) error {
		if err := write(w); err != nil {
			return err
		}
		b.changeMu.Lock()
		unlock = b.changeMu.Unlock

		err := b.checkVersion(ctx, object)
		if errors.Is(err, table.ErrNotFound) {
			return fmt.Errorf("replace %s: %w", object.Name, table.ErrConflict)
		}
		return err
	})
	if isConditionFailed(err) {
		versionErr := b.checkVersion(ctx, object)
		if errors.Is(versionErr, table.ErrConflict) || errors.Is(versionErr, table.ErrNotFound) {
			return fmt.Errorf("replace %s: %w", object.Name, table.ErrConflict)
		}
	}
	return err
}

// Delete implements objstore.Bucket.
func (b *Bucket) Delete(ctx context.Context, object objstore.Object) error {
	if err := objstore.ValidateName(object.Name); err != nil {
		return err
	}
	b.changeMu.Lock()
	defer b.changeMu.Unlock()
	switch err := b.checkVersion(ctx, object); {
	case errors.Is(err, table.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	return b.DeleteCurrent(ctx, object.Name)
}

// DeleteCurrent deletes an object without checking its version. A missing object is no error.
func (b *Bucket) DeleteCurrent(ctx context.Context, name string) error {
	err := send(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
		defer cancel()
		err := b.client.Load().Delete(ctx, name)
		if bloberror.HasCode(err, bloberror.SnapshotsPresent) {
			return b.client.Load().DeleteWithOptions(ctx, name, &blob.DeleteOptions{BeforeDelete: includeSnapshots})
		}
		return err
	})
	if err != nil && !isNotFound(err) {
		return unavailable(err)
	}
	return nil
}

// includeSnapshots makes Azure delete a blob together with its snapshots, which cannot exist without the blob.
func includeSnapshots(as func(any) bool) error {
	var options *azureblob.DeleteOptions
	if as(&options) {
		options.DeleteSnapshots = new(azureblob.DeleteSnapshotsOptionTypeInclude)
	}
	return nil
}

// AcquireOwnership implements objstore.Storage.
func (s *Storage) AcquireOwnership(ctx context.Context, candidate string) (string, error) {
	if err := s.checkLayout(ctx); err != nil {
		return "", err
	}
	owner, err := s.parent.ReadAll(ctx, objstore.OwnerName)
	if errors.Is(err, table.ErrNotFound) {
		options := &blob.WriterOptions{ContentType: "text/plain", IfNotExist: true}
		err = s.parent.upload(ctx, objstore.OwnerName, options, objstore.WriteBytes([]byte(candidate)))
		// Read the owner back, because another server may have written it first.
		if err == nil || isConditionFailed(err) {
			owner, err = s.parent.ReadAll(ctx, objstore.OwnerName)
		}
	}
	return string(owner), err
}

// TransferOwnership implements objstore.Storage.
func (s *Storage) TransferOwnership(ctx context.Context, from, to string) (string, error) {
	owner, err := s.parent.ReadAll(ctx, objstore.OwnerName)
	if errors.Is(err, table.ErrNotFound) {
		return "", nil
	}
	if err != nil || string(owner) != from {
		return string(owner), err
	}
	options := &blob.WriterOptions{ContentType: "text/plain"}
	return to, s.parent.upload(ctx, objstore.OwnerName, options, objstore.WriteBytes([]byte(to)))
}

// checkVersion returns table.ErrNotFound or table.ErrConflict unless object is the current version.
func (b *Bucket) checkVersion(ctx context.Context, object objstore.Object) error {
	current, err := b.stat(ctx, object.Name)
	if err == nil && current.version() != object.Version {
		return fmt.Errorf("%s: %w", object.Name, table.ErrConflict)
	}
	return err
}

func (b *Bucket) stat(ctx context.Context, name string) (attributes, error) {
	var response *blob.Attributes
	err := repeatIfInterrupted(ctx, func(ctx context.Context) (err error) {
		response, err = b.client.Load().Attributes(ctx, name)
		return err
	})
	if err != nil {
		return attributes{}, readError(err)
	}
	return statAttributes(response), nil
}
