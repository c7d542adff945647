/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"strings"

	"go.uber.org/zap"
)

// parseErrorCauses are the phrases with which net/http rejects an HTTP/1 response. Its errors have no types,
// and go on to quote the response, so only these phrases are logged.
var parseErrorCauses = []string{
	"malformed HTTP response", "malformed HTTP version", "malformed HTTP status code", "malformed MIME header",
	"bad Content-Length", "invalid empty Content-Length", "multiple Content-Length headers",
	"unsupported transfer encoding", "too many transfer encodings", "bad trailer key", "response headers exceeded",
	"malformed chunked encoding", "invalid byte in chunk length", "empty hex number for chunk length",
	"chunk length too large", "chunked line ends with bare LF", "invalid CR in chunked line", "header line too long",
}

// logParseError warns if err means that the model server's response is not valid HTTP. The client gets only a closed
// connection, whereas without the proxy it might have accepted the response.
func (p *proxiedRequest) logParseError(err error) {
	if p.body != nil && p.body.HasFailed() {
		return // net/http rejects the chunks of a request with the same phrases.
	}
	for _, cause := range parseErrorCauses {
		if strings.Contains(err.Error(), cause) {
			p.proxy.sampledLogger.Warn("aborted a response of the model server that is not valid HTTP",
				zap.String("cause", cause))
			return
		}
	}
}
