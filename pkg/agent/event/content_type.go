/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"mime"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

const (
	contentTypeJSON        = "application/json"
	contentTypeText        = "text/plain; charset=utf-8"
	contentTypeProtobuf    = "application/protobuf"
	contentTypeOctetStream = "application/octet-stream"
	contentTypeEventStream = "text/event-stream"

	maxContentTypeBytes = 256
)

// normalizeContentType turns a body's Content-Type into a datacontenttype that every receiver can parse, and that none
// mistakes for a structured event. Parameters are separated by "; ", because the JavaScript SDK (10.0.0) does not
// recognize JSON otherwise.
func normalizeContentType(contentType string) string {
	// Skip parsing for the most common values.
	switch contentType {
	case contentTypeJSON, "application/json; charset=utf-8", contentTypeText, contentTypeOctetStream:
		return contentType
	}

	mediaType, parameters, err := mime.ParseMediaType(contentType)
	if err != nil {
		// The media type may be usable even if a parameter is malformed or duplicated.
		mediaType = bodyparse.MediaType(contentType)
		parameters = nil
	}

	if strings.HasPrefix(mediaType, "application/cloudevents") {
		if strings.HasSuffix(mediaType, "+json") {
			return contentTypeJSON
		}
		return contentTypeOctetStream
	}

	formatted := mime.FormatMediaType(mediaType, parameters)
	isValid := formatted != "" && strings.Contains(mediaType, "/")
	if !isValid || len(formatted) > maxContentTypeBytes {
		return contentTypeOctetStream
	}
	return formatted
}
