/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// SkipReason returns why the request of an exchange must not or cannot be replayed, as a phrase for a report. It is
// empty if the request can be replayed. The exchange must have been read with its bodies.
func SkipReason(x *table.Exchange) string {
	switch {
	case isGRPC(x):
		return "gRPC"
	case x.Unsplit != "":
		return table.UnsplitSummary
	case x.RequestBytes == nil:
		return "request body not stored"
	case x.Path == "":
		return "no path (logged by KServe's logger)"
	case !egress.IsRequestPath(x.Path):
		return "invalid path"
	case x.Method == http.MethodDelete:
		return "DELETE request"
	case x.Metadata["mcpmethod"] != "":
		// The agent also recognizes MCP by its headers, which are not recorded.
		return string(payload.ReplayAgentCall)
	}
	if blocker := x.Decoder().ReplayBlocker(x.RequestBody()); blocker != payload.ReplaySafe {
		return string(blocker)
	}
	if x.QueryPartial {
		return "query parameters not recorded"
	}
	return ""
}

// grpcMethodPattern matches /PACKAGE.SERVICE/METHOD.
var grpcMethodPattern = regexp.MustCompile(`^/[\w.]+\.\w+/\w+$`)

// isGRPC also recognises a call without a response. A single message is stored as application/protobuf.
func isGRPC(x *table.Exchange) bool {
	isMessage := x.RequestType == "application/protobuf" && grpcMethodPattern.MatchString(x.Path)
	return isMessage || x.GRPCStatus != nil || strings.HasPrefix(x.RequestType, "application/grpc")
}
