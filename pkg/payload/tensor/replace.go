/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Contents are the elements of a tensor as binary data. Datatype is BYTES, FP32 or FP64.
type Contents struct {
	Datatype string
	Raw      []byte
}

// AppendBytes appends an element of a BYTES tensor to binary data.
func AppendBytes(raw []byte, element string) []byte {
	return append(littleEndian.AppendUint32(raw, uint32(len(element))), element...)
}

// Message returns the encoded message, without its gRPC prefix.
func (p Protobuf) Message() []byte {
	return p.message
}

// Parameters yields the names of the parameters of the message and of its tensors, with those values that are strings.
func (p Protobuf) Parameters() iter.Seq2[string, string] {
	return func(yield func(name, text string) bool) {
		yieldAll := func(message []byte) bool {
			for parameters := (fieldScanner{rest: message}); parameters.scanTo(fieldParameters); {
				text := findField(findField(parameters.value, fieldMapValue), fieldStringParameter)
				if !yield(jsonview.View(findField(parameters.value, fieldMapKey)), jsonview.View(text)) {
					return false
				}
			}
			return true
		}
		wantsMore := yieldAll(p.message)
		for tensors := (fieldScanner{rest: p.message}); wantsMore && tensors.scanTo(fieldTensors); {
			wantsMore = yieldAll(tensors.value)
		}
	}
}

// Replace returns the message with new contents for each tensor for which replace returns true. All other fields keep
// their bytes, and raw contents move to the end. If nothing is replaced, it returns the message itself.
func (p Protobuf) Replace(replace func(Tensor) (Contents, bool)) []byte {
	var message, rawFields []byte
	hasChanged := false
	rawContents := fieldScanner{rest: p.message}
	for fields := (fieldScanner{rest: p.message}); fields.scan(); {
		if fields.number != fieldTensors {
			if fields.number != p.rawField {
				message = append(message, fields.encoded...)
			}
			continue
		}
		t := parseProtobufTensor(fields.value)
		hasRaw := rawContents.scanTo(p.rawField)
		if hasRaw {
			t.Raw = rawContents.value
		}
		if contents, isReplaced := replace(t); isReplaced {
			hasChanged, t.Raw = true, contents.Raw
			message = appendField(message, fieldTensors, replaceContents(fields.value, contents, hasRaw))
		} else {
			message = append(message, fields.encoded...)
		}
		if hasRaw {
			rawFields = appendField(rawFields, p.rawField, t.Raw)
		}
	}
	if !hasChanged {
		return p.message
	}
	return append(message, rawFields...)
}

// replaceContents returns an InferInputTensor or InferOutputTensor with a new datatype. The result includes the
// elements, unless isRaw says that the enclosing message stores them.
func replaceContents(original []byte, contents Contents, isRaw bool) []byte {
	var message []byte
	for fields := (fieldScanner{rest: original}); fields.scan(); {
		if fields.number != fieldTensorDatatype && fields.number != fieldTensorContents {
			message = append(message, fields.encoded...)
		}
	}
	message = appendField(message, fieldTensorDatatype, []byte(contents.Datatype))
	if isRaw {
		return message
	}

	var elements []byte
	switch contents.Datatype {
	case "FP32":
		elements = appendField(nil, fieldFP32, contents.Raw)
	case "FP64":
		elements = appendField(nil, fieldFP64, contents.Raw)
	default:
		for value := range Decode("BYTES", contents.Raw) {
			elements = appendField(elements, fieldBytes, value.Bytes)
		}
	}
	return appendField(message, fieldTensorContents, elements)
}

// WrapStreamResponse returns Triton's ModelStreamInferResponse for an error and a ModelInferResponse.
func WrapStreamResponse(errorMessage string, response []byte) []byte {
	var message []byte
	if errorMessage != "" {
		message = appendField(message, fieldErrorMessage, []byte(errorMessage))
	}
	return appendField(message, fieldInferResponse, response)
}

func appendField(message []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(message, number, protowire.BytesType), value)
}
