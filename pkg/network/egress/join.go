/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress

import (
	"errors"
	"net/url"
	"strings"
)

// ParseBaseURL parses a URL to append request paths to. It may have a path, but no credentials, query or fragment.
// The error does not include the URL, which may contain a password.
func ParseBaseURL(rawURL string) (*url.URL, error) {
	base, err := url.Parse(rawURL)
	if err != nil || !isValidBaseURL(base) {
		return nil, errors.New(
			"URL must use http or https and contain no credentials or query, such as http://my-model")
	}
	return base, nil
}

func isValidBaseURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.User == nil && u.RawQuery == "" && u.Fragment == ""
}

// IsRequestPath reports whether the untrusted string s is empty or an absolute path with an optional query. Anything
// else, such as "@other/x", could change the host of a URL that it is appended to.
func IsRequestPath(s string) bool {
	if s == "" {
		return true
	}
	return s[0] == '/' && !strings.ContainsFunc(s, isForbiddenInPath)
}

// isForbiddenInPath matches ASCII control characters, the space and the fragment delimiter.
func isForbiddenInPath(r rune) bool {
	return r <= ' ' || r == 0x7f || r == '#'
}
