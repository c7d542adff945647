/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor

import "github.com/sidenote-dev/sidenote/pkg/payload/jsonview"

// The field numbers of ModelStreamInferResponse in Triton's grpc_service.proto.
const fieldErrorMessage, fieldInferResponse = 1, 2

// StreamResponse is one response of a ModelStreamInfer call.
type StreamResponse struct {
	Protobuf
	// Error is Triton's error_message.
	Error string
	// IsWrapped reports that the message is a ModelStreamInferResponse, and not a bare ModelInferResponse.
	IsWrapped bool
	// IsFinal is set if Triton's parameter triton_final_response is true, so no further response follows. MayContinue is
	// set if it is false. MLServer and rejected requests omit the parameter.
	IsFinal, MayContinue bool
}

// ParseStreamResponse reads a response of ModelStreamInfer, or its beginning, without the gRPC prefix. It does not
// allocate. Triton wraps each ModelInferResponse in a ModelStreamInferResponse, and MLServer sends it bare.
func ParseStreamResponse(message []byte) StreamResponse {
	response := StreamResponse{IsWrapped: true}
	fields := fieldScanner{rest: message}
	for fields.scan() {
		switch fields.number {
		case fieldErrorMessage:
			response.Error = jsonview.View(fields.value)
		case fieldInferResponse:
			response.Protobuf = ParseProtobuf(fields.value, false)
		default:
			return StreamResponse{Protobuf: ParseProtobuf(message, false)}
		}
	}
	// If field 2 is not a valid message, it is the model version of an unwrapped ModelInferResponse. Parse it as such.
	if response.IsMalformed && !fields.isMalformed {
		return StreamResponse{Protobuf: ParseProtobuf(message, false)}
	}
	response.IsMalformed = fields.isMalformed
	isFinal, exists := response.lookUpBool("triton_final_response")
	response.IsFinal, response.MayContinue = isFinal, exists && !isFinal
	return response
}
