/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
)

const (
	grpcStatusOK      = "0"
	grpcStatusUnknown = "2"
)

// ReadGRPCStatus records the status of a gRPC call, if a header or a trailer has it.
func (r *Response) ReadGRPCStatus(header http.Header) {
	if status := header.Get("Grpc-Status"); status != "" {
		r.GRPCStatus = status
		r.grpcMessage = header.Get("Grpc-Message")
	}
}

// TakeGRPCError removes the grpc-message of a failed call from the response, and returns it as the last frame of the
// body, which has the given content type. It returns nil if there is none.
func (r *Response) TakeGRPCError(contentType string) []byte {
	message := r.grpcMessage
	r.grpcMessage = ""
	if message == "" || r.GRPCStatus == grpcStatusOK || !isGRPC(contentType) {
		return nil
	}
	return payload.GRPCTrailerFrame(r.GRPCStatus, message)
}

func isGRPC(contentType string) bool {
	mediaType := bodyparse.MediaType(contentType)
	return mediaType == "application/grpc" || strings.HasPrefix(mediaType, "application/grpc+")
}

// grpcMessageContentType returns the content type of a single message of a gRPC body.
func grpcMessageContentType(bodyContentType string) string {
	if strings.HasSuffix(bodyparse.MediaType(bodyContentType), "+json") {
		return contentTypeJSON
	}
	return contentTypeProtobuf
}

// parseSingleGRPCMessage returns the message of a gRPC body that consists of exactly one. On the wire, a unary call
// cannot be distinguished from a stream with one message.
func parseSingleGRPCMessage(body []byte) (message []byte, isCompressed, ok bool) {
	if len(body) < grpcframe.PrefixBytes || grpcframe.Size(body) != int64(len(body)) {
		return nil, false, false
	}
	return body[grpcframe.PrefixBytes:], body[0] == 1, true
}

// messageHead returns data, a result of Body.decode, unless that is a truncated and compressed message. It then returns
// the decompressed beginning, which contains the name of the model.
func (b *Body) messageHead(data []byte) []byte {
	const maxBytes = 4 << 10
	if len(data) > grpcframe.PrefixBytes && data[0] == 1 { // No protobuf field begins with 1.
		data, _ = b.decompress(data[grpcframe.PrefixBytes:], b.MessageEncoding, maxBytes)
	}
	return data
}

// endsAtGRPCMessageBoundary reports whether body consists only of complete gRPC messages.
func endsAtGRPCMessageBoundary(body []byte) bool {
	for len(body) >= grpcframe.PrefixBytes {
		size := grpcframe.Size(body)
		if size > int64(len(body)) {
			return false
		}
		body = body[size:]
	}
	return len(body) == 0
}
