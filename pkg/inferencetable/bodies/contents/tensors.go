/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

const (
	// MaxJoinedTensors limits the number of tensors that JoinOutputs returns.
	MaxJoinedTensors = 100
	// maxJoinedTexts limits the elements of a joined BYTES tensor. Any excess is appended to the last element.
	maxJoinedTexts = 128
)

// StreamResponses yields the responses to a request of ModelStreamInfer. body is one message, or several with prefixes.
func StreamResponses(body []byte) iter.Seq[tensor.StreamResponse] {
	return func(yield func(tensor.StreamResponse) bool) {
		if len(body) > 0 && body[0] != 0 { // No protobuf field begins with 0.
			yield(tensor.ParseStreamResponse(body))
			return
		}
		for rest := body; len(rest) > 0 && rest[0] == 0; {
			var message []byte
			message, rest = grpcframe.Cut(rest)
			if !yield(tensor.ParseStreamResponse(message)) {
				return
			}
		}
	}
}

// JoinOutputs returns the outputs of StreamResponses. An output that is split across responses becomes one tensor:
// BYTES are joined element by element, and numbers form one row.
func JoinOutputs(body []byte) []tensor.Tensor {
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
				joiners[key] = &joiner{joined: piece}
			}
		}
	}

	outputs := make([]tensor.Tensor, len(keys))
	for i, key := range keys {
		outputs[i] = joiners[key].result()
	}
	return outputs
}

// joiner joins the pieces of one output.
type joiner struct {
	// joined starts as the output in the first response, and accumulates the numbers from later responses. BYTES elements
	// accumulate in texts instead.
	joined     tensor.Tensor
	hasSeveral bool
	texts      [][]byte
}

func (j *joiner) add(piece tensor.Tensor) {
	if !j.hasSeveral {
		first := j.joined
		j.hasSeveral = true
		j.joined.Raw, j.joined.Contents = nil, nil
		j.add(first)
	}
	if piece.Datatype != "BYTES" {
		j.joined.Raw = append(j.joined.Raw, piece.Raw...)
		j.joined.Contents = append(j.joined.Contents, piece.Contents...)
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

func (j *joiner) result() tensor.Tensor {
	t := j.joined
	for _, text := range j.texts {
		t.Raw = tensor.AppendBytes(t.Raw, jsonview.View(text))
	}
	if j.hasSeveral && t.Datatype != "BYTES" {
		t.Shape = []int64{1, 0}
		for range t.Values() {
			t.Shape[1]++
		}
	}
	return t
}

// TensorElement returns a value as a bool, int64, uint64, float32, float64 or string.
func TensorElement(v tensor.Value) any {
	switch v.Kind {
	case tensor.Bool:
		return v.Integer != 0
	case tensor.Int:
		return int64(v.Integer)
	case tensor.Uint:
		return v.Integer
	case tensor.Float32:
		return float32(v.Float)
	case tensor.Float64:
		return v.Float
	default:
		return string(v.Bytes)
	}
}
