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

// ParseBaseURL reads an address that paths follow. Its errors don't quote it: it may have a password.
func ParseBaseURL(text string) (*url.URL, error) {
	base, err := url.Parse(text)
	if err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Host == "" || base.User != nil || base.RawQuery != "" || base.Fragment != "" {
		return nil, errors.New("write an http or https address without credentials and without a query, such as http://my-model")
	}
	return base, nil
}

// IsRequestPath reports whether a text of somebody else is the path and query of a request, or nothing. After the host of an
// address, any other text could make another host of it.
func IsRequestPath(text string) bool {
	odd := func(r rune) bool { return r <= ' ' || r == 0x7f || r == '#' }
	return text == "" || text[0] == '/' && !strings.ContainsFunc(text, odd)
}

// JoinPath returns the address of a path and query behind a base. It leaves out what is no path. All others stay byte for
// byte: a model may tell apart what means the same.
func JoinPath(base *url.URL, path string) string {
	if !IsRequestPath(path) {
		path = ""
	}
	host := url.URL{Scheme: base.Scheme, Host: base.Host}
	return host.String() + strings.TrimSuffix(base.EscapedPath(), "/") + path
}
