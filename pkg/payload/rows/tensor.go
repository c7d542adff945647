/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/tidwall/gjson"
	"github.com/x448/float16"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/tensor"
)

// readJSONTensors reads the tensors of the Open Inference Protocol. binary has the data of those that are binary.
func (b *frameBuilder) readJSONTensors(tensors gjson.Result, binary []byte) {
	for _, tensor := range rawjson.Elements(tensors) {
		var name, datatype string
		var data, binarySize gjson.Result
		b.shape = b.shape[:0]
		for key, value := range rawjson.Fields(tensor) {
			switch key {
			case "name":
				name = value.Str
			case "datatype":
				datatype = value.Str
			case "shape":
				for _, size := range rawjson.Elements(value) {
					b.addDimension(size.Int())
				}
			case "data":
				data = value
			case "parameters":
				binarySize = value.Get("binary_data_size")
			}
		}

		start := len(b.placed)
		switch size := binarySize.Int(); {
		case b.hasFailed():
			return
		case binarySize.Type != gjson.Number && data.Exists():
			b.addJSONData(datatype, data)
		case binarySize.Type != gjson.Number, size < 0, size > int64(len(binary)):
			b.fail(ProblemMalformed)
		default:
			b.addBinaryData(datatype, binary[:size])
			binary = binary[size:]
		}
		b.endShapedTensor(name, start)
	}
	b.endTensors()
}

func (b *frameBuilder) addDimension(size int64) {
	const maxRank = 2
	if len(b.shape) == maxRank {
		b.fail(ProblemHighRank)
		return
	}
	b.shape = append(b.shape, size)
}

// endShapedTensor checks the elements from start on against the shape. MLServer allows -1 for the number of rows.
func (b *frameBuilder) endShapedTensor(name string, start int) {
	b.hasTensorNames = true
	count := int64(len(b.placed) - start)
	rows, width := int64(1), int64(1)
	if len(b.shape) > 0 {
		rows = b.shape[0]
	}
	if len(b.shape) > 1 {
		width = b.shape[1]
	}
	switch {
	case count == 0 && (rows == 0 || width == 0):
		b.fail(ProblemEmpty)
	case width <= 0, count%width != 0, rows != -1 && rows != count/width:
		b.fail(ProblemMalformed)
	default:
		b.endTensor(name, start, int(width), len(b.shape) <= 1)
	}
}

// addJSONData adds the elements of a tensor, which are flat or nested by row.
func (b *frameBuilder) addJSONData(datatype string, data gjson.Result) {
	start := len(b.placed)
	if strings.HasPrefix(firstElement(data.Raw), "[") {
		for _, row := range rawjson.Elements(data) {
			b.addScalars(row)
		}
	} else {
		b.addScalars(data)
	}
	if datatype != "FP32" && datatype != "FP16" {
		return
	}
	// NumPy's tolist writes the float32 5.1 as 5.099999904632568.
	for i := start; i < len(b.placed); i++ {
		cell := &b.placed[i].Cell
		if narrow := float32(cell.Number); cell.Kind == CellNumber && float64(narrow) == cell.Number {
			*cell = float32Cell(narrow)
		}
	}
}

var littleEndian = binary.LittleEndian

// cellFormats has the decoder of each datatype except BYTES.
var cellFormats = map[string]func([]byte) Cell{
	"BOOL":   func(b []byte) Cell { return boolCell(b[0] != 0) },
	"INT8":   func(b []byte) Cell { return intCell(int64(int8(b[0]))) },
	"UINT8":  func(b []byte) Cell { return uintCell(uint64(b[0])) },
	"INT16":  func(b []byte) Cell { return intCell(int64(int16(littleEndian.Uint16(b)))) },
	"UINT16": func(b []byte) Cell { return uintCell(uint64(littleEndian.Uint16(b))) },
	"INT32":  func(b []byte) Cell { return intCell(int64(int32(littleEndian.Uint32(b)))) },
	"UINT32": func(b []byte) Cell { return uintCell(uint64(littleEndian.Uint32(b))) },
	"INT64":  func(b []byte) Cell { return intCell(int64(littleEndian.Uint64(b))) },
	"UINT64": func(b []byte) Cell { return uintCell(littleEndian.Uint64(b)) },
	"FP16":   func(b []byte) Cell { return float32Cell(float16.Frombits(littleEndian.Uint16(b)).Float32()) },
	"BF16":   func(b []byte) Cell { return float32Cell(math.Float32frombits(uint32(littleEndian.Uint16(b)) << 16)) },
	"FP32":   func(b []byte) Cell { return float32Cell(math.Float32frombits(littleEndian.Uint32(b))) },
	"FP64":   func(b []byte) Cell { return numberCell(math.Float64frombits(littleEndian.Uint64(b))) },
}

func (b *frameBuilder) addBinaryData(datatype string, data []byte) {
	if datatype == "BYTES" {
		b.addByteStrings(data)
		return
	}
	decode, isKnown := cellFormats[datatype]
	width := tensor.Width(datatype)
	if !isKnown || len(data)%width != 0 {
		b.fail(ProblemMalformed)
		return
	}
	for ; len(data) > 0 && !b.hasFailed(); data = data[width:] {
		b.addElement(decode(data))
	}
}

func (b *frameBuilder) addByteStrings(data []byte) {
	const prefixBytes = 4
	for len(data) > 0 && !b.hasFailed() {
		if len(data) < prefixBytes || int64(littleEndian.Uint32(data)) > int64(len(data)-prefixBytes) {
			b.fail(ProblemMalformed)
			return
		}
		end := prefixBytes + int(littleEndian.Uint32(data))
		b.addBytes(data[prefixBytes:end])
		data = data[end:]
	}
}

func (b *frameBuilder) addBytes(element []byte) {
	if !rawjson.IsText(element) {
		b.fail(ProblemBinary)
		return
	}
	b.addElement(b.textCell(rawjson.View(element)))
}

// readProtobuf reads a ModelInferRequest or a ModelInferResponse, with or without its gRPC prefix.
func (b *frameBuilder) readProtobuf(message []byte) {
	message = tensor.TrimGRPCPrefix(message)
	if !isWholeProtobuf(message) {
		b.fail(ProblemMalformed)
		return
	}
	rawField := protowire.Number(tensor.FieldRawOutputs)
	if b.isRequest {
		rawField = tensor.FieldRawInputs
	}
	b.rawContents = b.rawContents[:0]
	for number, value := range tensor.ProtobufFields(message) {
		if number == rawField && len(b.rawContents) <= MaxColumns {
			b.rawContents = append(b.rawContents, value)
		}
	}
	for number, value := range tensor.ProtobufFields(message) {
		if number == tensor.FieldTensors && !b.hasFailed() {
			b.readProtobufTensor(value)
		}
	}
	clear(b.rawContents)
	b.endTensors()
}

func isWholeProtobuf(message []byte) bool {
	for len(message) > 0 {
		number, wireType, tagBytes := protowire.ConsumeTag(message)
		if tagBytes < 0 || wireType == protowire.StartGroupType {
			return false
		}
		valueBytes := protowire.ConsumeFieldValue(number, wireType, message[tagBytes:])
		if valueBytes < 0 {
			return false
		}
		message = message[tagBytes+valueBytes:]
	}
	return true
}

func (b *frameBuilder) readProtobufTensor(message []byte) {
	var name, datatype string
	start := len(b.placed)
	b.shape = b.shape[:0]
	for number, value := range tensor.ProtobufFields(message) {
		switch number {
		case tensor.FieldTensorName:
			name = rawjson.View(value)
		case tensor.FieldTensorDatatype:
			datatype = rawjson.View(value)
		case tensor.FieldTensorShape:
			for size := range tensor.Varints(value) {
				b.addDimension(int64(size))
			}
		case tensor.FieldTensorContents:
			for contentsNumber, contents := range tensor.ProtobufFields(value) {
				b.addContents(contentsNumber, contents)
			}
		}
	}
	// Raw contents are in the order of the tensors.
	if len(b.placed) == start && b.tensors < len(b.rawContents) {
		b.addBinaryData(datatype, b.rawContents[b.tensors])
	}
	b.endShapedTensor(name, start)
}

// addContents adds the elements in a field of InferTensorContents.
func (b *frameBuilder) addContents(number protowire.Number, data []byte) {
	switch number {
	case tensor.FieldFP32:
		b.addBinaryData("FP32", data)
	case tensor.FieldFP64:
		b.addBinaryData("FP64", data)
	case tensor.FieldBytes:
		b.addBytes(data)
	default:
		for value := range tensor.Varints(data) {
			switch {
			case b.hasFailed():
				return
			case number == tensor.FieldBools:
				b.addElement(boolCell(value != 0))
			case number == tensor.FieldInts, number == tensor.FieldLongs:
				b.addElement(intCell(int64(value)))
			default:
				b.addElement(uintCell(value))
			}
		}
	}
}
