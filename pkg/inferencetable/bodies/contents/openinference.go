/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

func decodeInferenceRequest(d payload.Decoder, body payload.Body, p *payload.Payload) {
	if d.IsGenerate() {
		setText(p, strutil.ValidUTF8(parseCopy(body.Data).Get("text_input").Str))
	}
	message := parseInferenceMessage(d, body, true)
	p.RequestModel = cmp.Or(p.RequestModel, message.Model) // Servers route by the path.
	message.describe(body, p)
}

func decodeInferenceResponse(d payload.Decoder, body payload.Body, p *payload.Payload) {
	switch {
	case d.IsGRPCInfer() && body.IsProse():
		// There are no tensors to decode.
	case d.IsGRPCStreamInfer():
		decodeStreamResponses(body, p)
	case d.IsGenerate():
		decodeGenerated(body, p)
	default:
		message := parseInferenceMessage(d, body, false)
		p.ResponseModel, p.ResponseID = message.Model, message.ID
		message.describe(body, p)
	}
}

// decodeStreamResponses decodes the responses to one request of ModelStreamInfer as if they were one response.
func decodeStreamResponses(body payload.Body, p *payload.Payload) {
	var model, id string
	var errorLines, pieces strings.Builder
	for response := range StreamResponses(body.Data) {
		model, id = cmp.Or(model, response.Model), cmp.Or(id, response.ID)
		if response.Error != "" {
			errorLines.WriteString(strutil.ValidUTF8(response.Error) + "\n")
		}
		for piece := range response.Tensors() {
			writeTensorStrings(&pieces, piece)
		}
	}
	message := inferenceMessage{Model: payload.ClipLabel(model), ID: payload.ClipLabel(id)}
	message.tensors = JoinOutputs(body.Data)
	message.describe(body, p)
	p.ResponseModel, p.ResponseID = message.Model, message.ID
	p.ErrorMessage = strings.TrimSuffix(errorLines.String(), "\n")
	p.IsStream = true
	// Make the streamed pieces searchable separately as well as joined, because each piece may be a whole word.
	if separated := strings.TrimSuffix(pieces.String(), "\n"); separated != p.SearchText {
		p.SearchText = strutil.JoinLines(p.SearchText, separated)
	}
}

// decodeGenerated reads a response of the generate extension. Triton's backends for LLMs call their text text_output.
// For other models, the output is every string in the stream except the model's metadata.
func decodeGenerated(body payload.Body, p *payload.Payload) {
	hasText := false
	collectResponse(body, false, p, func(c *payload.Collector, frame gjson.Result) {
		jsonview.SetLabel(&p.ResponseModel, frame.Get("model_name"))
		text := frame.Get("text_output")
		hasText = hasText || text.Exists()
		c.Read(payload.Cursor{Position: payload.Position{Field: "text"}}, text)
		c.ReadError(frame.Get("error"))
	})
	if !hasText && p.IsStream {
		p.Messages, p.ErrorMessage = nil, ""
		volatile := payload.FindPatterns(body.Data, VolatileFields(payload.ProtocolOpenInference))
		p.Text = joinFrames(payload.Replace(body.Data, volatile, "null"))
	}
}

// The limits of the readable form of binary tensors.
const (
	maxTensors        = 100
	maxTensorElements = 1000
)

// inferenceMessage is an Open Inference request or response. Its exported fields are encoded as JSON for display.
type inferenceMessage struct {
	Model   string           `json:"model_name,omitempty"`
	ID      string           `json:"id,omitempty"`
	Inputs  []readableTensor `json:"inputs,omitempty"`
	Outputs []readableTensor `json:"outputs,omitempty"`

	isRequest bool
	tensors   []tensor.Tensor
	// isTruncated is true if tensors or elements were left out of the JSON for display.
	isTruncated bool
}

// readableTensor is a tensor as the protocol writes it in JSON.
type readableTensor struct {
	Name     string  `json:"name"`
	Datatype string  `json:"datatype"`
	Shape    []int64 `json:"shape"`
	Data     []any   `json:"data"`
}

func parseInferenceMessage(d payload.Decoder, body payload.Body, isRequest bool) inferenceMessage {
	m := inferenceMessage{isRequest: isRequest}
	var tensors iter.Seq[tensor.Tensor]
	if d.IsGRPCInfer() {
		message := tensor.ParseProtobuf(body.Data, isRequest)
		m.Model, m.ID = payload.ClipLabel(message.Model), payload.ClipLabel(message.ID)
		tensors = message.Tensors()
	} else {
		header, binary := tensor.SplitBinary(body.Data, body.JSONBytes)
		document := parseCopy(header)
		if !document.IsObject() {
			return m
		}
		m.Model, m.ID = jsonview.Label(document.Get("model_name")), jsonview.Label(document.Get("id"))
		field := tensor.ListField(isRequest)
		tensors = tensor.FromJSON(document.Get(field), binary)
	}
	for t := range tensors {
		if len(m.tensors) == maxTensors {
			m.isTruncated = true
			break
		}
		m.tensors = append(m.tensors, t)
	}
	return m
}

// describe renders binary tensors into p.Text and p.SearchText. It does nothing if all tensors are already JSON.
func (m *inferenceMessage) describe(body payload.Body, p *payload.Payload) {
	if !slices.ContainsFunc(m.tensors, func(t tensor.Tensor) bool { return t.IsBinary }) {
		return
	}
	list := &m.Outputs
	if m.isRequest {
		list = &m.Inputs
	}
	for _, t := range m.tensors {
		data := readableElements(t)
		if len(data) > maxTensorElements {
			data = data[:maxTensorElements]
			m.isTruncated = true
		}
		*list = append(*list, readableTensor{
			Name:     payload.ClipLabel(t.Name),
			Datatype: payload.ClipLabel(t.Datatype),
			Shape:    t.Shape,
			Data:     data,
		})
	}
	if text, err := strutil.JSON(m); err == nil {
		setText(p, text)
	}
	p.Truncated = p.Truncated || m.isTruncated
	p.SearchText = tensorStrings(m.tensors)
	if len(m.tensors) == maxTensors {
		p.SearchText += "\n" + EmbeddedStrings(body.Data) // The body may have more tensors.
	}
}

// readableElements returns up to maxTensorElements+1 leading elements for display. The extra one reveals truncation.
func readableElements(t tensor.Tensor) []any {
	data := []any{}
	if !t.IsBinary {
		return appendJSONElements(data, t.JSON, jsonview.MaxDepth)
	}
	for value := range t.Values() {
		if len(data) > maxTensorElements {
			break
		}
		if value.Kind == tensor.Bytes && !bodyparse.IsText(value.Bytes) {
			data = append(data, fmt.Sprintf("(%d bytes)", len(value.Bytes)))
		} else {
			data = append(data, encodable(TensorElement(value), value.Float))
		}
	}
	return data
}

// appendJSONElements flattens nested lists, until data has more than maxTensorElements.
func appendJSONElements(data []any, value gjson.Result, depth int) []any {
	switch {
	case !value.Exists():
		return data
	case value.IsArray() && depth > 0:
		for _, element := range jsonview.Elements(value) {
			if len(data) > maxTensorElements {
				break
			}
			data = appendJSONElements(data, element, depth-1)
		}
		return data
	case value.Type == gjson.JSON:
		return append(data, strutil.ValidUTF8(value.Raw))
	}
	if integer, err := strconv.ParseInt(value.Raw, 10, 64); err == nil {
		return append(data, integer)
	}
	return append(data, encodable(value.Value(), value.Num))
}

// encodable returns an element that encoding/json accepts. number is the element's value if it is a float. JSON lacks
// NaN and the infinities, so they become strings.
func encodable(element any, number float64) any {
	if math.IsNaN(number) || math.IsInf(number, 0) {
		return strconv.FormatFloat(number, 'g', -1, 64)
	}
	if text, isString := element.(string); isString {
		return strutil.ValidUTF8(text)
	}
	return element
}

// tensorStrings returns the elements of the binary BYTES tensors, one per line. From a binary element, such as an
// image, it extracts the printable strings.
func tensorStrings(tensors []tensor.Tensor) string {
	var lines strings.Builder
	for _, t := range tensors {
		writeTensorStrings(&lines, t)
	}
	return strings.TrimSuffix(lines.String(), "\n")
}

func writeTensorStrings(lines *strings.Builder, t tensor.Tensor) {
	for value := range t.Values() {
		if value.Kind != tensor.Bytes {
			continue
		}
		if bodyparse.IsText(value.Bytes) {
			lines.WriteString(strutil.ValidUTF8(jsonview.View(value.Bytes)) + "\n")
		} else if embedded := EmbeddedStrings(value.Bytes); embedded != "" {
			lines.WriteString(embedded + "\n")
		}
	}
}
