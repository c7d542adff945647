/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"net/url"
	"path"
	"strings"
)

// KeyPrefix returns the directory that the URL of a cloud bucket names with its path and its parameter prefix, such as
// "ml/sidenote/". It is empty for the whole bucket.
func KeyPrefix(bucketURL *url.URL) string {
	directory := path.Join("/", bucketURL.Path, bucketURL.Query().Get("prefix"))
	return strings.TrimLeft(directory+"/", "/")
}
