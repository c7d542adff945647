/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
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
	return traits{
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
		credentials: noCredentials,
		structure:   []string{"model_name", "model_version", "outputs.*.name", "*.*.parameters.binary_data_size"},
	}
}

const (
	grpcInferMethod = "GRPCInferenceService/ModelInfer"
	// GRPCStreamInferMethod ends the path of a call that carries many inferences.
	GRPCStreamInferMethod = "GRPCInferenceService/ModelStreamInfer"
)

// IsGRPCInfer reports whether the bodies are the protobuf messages of the Open Inference Protocol.
func (d Decoder) IsGRPCInfer() bool {
	return hasAnySuffix(d.Path, grpcInferMethod, GRPCStreamInferMethod)
}

// IsGRPCStreamInfer reports whether the exchange is one request of a ModelStreamInfer call, with its responses.
func (d Decoder) IsGRPCStreamInfer() bool {
	return strings.HasSuffix(d.Path, GRPCStreamInferMethod)
}

// IsGenerate reports whether the request goes to Triton's /generate or /generate_stream endpoint.
func (d Decoder) IsGenerate() bool {
	return d.Protocol() == ProtocolOpenInference && hasAnySuffix(d.Path, "/generate", "/generate_stream")
}

func (openInference) matchPath(path string) (Operation, bool) {
	isHTTP := strings.Contains(path, "/v2/models/") &&
		hasAnySuffix(path, "/infer", "/explain", "/generate", "/generate_stream", "/infer_stream")
	return OperationNone, isHTTP || hasAnySuffix(path, grpcInferMethod, GRPCStreamInferMethod)
}

func (openInference) matchRequest(request Request) bool {
	if request.Body.JSONBytes > 0 {
		return true
	}
	return request.Path == "" && jsonview.Lookup(jsonview.Parse(request.Body.Data), "inputs.0.datatype").Exists()
}

func (openInference) matchResponse(frame gjson.Result) bool {
	return frame.Get("outputs.0.datatype").Exists()
}

func (openInference) readRequestMetadata(d Decoder, body Body, metadata *Metadata) {
	metadata.RequestModel = modelFromPath(d.RawPath)
	if metadata.RequestModel == "" && d.IsGRPCInfer() {
		message := tensor.ParseProtobuf(body.Data, true)
		if isCut := message.IsMalformed && strings.HasSuffix(jsonview.View(body.Data), message.Model); !isCut {
			metadata.RequestModel, metadata.IsModelInMessage = ClipLabel(message.Model), true
		}
	}
}

// modelFromPath returns the name in a path such as /v1/models/NAME:predict or /v2/models/NAME/infer.
func modelFromPath(path string) string {
	_, name, _ := strings.Cut(path, "/models/")
	name = strings.ReplaceAll(name, "%3A", ":")
	if end := strings.IndexAny(name, "/:"); end >= 0 {
		name = name[:end]
	}
	return ClipLabel(name)
}

// ClipLabel returns a copy of a name or an ID, of at most 1 KiB.
func ClipLabel(text string) string {
	return strings.Clone(strutil.Clip(text, jsonview.MaxLabelBytes))
}
