/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

// ProtocolOpenInference is the Open Inference Protocol as JSON, with binary tensors, or over gRPC.
const ProtocolOpenInference Protocol = "open-inference"

// openInference decodes the Open Inference Protocol (KServe V2): JSON, JSON followed by binary tensors, and gRPC.
type openInference struct {
	baseProtocol
}

func (openInference) name() Protocol { return ProtocolOpenInference }
func (openInference) family() Family { return FamilyPredictive }

func (openInference) describe() traits {
	models := []string{"/v2/models/*", "/v2/models/*/versions/*"}
	return traits{
		inferencePaths: joinPaths(models, "/infer", "/explain", "/generate", "/generate_stream", "/infer_stream"),
		routes: []Route{
			{"Open Inference Protocol", RouteManagement, http.MethodPost, []string{
				"/v2/repository/models/*/load", "/v2/repository/models/*/unload",
				"/inference.GRPCInferenceService/RepositoryModelLoad",
				"/inference.GRPCInferenceService/RepositoryModelUnload",
			}},
			{"Open Inference Protocol", RouteDiscovery, http.MethodPost, []string{
				"/v2/repository/index", "/inference.GRPCInferenceService/RepositoryIndex",
				"/inference.GRPCInferenceService/ModelConfig", "/inference.GRPCInferenceService/ModelStatistics",
				"/inference.GRPCInferenceService/SystemSharedMemoryStatus",
				"/inference.GRPCInferenceService/CudaSharedMemoryStatus",
			}},
		},
		credentials:    noCredentials,
		structure:      []string{"model_name", "model_version", "outputs.*.name", "*.*.parameters.binary_data_size"},
		volatileFields: []string{"id", "model_name", "model_version"},
	}
}

const (
	grpcInferMethod       = "GRPCInferenceService/ModelInfer"
	grpcStreamInferMethod = "GRPCInferenceService/ModelStreamInfer"
)

// IsGRPCInfer reports whether the bodies are the protobuf messages of the Open Inference Protocol.
func (d Decoder) IsGRPCInfer() bool {
	return hasAnySuffix(d.Path, grpcInferMethod, grpcStreamInferMethod)
}

// IsGRPCStreamInfer reports whether the exchange is one request of a ModelStreamInfer call, with its responses.
func (d Decoder) IsGRPCStreamInfer() bool {
	return strings.HasSuffix(d.Path, grpcStreamInferMethod)
}

// isGenerate reports whether the request goes to Triton's /generate or /generate_stream endpoint.
func (d Decoder) isGenerate() bool {
	return d.Protocol() == ProtocolOpenInference && hasAnySuffix(d.Path, "/generate", "/generate_stream")
}

func (openInference) matchPath(path string) (Operation, bool) {
	isHTTP := strings.Contains(path, "/v2/models/") &&
		hasAnySuffix(path, "/infer", "/explain", "/generate", "/generate_stream", "/infer_stream")
	return OperationNone, isHTTP || hasAnySuffix(path, grpcInferMethod, grpcStreamInferMethod)
}

func (openInference) matchRequest(request Request) bool {
	if request.Body.JSONBytes > 0 {
		return true
	}
	return request.Path == "" && jsonview.Parse(request.Body.Data).Get("inputs.0.datatype").Exists()
}

func (openInference) matchResponse(frame gjson.Result) bool {
	return frame.Get("outputs.0.datatype").Exists()
}

func (openInference) readRequestMetadata(d Decoder, _ Body, metadata *Metadata) {
	metadata.RequestModel = modelFromPath(d.RawPath)
}

// modelFromPath returns the name in a path such as /v1/models/NAME:predict or /v2/models/NAME/infer.
func modelFromPath(path string) string {
	_, name, _ := strings.Cut(path, "/models/")
	name = strings.ReplaceAll(name, "%3A", ":")
	if end := strings.IndexAny(name, "/:"); end >= 0 {
		name = name[:end]
	}
	return clipLabel(name)
}

func clipLabel(text string) string {
	return strings.Clone(strutil.Clip(text, jsonview.MaxLabelBytes))
}

func (openInference) decodeRequest(d Decoder, body Body, p *Payload) {
	if d.isGenerate() {
		p.setText(strutil.ValidUTF8(jsonview.ParseCopy(body.Data).Get("text_input").Str))
	}
	message := parseInferenceMessage(d, body, true)
	p.RequestModel = cmp.Or(p.RequestModel, message.Model) // Servers route by the path.
	message.describe(body, p)
}

func (openInference) decodeResponse(d Decoder, body Body, p *Payload) {
	switch {
	case d.IsGRPCInfer() && hasMediaType(body.ContentType, "text/", "application/json"):
		// There are no tensors to decode: a text or JSON body in a gRPC call is an error from the server or a proxy.
	case d.IsGRPCStreamInfer():
		decodeStreamResponses(body, p)
	case d.isGenerate():
		decodeGenerated(body, p)
	default:
		message := parseInferenceMessage(d, body, false)
		p.ResponseModel, p.ResponseID = message.Model, message.ID
		message.describe(body, p)
	}
}

// decodeStreamResponses decodes the responses to one request of ModelStreamInfer as if they were one response.
func decodeStreamResponses(body Body, p *Payload) {
	var model, id string
	var errorLines, pieces strings.Builder
	for response := range tensor.StreamResponses(body.Data) {
		model, id = cmp.Or(model, response.Model), cmp.Or(id, response.ID)
		if response.Error != "" {
			errorLines.WriteString(strutil.ValidUTF8(response.Error) + "\n")
		}
		for piece := range response.Tensors() {
			writeTensorStrings(&pieces, piece)
		}
	}
	message := inferenceMessage{Model: clipLabel(model), ID: clipLabel(id), tensors: tensor.JoinOutputs(body.Data)}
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
func decodeGenerated(body Body, p *Payload) {
	hasText := false
	collectResponse(body, p, func(c *collector, frame gjson.Result) {
		jsonview.SetLabel(&p.ResponseModel, frame.Get("model_name"))
		text := frame.Get("text_output")
		hasText = hasText || text.Exists()
		c.read(cursor{position: position{field: "text"}}, text)
		c.readError(frame.Get("error"))
	})
	if !hasText && p.IsStream {
		p.Messages, p.ErrorMessage = nil, ""
		volatile := findPatterns(body.Data, ProtocolOpenInference.traits().volatileFields)
		p.Text = joinFrames(Replace(body.Data, volatile, "null"))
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

func parseInferenceMessage(d Decoder, body Body, isRequest bool) inferenceMessage {
	m := inferenceMessage{isRequest: isRequest}
	var tensors iter.Seq[tensor.Tensor]
	if d.IsGRPCInfer() {
		message := tensor.ParseProtobuf(body.Data, isRequest)
		m.Model, m.ID = clipLabel(message.Model), clipLabel(message.ID)
		tensors = message.Tensors()
	} else {
		header, binary := tensor.SplitBinary(body.Data, body.JSONBytes)
		document := jsonview.ParseCopy(header)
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
func (m *inferenceMessage) describe(body Body, p *Payload) {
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
			Name:     clipLabel(t.Name),
			Datatype: clipLabel(t.Datatype),
			Shape:    t.Shape,
			Data:     data,
		})
	}
	if text, err := strutil.JSON(m); err == nil {
		p.setText(text)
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
			data = append(data, encodable(value.Any(), value.Float))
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
