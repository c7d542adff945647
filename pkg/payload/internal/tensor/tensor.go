/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tensor reads the wire formats of the Open Inference Protocol (KServe V2).
package tensor

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
)

// SplitBinary returns the JSON of a body and the binary data after it. KServe's logger does not pass the header
// with the length on, so the end of the JSON is searched if necessary.
func SplitBinary(body []byte, jsonBytes int64) (header, data []byte) {
	n := len(body)
	if jsonBytes > 0 {
		n = int(min(jsonBytes, int64(n)))
	} else if rawjson.FirstKey(body) != "" {
		var scanner rawjson.ValueScanner
		n, _ = scanner.Scan(rawjson.View(body))
	}
	return body[:n], body[n:]
}

// The field numbers of KServe's open_inference_grpc.proto.
const (
	FieldModelName, FieldID, FieldTensors, FieldRawOutputs, FieldRawInputs = 1, 3, 5, 6, 7

	FieldTensorName, FieldTensorDatatype, FieldTensorShape, FieldTensorContents = 1, 2, 3, 5

	FieldBools, FieldInts, FieldLongs, FieldFP32, FieldFP64, FieldBytes = 1, 2, 3, 6, 7, 8
)

// TrimGRPCPrefix removes the length prefix of an uncompressed gRPC message, if there is one.
func TrimGRPCPrefix(message []byte) []byte {
	const grpcPrefixBytes = 5
	if len(message) >= grpcPrefixBytes && message[0] == 0 { // No protobuf field begins with 0.
		return message[grpcPrefixBytes:]
	}
	return message
}

// ProtobufFields yields the fields of a message. The value of a scalar is its encoding, so a repeated field reads the
// same whether or not it is packed. Of a truncated field, the available bytes are yielded.
func ProtobufFields(message []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for rest := message; len(rest) > 0; {
			number, wireType, n := protowire.ConsumeTag(rest)
			if n < 0 || wireType == protowire.StartGroupType {
				return
			}
			rest = rest[n:]
			if wireType == protowire.BytesType {
				size, prefixBytes := protowire.ConsumeVarint(rest)
				if prefixBytes < 0 {
					return
				}
				rest = rest[prefixBytes:]
				n = int(min(size, uint64(len(rest))))
			} else {
				n = protowire.ConsumeFieldValue(number, wireType, rest)
			}
			if n < 0 || !yield(number, rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Varints yields the values of a repeated integer field.
func Varints(packed []byte) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for rest := packed; ; {
			value, n := protowire.ConsumeVarint(rest)
			if n < 0 || !yield(value) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Width returns the bytes per element of a datatype, or 0 for BYTES and for an unknown datatype.
func Width(datatype string) int {
	switch datatype {
	case "BOOL", "INT8", "UINT8":
		return 1
	case "INT16", "UINT16", "FP16", "BF16":
		return 2
	case "INT32", "UINT32", "FP32":
		return 4
	case "INT64", "UINT64", "FP64":
		return 8
	default:
		return 0
	}
}
