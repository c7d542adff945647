/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// The field numbers of KServe's open_inference_grpc.proto.
const (
	// ModelInferRequest and ModelInferResponse.
	fieldModelName  = 1
	fieldID         = 3
	fieldParameters = 4
	fieldTensors    = 5
	fieldRawOutputs = 6
	fieldRawInputs  = 7

	// An entry of a map, and InferParameter.
	fieldMapKey          = 1
	fieldMapValue        = 2
	fieldBoolParameter   = 1
	fieldStringParameter = 3

	// InferInputTensor and InferOutputTensor.
	fieldTensorName     = 1
	fieldTensorDatatype = 2
	fieldTensorShape    = 3
	fieldTensorContents = 5

	// InferTensorContents.
	fieldBools = 1
	fieldInts  = 2
	fieldLongs = 3
	fieldFP32  = 6
	fieldFP64  = 7
	fieldBytes = 8
)

// Protobuf is a ModelInferRequest or a ModelInferResponse.
type Protobuf struct {
	Model, ID string
	// IsMalformed reports that the message is truncated or is not protobuf.
	IsMalformed bool
	// HasUnknownField reports a field that the protocol does not define. RawCount is the number of raw contents.
	HasUnknownField bool
	RawCount        int

	message []byte
	// rawField is the number of the protobuf field that repeats once per tensor with its raw contents.
	rawField protowire.Number
}

// ParseProtobuf reads a message with or without its gRPC prefix.
func ParseProtobuf(message []byte, isRequest bool) Protobuf {
	if len(message) >= grpcframe.PrefixBytes && message[0] == 0 { // No protobuf field begins with 0.
		message = message[grpcframe.PrefixBytes:]
	}
	p := Protobuf{message: message, rawField: fieldRawOutputs}
	if isRequest {
		p.rawField = fieldRawInputs
	}
	fields := fieldScanner{rest: message}
	for fields.scan() {
		switch fields.number {
		case fieldModelName:
			p.Model = jsonview.View(fields.value)
		case fieldID:
			p.ID = jsonview.View(fields.value)
		case p.rawField:
			p.RawCount++
		}
		p.HasUnknownField = p.HasUnknownField || fields.number > p.rawField
	}
	p.IsMalformed = fields.isMalformed
	return p
}

// BoolParameter reports whether the message has a parameter of this name with the value true.
func (p Protobuf) BoolParameter(name string) bool {
	value, _ := p.lookUpBool(name)
	return value
}

func (p Protobuf) lookUpBool(name string) (value, exists bool) {
	parameters := fieldScanner{rest: p.message}
	for parameters.scanTo(fieldParameters) {
		if string(findField(parameters.value, fieldMapKey)) == name {
			parameter := findField(parameters.value, fieldMapValue)
			number, _ := protowire.ConsumeVarint(findField(parameter, fieldBoolParameter))
			return number != 0, true
		}
	}
	return false, false
}

// HasTensors reports whether Tensors yields any.
func (p Protobuf) HasTensors() bool {
	fields := fieldScanner{rest: p.message}
	return fields.scanTo(fieldTensors)
}

// Tensors yields the inputs of a request, or the outputs of a response.
func (p Protobuf) Tensors() iter.Seq[Tensor] {
	return func(yield func(Tensor) bool) {
		tensors := fieldScanner{rest: p.message}
		rawContents := fieldScanner{rest: p.message}
		for tensors.scanTo(fieldTensors) {
			t := parseProtobufTensor(tensors.value)
			if rawContents.scanTo(p.rawField) {
				t.Raw = rawContents.value
			}
			if !yield(t) {
				return
			}
		}
	}
}

func parseProtobufTensor(message []byte) Tensor {
	t := Tensor{IsBinary: true}
	fields := fieldScanner{rest: message}
	for fields.scan() {
		switch fields.number {
		case fieldTensorName:
			t.Name = jsonview.View(fields.value)
		case fieldTensorDatatype:
			t.Datatype = jsonview.View(fields.value)
		case fieldTensorShape:
			for size := range decodeVarints(Int, fields.value) {
				t.addDimension(int64(size.Integer))
			}
		case fieldTensorContents:
			t.Contents = fields.value
		}
	}
	return t
}

// decodeContents yields the elements in an InferTensorContents.
func decodeContents(contents []byte) iter.Seq[Value] {
	return func(yield func(Value) bool) {
		fields := fieldScanner{rest: contents}
		for fields.scan() {
			for value := range decodeContentsField(fields.number, fields.value) {
				if !yield(value) {
					return
				}
			}
		}
	}
}

func decodeContentsField(number protowire.Number, data []byte) iter.Seq[Value] {
	switch number {
	case fieldFP32:
		return Decode("FP32", data)
	case fieldFP64:
		return Decode("FP64", data)
	case fieldBytes:
		return func(yield func(Value) bool) { yield(Value{Kind: Bytes, Bytes: data}) }
	case fieldBools:
		return decodeVarints(Bool, data)
	case fieldInts, fieldLongs:
		return decodeVarints(Int, data)
	default:
		return decodeVarints(Uint, data)
	}
}

func decodeVarints(kind Kind, packed []byte) iter.Seq[Value] {
	return func(yield func(Value) bool) {
		for rest := packed; ; {
			integer, n := protowire.ConsumeVarint(rest)
			if n < 0 || !yield(Value{Kind: kind, Integer: integer}) {
				return
			}
			rest = rest[n:]
		}
	}
}

func findField(message []byte, number protowire.Number) []byte {
	fields := fieldScanner{rest: message}
	if !fields.scanTo(number) {
		return nil
	}
	return fields.value
}

// fieldScanner iterates over the fields of a protobuf message. It leaves scalar values in their wire encoding, so
// callers can decode packed and unpacked repeated fields alike. For a truncated field, value holds the available bytes.
type fieldScanner struct {
	rest   []byte
	number protowire.Number
	value  []byte
	// encoded is the whole field, with its tag.
	encoded     []byte
	isMalformed bool
}

func (s *fieldScanner) scan() bool {
	if len(s.rest) == 0 {
		return false
	}
	number, wireType, tagBytes := protowire.ConsumeTag(s.rest)
	if tagBytes < 0 || wireType == protowire.StartGroupType {
		return s.fail()
	}
	rest := s.rest[tagBytes:]
	start, end := 0, protowire.ConsumeFieldValue(number, wireType, rest)
	if wireType == protowire.BytesType {
		_, start = protowire.ConsumeVarint(rest)
		if end < 0 {
			s.isMalformed = true
			end = len(rest)
		}
	}
	if start < 0 || end < 0 {
		return s.fail()
	}
	s.encoded = s.rest[:tagBytes+end]
	s.number, s.value, s.rest = number, rest[start:end], rest[end:]
	return true
}

func (s *fieldScanner) scanTo(number protowire.Number) bool {
	for s.scan() {
		if s.number == number {
			return true
		}
	}
	return false
}

func (s *fieldScanner) fail() bool {
	s.isMalformed = true
	s.rest = nil
	return false
}
