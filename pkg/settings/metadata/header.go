/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

const (
	zeroTraceID = "-00000000000000000000000000000000-"

	maxHeaderNameBytes = 256
	// maxClientIDBytes limits IDs that come from request headers. It is checked separately because a bounded
	// repetition in clientIDPattern would need 100 KiB of memory.
	maxClientIDBytes = 128
)

// DerivedFromHeader is the request header that links a replayed request, or a request to an LLM judge, to the original
// exchange by its correlation ID. The agent logs a value that passes [IsValidEventID] as the attribute derivedfrom.
const DerivedFromHeader = "X-Sidenote-Derived-From"

var (
	clientIDPattern    = regexp.MustCompile(`^[0-9A-Za-z._:/-]+$`)
	traceParentPattern = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)
)

// credentialHeaders are always rejected, regardless of the cluster's denylist.
var credentialHeaders = []string{"authorization", "proxy-authorization", "cookie", "set-cookie"}

// BuiltInHeaders returns the request headers from which the agent sets an attribute without being configured to, in
// order of precedence. It returns nil for any other attribute.
func BuiltInHeaders(attribute string) []string {
	switch attribute {
	case cloudevent.RequestID:
		return []string{"X-Request-Id"}
	case cloudevent.ClientRequestID:
		return []string{"X-Client-Request-Id"}
	case cloudevent.TraceParent:
		return []string{"Traceparent"}
	}

	var names []string
	for _, header := range SessionHeaders() {
		if header.Attribute == attribute {
			names = append(names, header.Name)
		}
	}
	return names
}

// ValidateHeader returns an error if the named request header cannot be the source of an attribute: the name is not
// an HTTP token of at most 256 bytes, or the header carries credentials.
func ValidateHeader(name string) error {
	if len(name) > maxHeaderNameBytes || !httpguts.ValidHeaderFieldName(name) {
		return fixable.Errorf("invalid header name %q", name).WithRemedy("use letters, digits and hyphens, as in X-Tenant")
	}
	if slices.Contains(credentialHeaders, strings.ToLower(name)) {
		return fixable.Errorf("header %q carries credentials and must not be logged", name).WithRemedy("use another header")
	}
	return nil
}

// IsValidClientID reports whether an ID from a request header has 1 to 128 letters, digits or characters of "._:/-".
func IsValidClientID(id string) bool {
	return len(id) <= maxClientIDBytes && clientIDPattern.MatchString(id)
}

// IsValidEventID reports whether a client's Ce-Id can be the ID of an event: 1 to 128 printable ASCII characters.
func IsValidEventID(id string) bool {
	return id != "" && len(id) <= maxClientIDBytes && IsHeaderSafe(id)
}

// IsValidTraceParent reports whether value has the form of the header traceparent of W3C Trace Context, and names a
// trace. A client without a tracer may send a trace ID of zeros, which names none.
func IsValidTraceParent(value string) bool {
	return traceParentPattern.MatchString(value) && !strings.Contains(value, zeroTraceID)
}
