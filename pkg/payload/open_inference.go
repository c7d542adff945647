/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"strings"

	"github.com/tidwall/gjson"
	"github.com/x448/float16"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/tensor"
)

// openInference decodes the Open Inference Protocol (KServe V2): JSON, JSON followed by binary tensors, and gRPC.
type openInference struct {
	baseProtocol
}

var openInferenceTraits = traits{
	name:           ProtocolOpenInference,
	family:         FamilyPredictive,
	volatileFields: []string{"id", "model_name", "model_version"},
}

const grpcInferMethod = "GRPCInferenceService/ModelInfer"

// IsGRPCInfer reports whether the bodies are the protobuf messages of the Open Inference Protocol.
func (d Decoder) IsGRPCInfer() bool {
	return strings.HasSuffix(d.path, grpcInferMethod)
}

func (openInference) traits() *traits { return &openInferenceTraits }

func (openInference) matchPath(path string) (Operation, bool) {
	isHTTP := strings.Contains(path, "/v2/models/") &&
		hasAnySuffix(path, "/infer", "/explain", "/generate", "/generate_stream", "/infer_stream")
	return OperationNone, isHTTP || strings.HasSuffix(path, grpcInferMethod)
}

func (openInference) matchRequest(request Request) (Operation, bool) {
	if request.Body.JSONBytes > 0 {
		return OperationNone, true
	}
	return OperationNone, request.Path == "" && parseView(request.Body.Data).Get("inputs.0.datatype").Exists()
}

func (openInference) matchResponse(frame gjson.Result) bool {
	return frame.Get("outputs.0.datatype").Exists()
}

func (openInference) readRequestMetadata(d Decoder, _ Body, metadata *Metadata) {
	metadata.RequestModel = modelFromPath(d.rawPath)
}

func (openInference) decodeRequest(d Decoder, body Body, p *Payload) {
	message := inferenceMessage{payload: p, isRequest: true}
	message.decode(d, body)
	if message.Model != "" {
		p.RequestModel = message.Model
	}
}

func (openInference) decodeResponse(d Decoder, body Body, p *Payload) {
	message := inferenceMessage{payload: p}
	message.decode(d, body)
	p.ResponseModel, p.ResponseID = message.Model, message.ID
}

// inferenceMessage is a request or a response. Its exported fields are its readable form.
type inferenceMessage struct {
	Model   string   `json:"model_name,omitempty"`
	ID      string   `json:"id,omitempty"`
	Inputs  []Tensor `json:"inputs,omitempty"`
	Outputs []Tensor `json:"outputs,omitempty"`

	payload   *Payload
	isRequest bool
	// searchText has every element of the binary BYTES tensors that is text.
	searchText []byte
}

func (m *inferenceMessage) decode(d Decoder, body Body) {
	p := m.payload
	if d.IsGRPCInfer() {
		m.decodeProtobuf(body.Data)
	} else if hasBinary := m.decodeJSON(body); !hasBinary {
		return
	}
	if len(p.Tensors) == 0 {
		return
	}

	if m.isRequest {
		m.Inputs = p.Tensors
	} else {
		m.Outputs = p.Tensors
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(m); err == nil {
		p.setText(strings.TrimSpace(text.String()))
	}
	p.SearchText = strings.TrimSuffix(string(m.searchText), "\n")
	if len(p.Tensors) == maxTensors {
		p.SearchText += "\n" + embeddedStrings(body.Data) // The body may have more tensors.
	}
}

func (m *inferenceMessage) decodeJSON(body Body) (hasBinary bool) {
	header, data := tensor.SplitBinary(body.Data, body.JSONBytes)
	document := parseCopy(header)
	if !document.IsObject() {
		return false
	}
	m.Model, m.ID = label(document.Get("model_name")), label(document.Get("id"))
	tensors := document.Get("outputs")
	if m.isRequest {
		tensors = document.Get("inputs")
	}
	for _, tensor := range elements(tensors) {
		t := m.payload.addTensor(tensor.Get("name").Str)
		if t == nil {
			break
		}
		t.Datatype = label(tensor.Get("datatype"))
		for _, size := range elements(tensor.Get("shape")) {
			if len(t.Shape) < maxDimensions {
				t.Shape = append(t.Shape, size.Int())
			}
		}
		size := tensor.Get("parameters.binary_data_size")
		if !size.Exists() {
			m.payload.addJSONElements(t, tensor.Get("data"), maxDimensions)
			continue
		}
		hasBinary = true
		n := min(max(size.Int(), 0), int64(len(data)))
		m.addBinaryElements(t, t.Datatype, data[:n])
		data = data[n:]
	}
	return hasBinary
}

func (m *inferenceMessage) addBinaryElements(t *Tensor, datatype string, data []byte) {
	if datatype == "BYTES" {
		for element := range byteStrings(data) {
			m.addBytes(t, element)
		}
		return
	}
	for element := range binaryNumbers(datatype, data) {
		if !m.payload.addElement(t, element) {
			return
		}
	}
}

// addBytes adds an element of a BYTES tensor. One that is not text, such as an image, is shown as its size.
func (m *inferenceMessage) addBytes(t *Tensor, element []byte) {
	isReadable := isText(element)
	if isReadable {
		m.searchText = append(append(m.searchText, validUTF8(view(element))...), '\n')
	} else if embedded := embeddedStrings(element); embedded != "" {
		m.searchText = append(append(m.searchText, embedded...), '\n')
	}
	switch {
	case len(t.Data) == maxTensorElements:
		m.payload.Truncated = true
	case isReadable:
		m.payload.addElement(t, string(element))
	default:
		m.payload.addElement(t, fmt.Sprintf("(%d bytes)", len(element)))
	}
}

// byteStrings yields the elements of a BYTES tensor, each of which is preceded by its length.
func byteStrings(data []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		const prefixBytes = 4
		for rest := data; len(rest) >= prefixBytes; {
			size := min(int64(binary.LittleEndian.Uint32(rest)), int64(len(rest)-prefixBytes))
			if !yield(rest[prefixBytes : prefixBytes+size]) {
				return
			}
			rest = rest[prefixBytes+size:]
		}
	}
}

var littleEndian = binary.LittleEndian

// numberFormats has the width in bytes and the decoder of each datatype except BYTES.
var numberFormats = map[string]struct {
	width  int
	decode func([]byte) any
}{
	"BOOL":   {1, func(b []byte) any { return b[0] != 0 }},
	"INT8":   {1, func(b []byte) any { return int64(int8(b[0])) }},
	"UINT8":  {1, func(b []byte) any { return uint64(b[0]) }},
	"INT16":  {2, func(b []byte) any { return int64(int16(littleEndian.Uint16(b))) }},
	"UINT16": {2, func(b []byte) any { return uint64(littleEndian.Uint16(b)) }},
	"INT32":  {4, func(b []byte) any { return int64(int32(littleEndian.Uint32(b))) }},
	"UINT32": {4, func(b []byte) any { return uint64(littleEndian.Uint32(b)) }},
	"INT64":  {8, func(b []byte) any { return int64(littleEndian.Uint64(b)) }},
	"UINT64": {8, func(b []byte) any { return littleEndian.Uint64(b) }},
	"FP16":   {2, func(b []byte) any { return float16.Frombits(littleEndian.Uint16(b)).Float32() }},
	"BF16":   {2, func(b []byte) any { return math.Float32frombits(uint32(littleEndian.Uint16(b)) << 16) }},
	"FP32":   {4, func(b []byte) any { return math.Float32frombits(littleEndian.Uint32(b)) }},
	"FP64":   {8, func(b []byte) any { return math.Float64frombits(littleEndian.Uint64(b)) }},
}

// binaryNumbers yields the elements of a binary tensor, and nothing for an unknown datatype.
func binaryNumbers(datatype string, data []byte) iter.Seq[any] {
	return func(yield func(any) bool) {
		format, isKnown := numberFormats[datatype]
		for rest := data; isKnown && len(rest) >= format.width; rest = rest[format.width:] {
			if !yield(format.decode(rest)) {
				return
			}
		}
	}
}

// decodeProtobuf reads a ModelInferRequest or a ModelInferResponse, with or without its gRPC prefix.
func (m *inferenceMessage) decodeProtobuf(message []byte) {
	message = tensor.TrimGRPCPrefix(message)
	rawField := protowire.Number(tensor.FieldRawOutputs)
	if m.isRequest {
		rawField = tensor.FieldRawInputs
	}
	// Raw contents are in the order of the tensors.
	nextRaw := 0
	for number, value := range tensor.ProtobufFields(message) {
		switch number {
		case tensor.FieldModelName:
			m.Model = clipLabel(view(value))
		case tensor.FieldID:
			m.ID = clipLabel(view(value))
		case tensor.FieldTensors:
			m.decodeProtobufTensor(value)
		case rawField:
			if nextRaw < len(m.payload.Tensors) {
				t := &m.payload.Tensors[nextRaw]
				m.addBinaryElements(t, t.Datatype, value)
			}
			nextRaw++
		}
	}
}

func (m *inferenceMessage) decodeProtobufTensor(message []byte) {
	t := m.payload.addTensor("")
	if t == nil {
		return
	}
	for number, value := range tensor.ProtobufFields(message) {
		switch number {
		case tensor.FieldTensorName:
			t.Name = clipLabel(view(value))
		case tensor.FieldTensorDatatype:
			t.Datatype = clipLabel(view(value))
		case tensor.FieldTensorShape:
			for size := range tensor.Varints(value) {
				if len(t.Shape) < maxDimensions {
					t.Shape = append(t.Shape, int64(size))
				}
			}
		case tensor.FieldTensorContents:
			for contentsNumber, contents := range tensor.ProtobufFields(value) {
				m.addContents(t, contentsNumber, contents)
			}
		}
	}
}

// addContents adds the elements in a field of InferTensorContents.
func (m *inferenceMessage) addContents(t *Tensor, number protowire.Number, data []byte) {
	switch number {
	case tensor.FieldFP32:
		m.addBinaryElements(t, "FP32", data)
	case tensor.FieldFP64:
		m.addBinaryElements(t, "FP64", data)
	case tensor.FieldBytes:
		m.addBytes(t, data)
	default:
		for value := range tensor.Varints(data) {
			var element any = value
			switch number {
			case tensor.FieldBools:
				element = value != 0
			case tensor.FieldInts, tensor.FieldLongs:
				element = int64(value)
			}
			if !m.payload.addElement(t, element) {
				return
			}
		}
	}
}

// binaryTensorsValue returns a response in the form of ResponseValue, with the binary tensors in their places.
func binaryTensorsValue(body Body) (value any, ok bool) {
	header, data := tensor.SplitBinary(body.Data, body.JSONBytes)
	value, ok = JSONValue(string(header))
	document, _ := value.(map[string]any)
	outputs, _ := document["outputs"].([]any)
	for _, output := range outputs {
		tensor, _ := output.(map[string]any)
		parameters, _ := tensor["parameters"].(map[string]any)
		sizeText, isBinary := parameters["binary_data_size"].(json.Number)
		if !isBinary {
			continue
		}
		size, err := sizeText.Int64()
		datatype, _ := tensor["datatype"].(string)
		_, isNumeric := numberFormats[datatype]
		if err != nil || size < 0 || size > int64(len(data)) || !isNumeric && datatype != "BYTES" {
			return nil, false
		}
		tensor["data"] = binaryValues(datatype, data[:size])
		delete(parameters, "binary_data_size")
		data = data[size:]
	}
	return value, ok && len(strings.TrimSpace(view(data))) == 0
}

func binaryValues(datatype string, data []byte) []any {
	values := []any{}
	if datatype == "BYTES" {
		for element := range byteStrings(data) {
			values = append(values, string(element))
		}
	}
	for element := range binaryNumbers(datatype, data) {
		switch number := element.(type) {
		case float32:
			element = float64(number)
		case int64, uint64:
			element = json.Number(fmt.Sprint(number))
		}
		values = append(values, element)
	}
	return values
}
