/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package samplemodel_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/dev/samplemodel"
)

func post(path, body string, header http.Header) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	request.Header = header
	response := httptest.NewRecorder()
	samplemodel.New().ServeHTTP(response, request)
	return response
}

func TestPredictions(t *testing.T) {
	for _, test := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/v1/models/m:predict", `{"instances": [[1, 1], [-1, -1]]}`, 200, `{"predictions":[0.8,0.2]}`},
		{"/v1/models/m:predict", `{"instances": "x"}`, 400, "the body must be like"},
		{"/v1/models/m:explain", `{}`, 404, ":predict"},
		{"/v2/models/m/infer", `{"id": "7", "inputs": [{"name": "x", "datatype": "FP64", "shape": [2, 2], "data": [1, 1, -1, -1]}]}`, 200,
			`{"model_name":"m","id":"7","outputs":[{"name":"predictions","datatype":"FP64","shape":[2],"data":[0.8,0.2]}]}`},
		{"/v2/models/m/infer", `{"inputs": [{"name": "x", "datatype": "FP64", "shape": [2, 2], "data": [[1, 1], [-1, -1]]}]}`, 200, `"data":[0.8,0.2]`},
		{"/v2/models/m/infer", `{"inputs": [{"name": "x", "datatype": "FP64", "shape": [3, 2], "data": [1, 1]}]}`, 400, "does not fit"},
		{"/v2/models/m/infer", `{}`, 400, "at least one tensor"},
	} {
		if response := post(test.path, test.body, http.Header{}); response.Code != test.status || !strings.Contains(response.Body.String(), test.want) {
			t.Errorf("%s of %s gives %d %s, want %d with %s", test.path, test.body, response.Code, response.Body, test.status, test.want)
		}
	}
}

func TestBinaryTensors(t *testing.T) {
	const head = `{"inputs": [{"name": "x", "datatype": "FP64", "shape": [2, 2], "parameters": {"binary_data_size": 32}}],
		"outputs": [{"name": "predictions", "parameters": {"binary_data": true}}]}`
	raw := string(samplemodel.EncodeFP64([]float64{1, 1, -1, -1}))
	header := http.Header{samplemodel.JSONLengthHeader: {strconv.Itoa(len(head))}}
	response := post("/v2/models/m/infer", head+raw, header)
	length, err := strconv.Atoi(response.Header().Get(samplemodel.JSONLengthHeader))
	if err != nil || length > response.Body.Len() {
		t.Fatalf("the response is %v", response)
	}
	predictions, err := samplemodel.DecodeTensor("FP64", response.Body.Bytes()[length:])
	if err != nil || !slices.Equal(predictions, []float64{0.8, 0.2}) {
		t.Errorf("predicted %v, %v", predictions, err)
	}
	if response := post("/v2/models/m/infer", head+raw[:16], header); response.Code != http.StatusBadRequest {
		t.Errorf("a tensor that is cut gives %d", response.Code)
	}
}
