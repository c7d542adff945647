//go:build stores

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package stores_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cloud.google.com/go/storage"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/parquet-go/parquet-go"
	"gocloud.dev/blob"
	_ "gocloud.dev/blob/azureblob" // azblob://
	_ "gocloud.dev/blob/gcsblob"   // gs://
	_ "gocloud.dev/blob/s3blob"    // s3://
	"google.golang.org/api/iterator"
)

// bucket reads a store without Sidenote's code. One of its clients is set.
type bucket struct {
	t           *testing.T
	name        string
	hasVersions bool

	amazon *s3.Client
	google *storage.Client
	azure  *container.Client
}

// version is a current or an old version of an object. open returns nil if it has been deleted since the listing.
type version struct {
	name string
	open func() io.ReadCloser
}

func createBucket(t *testing.T, scheme, name, query string, hasVersions bool) *bucket {
	t.Setenv("AWS_RESPONSE_CHECKSUM_VALIDATION", "when_required")
	opened, err := blob.OpenBucket(t.Context(), scheme+"://"+name+query)
	check(t, err)
	b := &bucket{t: t, name: name, hasVersions: hasVersions}
	switch {
	case opened.As(&b.amazon):
		_, err = b.amazon.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name})
		if err == nil && hasVersions {
			_, err = b.amazon.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
				Bucket: &name, VersioningConfiguration: &types.VersioningConfiguration{Status: "Enabled"},
			})
		}
	case opened.As(&b.google):
		err = b.google.Bucket(name).Create(t.Context(), "project", &storage.BucketAttrs{VersioningEnabled: hasVersions})
	case opened.As(&b.azure):
		_, err = b.azure.Create(t.Context(), nil)
	}
	check(t, err)
	check(t, opened.WriteAll(t.Context(), foreignKey+".parquet", []byte(foreignKey), nil))
	return b
}

func (b *bucket) list() []version {
	switch {
	case b.amazon != nil:
		return b.listAmazon()
	case b.google != nil:
		return b.listGoogle()
	default:
		return b.listAzure()
	}
}

func (b *bucket) listAmazon() (versions []version) {
	add := func(key, versionID *string) {
		versions = append(versions, version{*key + " " + aws.ToString(versionID), func() io.ReadCloser {
			object, err := b.amazon.GetObject(b.t.Context(), &s3.GetObjectInput{Bucket: &b.name, Key: key, VersionId: versionID})
			response, isResponse := errors.AsType[*awshttp.ResponseError](err)
			if isResponse && response.HTTPStatusCode() == http.StatusNotFound {
				return nil
			}
			check(b.t, err)
			return object.Body
		}})
	}
	if b.hasVersions {
		pages := s3.NewListObjectVersionsPaginator(b.amazon, &s3.ListObjectVersionsInput{Bucket: &b.name})
		for pages.HasMorePages() {
			page, err := pages.NextPage(b.t.Context())
			check(b.t, err)
			for _, version := range page.Versions {
				add(version.Key, version.VersionId)
			}
		}
		return versions
	}
	for pages := s3.NewListObjectsV2Paginator(b.amazon, &s3.ListObjectsV2Input{Bucket: &b.name}); pages.HasMorePages(); {
		page, err := pages.NextPage(b.t.Context())
		check(b.t, err)
		for _, object := range page.Contents {
			add(object.Key, nil)
		}
	}
	return versions
}

func (b *bucket) listGoogle() (versions []version) {
	objects := b.google.Bucket(b.name).Objects(b.t.Context(), &storage.Query{Versions: true})
	for {
		object, err := objects.Next()
		if errors.Is(err, iterator.Done) {
			return versions
		}
		check(b.t, err)
		versions = append(versions, version{fmt.Sprint(object.Name, " ", object.Generation), func() io.ReadCloser {
			reader, err := b.google.Bucket(b.name).Object(object.Name).Generation(object.Generation).NewReader(b.t.Context())
			if errors.Is(err, storage.ErrObjectNotExist) {
				return nil
			}
			check(b.t, err)
			return reader
		}})
	}
}

func (b *bucket) listAzure() (versions []version) {
	options := &container.ListBlobsFlatOptions{Include: container.ListBlobsInclude{Snapshots: true}}
	for pages := b.azure.NewListBlobsFlatPager(options); pages.More(); {
		page, err := pages.NextPage(b.t.Context())
		check(b.t, err)
		for _, item := range page.Segment.BlobItems {
			snapshot := aws.ToString(item.Snapshot)
			versions = append(versions, version{*item.Name + " " + snapshot, func() io.ReadCloser {
				client, err := b.azure.NewBlobClient(*item.Name).WithSnapshot(snapshot)
				check(b.t, err)
				response, err := client.DownloadStream(b.t.Context(), nil)
				if bloberror.HasCode(err, bloberror.BlobNotFound) {
					return nil
				}
				check(b.t, err)
				return response.Body
			}})
		}
	}
	return versions
}

// takeSnapshots gives each file with requests an old copy on Azurite, which has no versions.
func (b *bucket) takeSnapshots() {
	if b.azure == nil {
		return
	}
	for _, version := range b.list() {
		if key, _, _ := strings.Cut(version.name, " "); strings.Contains(key, "/requests/") {
			_, err := b.azure.NewBlobClient(key).CreateSnapshot(b.t.Context(), nil)
			check(b.t, err)
		}
	}
}

// find returns the versions that have a text, and how often. In Parquet it counts the requests with the text.
func (b *bucket) find(text string) map[string]int {
	type row struct {
		Request string `parquet:"request,optional"`
	}
	found := map[string]int{}
	for _, version := range b.list() {
		reader := version.open()
		if reader == nil {
			continue
		}
		content, err := io.ReadAll(reader)
		check(b.t, errors.Join(err, reader.Close()))
		if bytes.HasPrefix(content, []byte("PAR1")) {
			rows, err := parquet.Read[row](bytes.NewReader(content), int64(len(content)))
			check(b.t, err)
			content = fmt.Append(nil, rows)
		}
		if count := bytes.Count(content, []byte(text)); count > 0 {
			found[version.name] = count
		}
	}
	return found
}
