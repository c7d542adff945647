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

// JoinPath returns the escaped path at which a server with the given base URL serves an escaped request path. The path
// "/" is the base URL itself. Nothing is repeated if the request path already starts with the base path, or with the
// /v1 in which the base URLs of OpenAI-compatible servers end.
func JoinPath(base *url.URL, path string) string {
	prefix := strings.TrimSuffix(base.EscapedPath(), "/")
	switch {
	case hasPathPrefix(path, prefix):
		return path
	case path == "/":
		return base.EscapedPath()
	case hasPathPrefix(path, "/v1"):
		return strings.TrimSuffix(prefix, "/v1") + path
	default:
		return prefix + path
	}
}

// hasPathPrefix reports whether path starts with the segments of prefix, which must not end in a slash.
func hasPathPrefix(path, prefix string) bool {
	return strings.HasPrefix(path+"/", prefix+"/")
}

// WithoutURL removes the URL from an error, because its path or query may be a secret.
func WithoutURL(err error) error {
	if urlErr, hasURL := errors.AsType[*url.Error](err); hasURL {
		return urlErr.Err
	}
	return err
}
