/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"bytes"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
)

// hasFrames reports whether a body is a sequence of length-prefixed messages, as in gRPC, gRPC-Web and Connect.
func hasFrames(body payload.Body) bool {
	const maxFlags = 3 // Compressed, and the end of a Connect stream.
	contentType := strings.ToLower(body.ContentType)
	isFramedType := strings.HasPrefix(contentType, "application/grpc") ||
		strings.HasPrefix(contentType, "application/connect+")
	return isFramedType && len(body.Data) > 0 && body.Data[0] <= maxFlags
}

// maskKeepingLengths is MaskCredentials for a body with length prefixes, which a mask of another length would break.
func maskKeepingLengths(data []byte, isFramed bool) []byte {
	masked, isCopy := data, false
	for rest := data; len(rest) > 0; {
		message := rest
		if rest = nil; isFramed {
			message, rest = grpcframe.Cut(message)
		}
		start := len(data) - len(rest) - len(message)
		for _, span := range payload.Credentials(message) {
			if !isCopy {
				masked, isCopy = bytes.Clone(data), true
			}
			value := masked[start+span.Start : start+span.End]
			for i := range value {
				value[i] = '*'
			}
			value[0], value[len(value)-1] = '"', '"'
		}
	}
	return masked
}
