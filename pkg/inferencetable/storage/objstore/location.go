/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
)

// DefaultNamespace is the namespace of a catalog whose URL names none.
const DefaultNamespace = "sidenote"

// Location identifies where the files of a table are. Its URLs have no credentials and no parameters that only tune a
// client, so they can be compared, stored and printed. The zero value is the directory of the table server.
type Location struct {
	// Bucket is the bucket's URL. It is empty if the files outside a catalog are in the directory of the table server.
	Bucket  string `json:"bucket,omitempty"`
	Catalog string `json:"catalog,omitempty"`
}

// NewLocation returns the location of the URLs of a bucket and a catalog. Each of them may be empty.
func NewLocation(bucketURL, catalogURL string) (Location, error) {
	var location Location
	if bucketURL != "" {
		bucket, err := url.Parse(bucketURL)
		if err != nil {
			return Location{}, fmt.Errorf("invalid bucket URL: %w", errors.Unwrap(err))
		}
		location.Bucket = formatURL(bucket, KeyPrefix(bucket), bucket.Query(), "endpoint", "domain", "storage_account")
	}
	if catalogURL != "" {
		catalog, err := url.Parse(catalogURL)
		if err != nil {
			return Location{}, fmt.Errorf("invalid catalog URL: %w", errors.Unwrap(err))
		}
		parameters := catalog.Query()
		parameters.Set("namespace", cmp.Or(parameters.Get("namespace"), DefaultNamespace))
		location.Catalog = formatURL(catalog, catalog.Path, parameters, "warehouse", "prefix", "namespace")
	}
	return location, nil
}

// formatURL builds a URL from the scheme and host of base, a directory, and only the named parameters.
func formatURL(base *url.URL, directory string, parameters url.Values, names ...string) string {
	var kept []string
	for _, name := range names {
		value := parameters.Get(name)
		if nested, err := url.Parse(value); err == nil && nested.Host != "" && name == "endpoint" {
			value = formatURL(nested, nested.Path, nil)
		}
		if value != "" {
			kept = append(kept, name+"="+value)
		}
	}
	address := base.Scheme + "://" + path.Join(base.Host, directory)
	if len(kept) == 0 {
		return address
	}
	return address + "?" + strings.Join(kept, "&")
}

// KeyPrefix returns the directory that the URL of a cloud bucket names with its path and its parameter prefix, such as
// "ml/sidenote/". It is empty for the whole bucket.
func KeyPrefix(bucketURL *url.URL) string {
	directory := path.Join("/", bucketURL.Path, bucketURL.Query().Get("prefix"))
	return strings.TrimLeft(directory+"/", "/")
}
