/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// ReasonUnknownPath is the [SkipReason] of a request that would be replayed if its path were allowed.
const ReasonUnknownPath = "not a known inference path"

// refusedStatuses mean that the client had no right to make a request, or that the server has no such route.
var refusedStatuses = []int64{
	http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
}

// SkipReason returns why the request of an exchange must not or cannot be replayed, as a phrase for a report. It is
// empty if the request can be replayed. The exchange must have been read with its bodies.
//
// Anyone who reaches a model can put a request into the table, and a replay adds the operator's credentials. So only a
// POST is sent, to a known inference path or to one of allowedPaths, which are compared byte for byte.
func SkipReason(x *table.Exchange, allowedPaths ...string) string {
	switch {
	case x.DerivedFrom != "":
		return table.DerivedSummary
	case isGRPC(x):
		return "gRPC"
	case x.Unsplit != "":
		return table.UnsplitSummary
	case slices.Contains(refusedStatuses, x.Status):
		return "refused with 401, 403, 404 or 405"
	case x.RequestRedacted:
		return "request was redacted"
	case x.RequestOmitted == table.OmittedMedia:
		return "media of the request not stored"
	case x.RequestOmitted == table.OmittedHistory:
		return "older messages of the request not stored"
	case !x.HasWholeRequest():
		return "request body not stored"
	case x.Path == "":
		return "no path (logged by KServe's logger)"
	case !egress.IsRequestPath(x.Path + "?" + x.Query), strings.Contains(x.Path, "?"):
		return "invalid path"
	case dotSegment.MatchString(x.Path):
		return "path with dot segments"
	case requestMethod(x) != http.MethodPost:
		return "not a POST request"
	case x.Metadata[cloudevent.MCPMethod] != "":
		// Skip calls that the sidecar marked as MCP. It may have recognized them by headers, which are not recorded.
		return string(replayable.AgentCall)
	}
	if blocker := replayable.FindBlocker(x.Decoder(), x.RequestBody()); blocker != replayable.Safe {
		return string(blocker)
	}
	if x.QueryPartial {
		return "query parameters not recorded"
	}
	if !isInference(x) && !slices.Contains(allowedPaths, x.Path) {
		return ReasonUnknownPath
	}
	return ""
}

// isInference reports whether the request went to a known inference path. A path with an unknown prefix counts only if
// the recorded status was 2xx. The absence of an error is not enough, because a client can hang up early.
func isInference(x *table.Exchange) bool {
	isListed, hasPrefix := replayable.MatchInferencePath(x.Path)
	return isListed && (!hasPrefix || x.Status/100 == 2)
}

// dotSegment matches "." and ".." as any server or proxy may read them: escaped any number of times, between
// backslashes, or before parameters.
var dotSegment = regexp.MustCompile(`(?i)([/\\]|%(25)*(2f|5c))(\.|%(25)*2e){1,2}($|[/\\;?]|%(25)*(2f|5c|3b|3f|23|00))`)

// grpcMethodPattern matches /PACKAGE.SERVICE/METHOD.
var grpcMethodPattern = regexp.MustCompile(`^/[\w.]+\.\w+/\w+$`)

// isGRPC reports whether an exchange is a gRPC call, based on its gRPC status, or by its content type and path.
func isGRPC(x *table.Exchange) bool {
	isMessage := x.RequestType == "application/protobuf" && grpcMethodPattern.MatchString(x.Path)
	return isMessage || x.GRPCStatus != nil || strings.HasPrefix(x.RequestType, "application/grpc")
}
