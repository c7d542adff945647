/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// jsonLengthHeader is the header of the Open Inference Protocol's binary tensor extension.
const jsonLengthHeader = "Inference-Header-Content-Length"

// Request is a recorded request as a [Replayer] sends it.
type Request struct {
	Method string
	// URL is where to send the request. Use its RequestURI method, because the exact path may be in Opaque, not Path.
	URL *url.URL
	// Header holds all headers except Host, Connection and Content-Length. A header with an empty value is not sent.
	Header http.Header
	// Body may share its memory with the exchange, and must not be modified.
	Body []byte
}

// NewRequest rebuilds a recorded request for an endpoint. The request names the recorded exchange as its origin, so
// that an erasure finds the copy that a logged endpoint stores.
func NewRequest(endpoint Endpoint, recorded *table.Exchange) Request {
	path := recorded.Path
	body := llmrequest.HTTPBody(recorded.RequestBody().Data)
	if endpoint.Model != "" {
		path, body = replayable.WithModel(path, body, endpoint.Model)
	}
	if recorded.Query != "" {
		path += "?" + recorded.Query
	}

	// The empty User-Agent suppresses the default of net/http.
	header := http.Header{"User-Agent": {""}}
	if len(body) > 0 {
		header.Set("Content-Type", cmp.Or(recorded.RequestType, "application/json"))
	}
	if recorded.RequestJSONBytes != nil {
		header.Set(jsonLengthHeader, strconv.FormatInt(*recorded.RequestJSONBytes, 10))
	}
	if metadata.IsValidEventID(recorded.CorrelationID) {
		header.Set(metadata.DerivedFromHeader, recorded.CorrelationID)
	}
	for name, values := range endpoint.Header {
		header[http.CanonicalHeaderKey(name)] = values
	}
	return Request{Method: requestMethod(recorded), URL: requestURL(endpoint.URL, path), Header: header, Body: body}
}

// requestMethod returns the recorded HTTP method. If none was recorded, it assumes POST with a body, and GET without.
func requestMethod(recorded *table.Exchange) string {
	if len(recorded.RequestBody().Data) > 0 {
		return cmp.Or(recorded.Method, http.MethodPost)
	}
	return cmp.Or(recorded.Method, http.MethodGet)
}

// newHTTPRequest builds the request to replay. It avoids [http.NewRequestWithContext], which would reparse the URL.
func newHTTPRequest(ctx context.Context, endpoint Endpoint, recorded *table.Exchange) *http.Request {
	r := NewRequest(endpoint, recorded)
	// An erasure finds replayed copies of a request by DerivedFromHeader, but KServe's transformer does not forward that
	// header to the predictor. Add a request ID, so that the erasure can still find the predictor's row.
	if r.Header.Get(metadata.DerivedFromHeader) != "" && r.Header.Get("X-Request-Id") == "" {
		r.Header.Set("X-Request-Id", "replay-"+rand.Text())
	}
	request := &http.Request{Method: r.Method, URL: r.URL, Header: r.Header, ContentLength: int64(len(r.Body))}
	if len(r.Body) > 0 {
		request.Body = io.NopCloser(bytes.NewReader(r.Body))
	}
	return request.WithContext(ctx)
}

// requestURL appends a path with an optional query to base, so that net/http sends it byte for byte.
func requestURL(base *url.URL, path string) *url.URL {
	if !egress.IsRequestPath(path) {
		path = ""
	}
	rawPath, rawQuery, hasQuery := strings.Cut(path, "?")
	rawPath = egress.JoinPath(base, rawPath)

	// Opaque is sent verbatim, unless it starts with "//" and therefore looks like a host.
	target := &url.URL{Scheme: base.Scheme, Host: base.Host, RawQuery: rawQuery, ForceQuery: hasQuery}
	if !strings.HasPrefix(rawPath, "//") {
		target.Opaque = rawPath
		return target
	}
	target.RawPath = rawPath
	target.Path, _ = url.PathUnescape(rawPath)
	if target.EscapedPath() != rawPath {
		// net/url would re-escape this path, which starts with "//". The only way to send it unchanged is to put the full
		// URL in the request line (the absolute form of RFC 9112, section 3.2.2).
		target.Opaque = "//" + base.Host + rawPath
	}
	return target
}
