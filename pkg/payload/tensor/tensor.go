/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tensor reads the tensors of the Open Inference Protocol (KServe V2): as JSON, as JSON followed by binary
// data, and as protobuf. It reads what is there of a truncated body. Results alias the body.
//
// The formats are defined at https://github.com/kserve/open-inference-protocol, and the binary data in Triton's
// extension_binary_data.md.
package tensor

import (
	"iter"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// maxRank limits the dimensions that are kept of a shape.
const maxRank = 16

// Tensor is an input or an output of a model.
type Tensor struct {
	Name, Datatype string
	// Shape is truncated to 16 dimensions.
	Shape []int64
	// IsBinary is true if the elements are binary data, to be read with Values. Otherwise they are in the field JSON.
	IsBinary bool
	// JSON is the field "data": a list that is flat or nested by dimension.
	JSON gjson.Result

	// Contents holds the elements as an InferTensorContents message. Without it, Raw holds them in Datatype's encoding.
	Contents, Raw []byte
	// isTruncated reports that the body ends before binary_data_size.
	isTruncated bool
}

func (t *Tensor) addDimension(size int64) {
	if len(t.Shape) < maxRank {
		t.Shape = append(t.Shape, size)
	}
}

// Values yields the elements of a binary tensor in row-major order.
func (t *Tensor) Values() iter.Seq[Value] {
	if len(t.Contents) > 0 {
		return decodeContents(t.Contents)
	}
	return Decode(t.Datatype, t.Raw)
}

// IsMalformed reports whether the data is absent, ends within an element, or is binary with an unknown datatype.
func (t *Tensor) IsMalformed() bool {
	if !t.IsBinary {
		return !t.JSON.Exists()
	}
	return t.isTruncated || !hasWholeElements(t.Datatype, t.Raw)
}

// SplitBinary splits a body into its JSON and the binary data after it. jsonBytes is the value of the header
// Inference-Header-Content-Length. If it is 0, as in events from KServe's logger, the JSON is scanned to find its end.
func SplitBinary(body []byte, jsonBytes int64) (header, data []byte) {
	n := len(body)
	if jsonBytes > 0 {
		n = int(min(jsonBytes, int64(n)))
	} else if jsonview.FirstKey(body) != "" {
		var scanner jsonview.ValueScanner
		n, _ = scanner.Scan(jsonview.View(body))
	}
	return body[:n], body[n:]
}

// FromJSON yields the tensors in the field "inputs" or "outputs". binary is the data after the JSON: see SplitBinary.
func FromJSON(list gjson.Result, binary []byte) iter.Seq[Tensor] {
	return func(yield func(Tensor) bool) {
		rest := binary
		for _, object := range jsonview.Elements(list) {
			t := FromJSONObject(object, rest)
			rest = rest[len(t.Raw):]
			if !yield(t) {
				return
			}
		}
	}
}

// FromJSONObject reads one tensor. If the tensor is binary, its data is at the start of binary.
func FromJSONObject(object gjson.Result, binary []byte) Tensor {
	var t Tensor
	for key, value := range jsonview.Fields(object) {
		switch key {
		case "name":
			t.Name = value.Str
		case "datatype":
			t.Datatype = value.Str
		case "shape":
			for _, size := range jsonview.Elements(value) {
				t.addDimension(size.Int())
			}
		case "data":
			t.JSON = value
		case "parameters":
			if size := value.Get("binary_data_size"); size.Type == gjson.Number {
				available := min(max(size.Int(), 0), int64(len(binary)))
				t.IsBinary = true
				t.Raw = binary[:available]
				t.isTruncated = available != size.Int()
			}
		}
	}
	return t
}

// ListField returns the JSON field that lists the tensors of a request or a response.
func ListField(isRequest bool) string {
	if isRequest {
		return "inputs"
	}
	return "outputs"
}

// IsList reports whether the first element of a list in JSON is a tensor.
func IsList(list gjson.Result) bool {
	first, isList := strings.CutPrefix(list.Raw, "[") // gjson reads the first value, and ignores the rest.
	isObject := isList && strings.HasPrefix(strings.TrimLeft(first, jsonview.LeadingSpace), "{")
	return isObject && gjson.Get(first, "datatype").Type == gjson.String &&
		(gjson.Get(first, "shape").IsArray() || gjson.Get(first, "data").IsArray())
}
