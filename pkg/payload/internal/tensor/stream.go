/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor

import "github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"

// The field numbers of ModelStreamInferResponse in Triton's grpc_service.proto.
const fieldErrorMessage, fieldInferResponse = 1, 2

// StreamResponse is one response of a ModelStreamInfer call.
type StreamResponse struct {
	Protobuf
	// Error is Triton's error_message.
	Error string
	// IsFinal is Triton's parameter triton_final_response: the request gets no further response.
	IsFinal bool
}

// ParseStreamResponse reads a response of ModelStreamInfer, or its beginning, without the gRPC prefix. It does not
// allocate. Triton wraps each ModelInferResponse in a ModelStreamInferResponse, and MLServer sends it bare.
func ParseStreamResponse(message []byte) StreamResponse {
	var response StreamResponse
	fields := fieldScanner{rest: message}
	for fields.scan() {
		switch fields.number {
		case fieldErrorMessage:
			response.Error = rawjson.View(fields.value)
		case fieldInferResponse:
			response.Protobuf = ParseProtobuf(fields.value, false)
		default:
			return StreamResponse{Protobuf: ParseProtobuf(message, false)}
		}
	}
	// The first two fields of a bare response are the model's name and version, and a version is not a message.
	if response.IsMalformed && !fields.isMalformed {
		return StreamResponse{Protobuf: ParseProtobuf(message, false)}
	}
	response.IsMalformed = fields.isMalformed
	response.IsFinal = response.BoolParameter("triton_final_response")
	return response
}
