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

// These reasons mean that the request would be replayed if the table had it as it was sent.
const (
	reasonRedacted     = "request was redacted"
	reasonNoMedia      = "media of the request not stored"
	reasonNoHistory    = "older messages of the request not stored"
	reasonNoBody       = "request body not stored"
	reasonNoPath       = "no path (logged by KServe's logger)"
	reasonPartialQuery = "query parameters not recorded"
)

var incompleteReasons = []string{
	reasonRedacted, reasonNoMedia, reasonNoHistory, reasonNoBody, reasonNoPath, reasonPartialQuery,
}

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
	case x.IsUnsampled():
		// This is none of incompleteReasons, because the sampled requests stand for the others.
		return "body not sampled"
	case isGRPC(x):
		return "gRPC"
	case x.Unsplit != "":
		return table.UnsplitSummary
	case slices.Contains(refusedStatuses, x.Status):
		return "refused with 401, 403, 404 or 405"
	case x.Path != "" && !egress.IsRequestPath(x.Path+"?"+x.Query), strings.Contains(x.Path, "?"):
		return "invalid path"
	case dotSegment.MatchString(x.Path):
		return "path with dot segments"
	case requestMethod(x) != http.MethodPost && (x.Method != "" || x.HasWholeRequest()):
		// A missing method is inferred from the body, so it is unknown if that is missing too.
		return "not a POST request"
	case x.Metadata[cloudevent.MCPMethod] != "":
		// Skip calls that the sidecar marked as MCP. It may have recognized them by headers, which are not recorded.
		return string(replayable.AgentCall)
	}
	if blocker := replayable.FindBlocker(x.Decoder(), x.RequestBody()); blocker != replayable.Safe {
		return string(blocker)
	}

	incomplete := incompleteReason(x)
	switch {
	case x.Path == "" || isInference(x) || slices.Contains(allowedPaths, x.Path):
		return incomplete
	case incomplete != "":
		// Neither the whole request nor an allowed path would be enough.
		return incomplete + ", and " + ReasonUnknownPath
	default:
		return ReasonUnknownPath
	}
}

// incompleteReason returns one of incompleteReasons, or "" if the table has the request as it was sent.
func incompleteReason(x *table.Exchange) string {
	switch {
	case x.RequestRedacted:
		return reasonRedacted
	case x.RequestOmitted == table.OmittedMedia:
		return reasonNoMedia
	case x.RequestOmitted == table.OmittedHistory:
		return reasonNoHistory
	case !x.HasWholeRequest():
		return reasonNoBody
	case x.Path == "":
		return reasonNoPath
	case x.QueryPartial:
		return reasonPartialQuery
	default:
		return ""
	}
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
