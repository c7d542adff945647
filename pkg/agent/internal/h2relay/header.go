/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package h2relay

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2/hpack"
)

// maxHeaderListBytes bounds a header list, as RFC 9113 measures it in section 6.5.2, and its encoded block.
const maxHeaderListBytes = 1 << 20

// headerList is the decoded header or trailer of a request or a response.
type headerList struct {
	// If a pseudo-header is repeated, the last one counts.
	method, path, authority string
	status                  int
	fields                  http.Header
	size                    int64
	endsStream              bool
}

// add skips a value that net/http would refuse, because the recorder copies some values into the headers of events.
func (l *headerList) add(field hpack.HeaderField) {
	l.size += int64(field.Size())
	switch {
	case l.size > maxHeaderListBytes:
	case !httpguts.ValidHeaderFieldValue(field.Value):
	case field.Name == ":method":
		l.method = field.Value
	case field.Name == ":path":
		l.path = field.Value
	case field.Name == ":authority":
		l.authority = field.Value
	case field.Name == ":status":
		l.status, _ = strconv.Atoi(field.Value)
	case !field.IsPseudo(), field.Name == ":protocol": // net/http also keeps this pseudo-header among the fields.
		l.fields.Add(field.Name, field.Value)
	}
}

func (l *headerList) isRequest() bool {
	return l.method != "" || l.path != ""
}

func (l *headerList) request(ctx context.Context) *http.Request {
	target, err := url.ParseRequestURI(l.path)
	if err != nil {
		path, query, _ := strings.Cut(l.path, "?")
		target = &url.URL{Path: path, RawQuery: query}
	}
	request := http.Request{
		Method:     l.method,
		URL:        target,
		RequestURI: l.path,
		Host:       cmp.Or(l.authority, l.fields.Get("Host")),
		ProtoMajor: 2,
		Header:     l.fields,
	}
	if !l.endsStream {
		request.ContentLength = -1
	}
	return request.WithContext(ctx)
}

// response returns the response to a request with the given method.
func (l *headerList) response(method string) *http.Response {
	response := &http.Response{StatusCode: l.status, Header: l.fields, ContentLength: DeclaredLength(l.fields)}
	// These responses may declare the length of a body that they do not carry (RFC 9113, section 8.1.1).
	if method == http.MethodHead || l.status == http.StatusNoContent || l.status == http.StatusNotModified {
		response.ContentLength = 0
	}
	return response
}

// DeclaredLength returns the Content-Length of a header in bytes, or -1 if it is missing or invalid.
func DeclaredLength(header http.Header) int64 {
	length, err := strconv.ParseInt(cmp.Or(header.Get("Content-Length"), "-1"), 10, 64)
	if err != nil {
		return -1
	}
	return max(length, -1)
}
