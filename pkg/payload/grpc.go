/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"encoding/binary"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// gRPC-Web sends a call's trailer at the end of the body, in a frame with this flag
// (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-WEB.md).
const grpcTrailerFlag = 0x80

// GRPCTrailerFrame returns the frame that ends a failed call in gRPC-Web. The arguments are the values of grpc-status
// and grpc-message, as they were sent.
func GRPCTrailerFrame(status, message string) []byte {
	trailer := "grpc-status: " + status + "\r\ngrpc-message: " + message + "\r\n"
	return append(binary.BigEndian.AppendUint32([]byte{grpcTrailerFlag}, uint32(len(trailer))), trailer...)
}

// CutGRPCError splits a body that ends with a GRPCTrailerFrame into the frames before it, and the decoded grpc-message
// as valid UTF-8. For any other body it returns data and "".
func CutGRPCError(data []byte) (frames []byte, message string) {
	var lastFrame, trailer []byte
	for rest := data; len(rest) > 0; {
		lastFrame = rest
		trailer, rest = grpcframe.Cut(rest)
	}
	if len(lastFrame) == 0 || lastFrame[0] != grpcTrailerFlag {
		return data, ""
	}
	message = trailerField(trailer, "grpc-message")
	if message == "" || trailerField(trailer, "grpc-status") == "0" {
		return data, ""
	}
	// gRPC requires that a message with an invalid escape is kept.
	if decoded, err := url.PathUnescape(message); err == nil {
		message = decoded
	}
	return data[:len(data)-len(lastFrame)], strings.Clone(strutil.ValidUTF8(message))
}

// GRPCWebStatus returns the status in the message of gRPC-Web's last frame, or "" if there is no valid one.
func GRPCWebStatus(trailer []byte) string {
	status, err := strconv.ParseUint(trailerField(trailer, "grpc-status"), 10, 32)
	if err != nil {
		return ""
	}
	return strconv.FormatUint(status, 10)
}

// connectCodes are Connect's names for the gRPC statuses from 1 on (https://connectrpc.com/docs/protocol).
var connectCodes = []string{
	"canceled", "unknown", "invalid_argument", "deadline_exceeded", "not_found", "already_exists", "permission_denied",
	"resource_exhausted", "failed_precondition", "aborted", "out_of_range", "unimplemented", "internal", "unavailable",
	"data_loss", "unauthenticated",
}

// ConnectStatus returns the gRPC status for the message that ends a Connect stream.
func ConnectStatus(message []byte) string {
	failure := jsonview.Parse(message).Get("error")
	if !failure.IsObject() {
		return "0"
	}
	code := failure.Get("code").Str
	if !slices.Contains(connectCodes, code) {
		code = "unknown"
	}
	return strconv.Itoa(1 + slices.Index(connectCodes, code))
}

func trailerField(trailer []byte, name string) string {
	for line := range strings.Lines(jsonview.View(trailer)) {
		if key, value, _ := strings.Cut(line, ":"); strings.EqualFold(key, name) {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
