/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"encoding/hex"
	"testing"
)

// TestTensorsOverGRPC reads messages that tritonclient 2.75 made, with typed and with raw contents.
func TestTensorsOverGRPC(t *testing.T) {
	const path = "/inference.GRPCInferenceService/ModelInfer"
	for name, test := range map[string]struct{ request, response, question, answer string }{
		"whole": {
			"0a04697269731a01372a190a01781204465033321a0201022a0a32083333a340000060c02a1c0a016e1205494e5436341a01022a0d1a0b01ffffffffffffffefff012a180a0174120542595445531a01012a0942074772c3bcc39f652a120a01621204424f4f4c1a01022a040a020100",
			"0a04697269731201311a01372a0d0a01701204465033321a0201022a0d0a016b1205494e5433321a01022a0d0a0173120542595445531a01022a0c0a01681204465031361a01012a0d0a0175120555494e54381a010132080000803e0000c07f3208ffffffff02000000320b02000000616201000000633202003e3201ff",
			`{"model_name":"iris","id":"7","inputs":[{"name":"x","datatype":"FP32","shape":[1,2],"data":[5.1,-3.5]},` +
				`{"name":"n","datatype":"INT64","shape":[2],"data":[1,-9007199254740993]},{"name":"t","datatype":"BYTES","shape":[1],"data":["Grüße"]},` +
				`{"name":"b","datatype":"BOOL","shape":[2],"data":[true,false]}]}`,
			`{"model_name":"iris","id":"7","outputs":[{"name":"p","datatype":"FP32","shape":[1,2],"data":[0.25,"NaN"]},` +
				`{"name":"k","datatype":"INT32","shape":[2],"data":[-1,2]},{"name":"s","datatype":"BYTES","shape":[2],"data":["ab","c"]},` +
				`{"name":"h","datatype":"FP16","shape":[1],"data":[1.5]},{"name":"u","datatype":"UINT8","shape":[1],"data":[255]}]}`,
		},
		"truncated": {
			"0a04697269731a01372a190a0178", "0a0469",
			`{"model_name":"iris","id":"7","inputs":[{"name":"x","datatype":"","shape":null,"data":[]}]}`, "",
		},
		"others": {"ff", "00", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			request, _ := hex.DecodeString(test.request)
			response, _ := hex.DecodeString(test.response)
			x := Exchange{Path: path, RequestBinary: request, ResponseBinary: response}
			x.RequestType, x.ResponseType = "application/grpc", "application/grpc"
			if x.ReadTexts(); x.Input != test.question || x.Output != test.answer {
				t.Errorf("question %s\nanswer %s", x.Input, x.Output)
			}
		})
	}
}
