/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor

import (
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// MaxJoinedTensors limits the number of tensors that JoinOutputs returns.
	MaxJoinedTensors = 100
	// maxJoinedTexts limits the elements of a joined BYTES tensor. Any excess is appended to the last element.
	maxJoinedTexts = 128
)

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

// StreamResponses yields the responses to a request of ModelStreamInfer. body is one message, or several with prefixes.
func StreamResponses(body []byte) iter.Seq[StreamResponse] {
	return func(yield func(StreamResponse) bool) {
		if len(body) > 0 && body[0] != 0 { // No protobuf field begins with 0.
			yield(ParseStreamResponse(body))
			return
		}
		for rest := body; len(rest) > 0 && rest[0] == 0; {
			var message []byte
			message, rest = grpcframe.Cut(rest)
			if !yield(ParseStreamResponse(message)) {
				return
			}
		}
	}
}

// JoinOutputs returns the outputs of StreamResponses. An output that is split across responses becomes one tensor:
// BYTES are joined element by element, and numbers form one row.
func JoinOutputs(body []byte) []Tensor {
	// The key includes the model and the request ID, because one body can contain responses to several requests.
	type outputKey struct{ model, id, name, datatype string }
	var keys []outputKey
	joiners := map[outputKey]*joiner{}
	for response := range StreamResponses(body) {
		for piece := range response.Tensors() {
			key := outputKey{response.Model, response.ID, piece.Name, piece.Datatype}
			if j := joiners[key]; j != nil {
				j.add(piece)
			} else if len(keys) < MaxJoinedTensors {
				keys = append(keys, key)
				joiners[key] = &joiner{tensor: piece}
			}
		}
	}

	outputs := make([]Tensor, len(keys))
	for i, key := range keys {
		outputs[i] = joiners[key].result()
	}
	return outputs
}

// joiner joins the pieces of one output.
type joiner struct {
	// tensor starts as the output in the first response, and accumulates the numbers from later responses. BYTES elements
	// accumulate in texts instead.
	tensor     Tensor
	hasSeveral bool
	texts      [][]byte
}

func (j *joiner) add(piece Tensor) {
	if !j.hasSeveral {
		first := j.tensor
		j.hasSeveral = true
		j.tensor.raw, j.tensor.Contents = nil, nil
		j.add(first)
	}
	if piece.Datatype != "BYTES" {
		j.tensor.raw = append(j.tensor.raw, piece.raw...)
		j.tensor.Contents = append(j.tensor.Contents, piece.Contents...)
		return
	}
	index := 0
	for value := range piece.Values() {
		if index == len(j.texts) {
			j.texts = append(j.texts, nil)
		}
		j.texts[index] = append(j.texts[index], value.Bytes...)
		index = min(index+1, maxJoinedTexts-1)
	}
}

func (j *joiner) result() Tensor {
	t := j.tensor
	for _, text := range j.texts {
		t.raw = AppendBytes(t.raw, jsonview.View(text))
	}
	if j.hasSeveral && t.Datatype != "BYTES" {
		t.Shape = []int64{1, 0}
		for range t.Values() {
			t.Shape[1]++
		}
	}
	return t
}
