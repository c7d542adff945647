/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolKServeV1 is KServe's V1 protocol.
const ProtocolKServeV1 Protocol = "kserve-v1"

// kserveV1 recognises KServe's V1 protocol, which is TensorFlow Serving's REST API. Package rows reads its values.
type kserveV1 struct {
	baseProtocol
}

func (kserveV1) name() Protocol { return ProtocolKServeV1 }
func (kserveV1) family() Family { return FamilyPredictive }

func (kserveV1) describe() traits {
	return traits{
		credentials: noCredentials,
	}
}

func (kserveV1) matchPath(path string) (Operation, bool) {
	return OperationNone, hasAnySuffix(path, ":predict", ":explain") && strings.Contains(path, "/models/")
}

func (kserveV1) matchRequest(request Request) bool {
	return request.Path == "" && jsonview.FirstKey(request.Body.Data) == "instances"
}

func (kserveV1) matchResponse(frame gjson.Result) bool {
	return frame.Get("predictions").Exists()
}

func (kserveV1) readRequestMetadata(d Decoder, _ Body, metadata *Metadata) {
	metadata.RequestModel = modelFromPath(d.RawPath)
}
