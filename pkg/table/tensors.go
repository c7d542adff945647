/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/x448/float16"
	"google.golang.org/protobuf/encoding/protowire"
)

// inference is a request or a response of the Open Inference Protocol, as it is written in JSON.
type inference struct {
	Model   string   `json:"model_name,omitempty"`
	ID      string   `json:"id,omitempty"`
	Inputs  []tensor `json:"inputs,omitempty"`
	Outputs []tensor `json:"outputs,omitempty"`
}

type tensor struct {
	Name     string  `json:"name"`
	Datatype string  `json:"datatype"`
	Shape    []int64 `json:"shape"`
	// Data has the first mostElements. The shape says how many there are.
	Data []any `json:"data"`
}

const (
	// mostElements bounds those of a tensor that a person reads.
	mostElements = 1000
	// mostTensors and mostSizes bound the tensors of a message and the sizes of one. Models have a few.
	mostTensors, mostSizes = 100, 16
)

// tensorsIn returns the request or the response of a model that speaks the Open Inference Protocol over gRPC, as JSON. Its body is
// a text by chance, or binary. It returns nothing for any other model, or if a part is cut off.
func tensorsIn(path, text string, binary []byte, isRequest bool) string {
	if !strings.HasSuffix(path, "GRPCInferenceService/ModelInfer") {
		return ""
	}
	if len(binary) == 0 {
		binary = []byte(text)
	}
	// The numbers are those of kserve's open_inference_grpc.proto. Raw contents are in the order of the tensors.
	const model, id, tensors = 1, 3, 5
	raw := protowire.Number(6)
	if isRequest {
		raw = 7
	}
	var i inference
	var found []tensor
	next := 0
	whole := eachField(binary, func(number protowire.Number, value []byte, _ uint64) {
		switch number {
		case model:
			i.Model = string(value)
		case id:
			i.ID = string(value)
		case tensors:
			if len(found) < mostTensors {
				found = append(found, tensorOf(value))
			}
		case raw:
			if next < len(found) {
				found[next].read(found[next].Datatype, value)
			}
			next++
		}
	})
	if !whole || len(found) == 0 {
		return ""
	}
	if i.Outputs = found; isRequest {
		i.Inputs, i.Outputs = found, nil
	}
	json, err := json.Marshal(i)
	if err != nil {
		return ""
	}
	return string(json)
}

// eachField gives the fields of a message in protobuf, and reports whether it is whole.
func eachField(message []byte, use func(number protowire.Number, bytes []byte, value uint64)) bool {
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return false
		}
		message = message[n:]
		var bytes []byte
		var value uint64
		switch kind {
		case protowire.BytesType:
			bytes, n = protowire.ConsumeBytes(message)
		case protowire.VarintType:
			value, n = protowire.ConsumeVarint(message)
		default:
			n = protowire.ConsumeFieldValue(number, kind, message)
		}
		if n < 0 {
			return false
		}
		use(number, bytes, value)
		message = message[n:]
	}
	return true
}

func tensorOf(message []byte) tensor {
	const name, datatype, shape, contents = 1, 2, 3, 5
	t := tensor{Data: []any{}}
	eachField(message, func(number protowire.Number, value []byte, _ uint64) {
		switch number {
		case name:
			t.Name = string(value)
		case datatype:
			t.Datatype = string(value)
		case shape:
			eachVarint(value, func(size uint64) {
				if len(t.Shape) < mostSizes {
					t.Shape = append(t.Shape, int64(size))
				}
			})
		case contents:
			eachField(value, t.content)
		}
	})
	return t
}

func eachVarint(packed []byte, use func(uint64)) {
	for len(packed) > 0 {
		value, n := protowire.ConsumeVarint(packed)
		if n < 0 {
			return
		}
		use(value)
		packed = packed[n:]
	}
}

// content adds the elements of a field of InferTensorContents.
func (t *tensor) content(number protowire.Number, value []byte, _ uint64) {
	const bools, ints, longs, fp32, fp64, texts = 1, 2, 3, 6, 7, 8
	switch number {
	case bools:
		eachVarint(value, func(v uint64) { t.add(v != 0) })
	case ints, longs:
		eachVarint(value, func(v uint64) { t.add(int64(v)) })
	case fp32:
		t.read("FP32", value)
	case fp64:
		t.read("FP64", value)
	case texts:
		t.add(string(value))
	default:
		eachVarint(value, func(v uint64) { t.add(v) })
	}
}

// read adds the elements of a binary tensor. An unknown one has none.
func (t *tensor) read(datatype string, data []byte) {
	elements, err := Elements(datatype, data)
	if err != nil {
		return
	}
	for element := range elements {
		if !t.add(element) {
			return
		}
	}
}

// add adds an element, and reports whether there is room for another one. JSON has no NaN and no infinity: they become texts.
func (t *tensor) add(element any) bool {
	float := 0.0
	switch element := element.(type) {
	case float32:
		float = float64(element)
	case float64:
		float = element
	}
	if math.IsNaN(float) || math.IsInf(float, 0) {
		element = strconv.FormatFloat(float, 'g', -1, 64)
	}
	if len(t.Data) < mostElements {
		t.Data = append(t.Data, element)
	}
	return len(t.Data) < mostElements
}

// Elements gives the elements of a binary tensor of the Open Inference Protocol, each as a bool, int64, uint64, float32, float64 or
// string. The error says that the datatype is unknown, or that a text is cut off.
func Elements(datatype string, data []byte) (iter.Seq[any], error) {
	little := binary.LittleEndian
	width, read := 0, func([]byte) any { return nil }
	switch datatype {
	case "BOOL":
		width, read = 1, func(b []byte) any { return b[0] != 0 }
	case "INT8":
		width, read = 1, func(b []byte) any { return int64(int8(b[0])) }
	case "UINT8":
		width, read = 1, func(b []byte) any { return uint64(b[0]) }
	case "INT16":
		width, read = 2, func(b []byte) any { return int64(int16(little.Uint16(b))) }
	case "UINT16":
		width, read = 2, func(b []byte) any { return uint64(little.Uint16(b)) }
	case "INT32":
		width, read = 4, func(b []byte) any { return int64(int32(little.Uint32(b))) }
	case "UINT32":
		width, read = 4, func(b []byte) any { return uint64(little.Uint32(b)) }
	case "INT64":
		width, read = 8, func(b []byte) any { return int64(little.Uint64(b)) }
	case "UINT64":
		width, read = 8, func(b []byte) any { return little.Uint64(b) }
	case "FP16":
		width, read = 2, func(b []byte) any { return float16.Frombits(little.Uint16(b)).Float32() }
	case "BF16":
		width, read = 2, func(b []byte) any { return math.Float32frombits(uint32(little.Uint16(b)) << 16) }
	case "FP32":
		width, read = 4, func(b []byte) any { return math.Float32frombits(little.Uint32(b)) }
	case "FP64":
		width, read = 8, func(b []byte) any { return math.Float64frombits(little.Uint64(b)) }
	case "BYTES":
		return textsIn(data)
	default:
		return nil, fmt.Errorf("the datatype %q is unknown", datatype)
	}
	return func(yield func(any) bool) {
		for ; len(data) >= width && yield(read(data)); data = data[width:] {
		}
	}, nil
}

// textsIn gives texts that have their length in front.
func textsIn(data []byte) (iter.Seq[any], error) {
	const prefix = 4
	var found []any
	for len(data) >= prefix {
		size := int64(binary.LittleEndian.Uint32(data))
		if data = data[prefix:]; size > int64(len(data)) {
			return nil, errors.New("a text is cut off")
		}
		found, data = append(found, string(data[:size])), data[size:]
	}
	return slices.Values(found), nil
}
