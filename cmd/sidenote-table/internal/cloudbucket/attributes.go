/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"cloud.google.com/go/storage"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"gocloud.dev/blob"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// attributes identify one version of an object.
type attributes struct {
	size    int64
	modTime time.Time
	md5     []byte
	// tag is the ETag of S3, or the generation of Cloud Storage, whose modification times differ between listings and
	// reads. For example, a move to Nearline changes only the listed time. Elsewhere tag is "".
	tag string
}

func listedAttributes(entry *blob.ListObject) attributes {
	listed := attributes{size: entry.Size, modTime: entry.ModTime, md5: entry.MD5}
	var amazon types.Object
	var google storage.ObjectAttrs
	switch {
	case entry.As(&amazon):
		listed.tag = unquote(amazon.ETag)
	case entry.As(&google):
		listed.tag = strconv.FormatInt(google.Generation, 10)
	}
	return listed
}

func statAttributes(response *blob.Attributes) attributes {
	current := attributes{size: response.Size, modTime: response.ModTime, md5: response.MD5}
	var amazon s3.HeadObjectOutput
	var google storage.ObjectAttrs
	switch {
	case response.As(&amazon):
		current.tag = unquote(amazon.ETag)
	case response.As(&google):
		current.tag = strconv.FormatInt(google.Generation, 10)
	}
	return current
}

func (a attributes) version() string {
	if a.tag != "" {
		return a.tag + "/" + strconv.FormatInt(a.size, 10)
	}
	return fmt.Sprintf("%x-%x-%x", a.modTime.UnixNano(), a.size, a.md5)
}

func (a attributes) object(name string) objstore.Object {
	return objstore.Object{Name: name, Version: a.version(), Size: a.size}
}

// parseVersion recovers the size, and the tag or the modification time, from a listed object.
func parseVersion(object objstore.Object) attributes {
	if tag, _, hasTag := strings.Cut(object.Version, "/"); hasTag {
		return attributes{size: object.Size, tag: tag}
	}
	var nanos int64
	_, _ = fmt.Sscanf(object.Version, "%x-", &nanos) // An invalid version describes no response.
	return attributes{size: object.Size, modTime: time.Unix(0, nanos)}
}

// describes reports whether a response was read from this version. Without a tag, it cannot tell two versions apart
// that have the same size and were written within one second.
func (a attributes) describes(response *blob.Reader) bool {
	var amazon s3.GetObjectOutput
	if response.As(&amazon) && a.tag != "" && amazon.ETag != nil {
		return unquote(amazon.ETag) == a.tag
	}
	var google *storage.Reader
	if response.As(&google) {
		return strconv.FormatInt(google.Attrs.Generation, 10) == a.tag
	}
	// Also accept the time truncated to seconds, which is the precision of the Last-Modified header.
	sameTime := response.ModTime().Equal(a.modTime) || response.ModTime().Equal(a.modTime.Truncate(time.Second))
	return sameTime && response.Size() == a.size
}

func unquote(etag *string) string {
	return strings.Trim(aws.ToString(etag), `"`)
}
