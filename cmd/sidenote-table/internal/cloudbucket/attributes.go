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

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"gocloud.dev/blob"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// attributes identify one version of an object.
type attributes struct {
	size    int64
	modTime time.Time
	md5     []byte
	// etag identifies the version on S3, whose modification times differ between listings and reads. Elsewhere it is "".
	etag string
}

func listedAttributes(entry *blob.ListObject) attributes {
	var object types.Object
	entry.As(&object)
	return attributes{size: entry.Size, modTime: entry.ModTime, md5: entry.MD5, etag: unquote(object.ETag)}
}

func statAttributes(response *blob.Attributes) attributes {
	var head s3.HeadObjectOutput
	response.As(&head)
	return attributes{size: response.Size, modTime: response.ModTime, md5: response.MD5, etag: unquote(head.ETag)}
}

func (a attributes) version() string {
	if a.etag != "" {
		return a.etag + "/" + strconv.FormatInt(a.size, 10)
	}
	return fmt.Sprintf("%x-%x-%x", a.modTime.UnixNano(), a.size, a.md5)
}

func (a attributes) object(name string) objstore.Object {
	return objstore.Object{Name: name, Version: a.version(), Size: a.size}
}

// parseVersion recovers the size, and the ETag or the modification time, from a listed object.
func parseVersion(object objstore.Object) attributes {
	if etag, _, isS3 := strings.Cut(object.Version, "/"); isS3 {
		return attributes{size: object.Size, etag: etag}
	}
	var nanos int64
	_, _ = fmt.Sscanf(object.Version, "%x-", &nanos) // An invalid version describes no response.
	return attributes{size: object.Size, modTime: time.Unix(0, nanos)}
}

// describes reports whether a response was read from this version. Without an ETag, it cannot tell two versions apart
// that have the same size and were written within one second.
func (a attributes) describes(response *blob.Reader) bool {
	var get s3.GetObjectOutput
	if response.As(&get) && a.etag != "" && get.ETag != nil {
		return unquote(get.ETag) == a.etag
	}
	// Also accept the time truncated to seconds, which is the precision of the Last-Modified header.
	sameTime := response.ModTime().Equal(a.modTime) || response.ModTime().Equal(a.modTime.Truncate(time.Second))
	return sameTime && response.Size() == a.size
}

func unquote(etag *string) string {
	return strings.Trim(aws.ToString(etag), `"`)
}
