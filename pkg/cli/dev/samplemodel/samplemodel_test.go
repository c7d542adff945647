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

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
)

func post(path, body string, header http.Header) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	request.Header = header
	response := httptest.NewRecorder()
	samplemodel.New().ServeHTTP(response, request)
	return response
}

func TestJSONRequests(t *testing.T) {
	tests := map[string]struct {
		path       string
		body       string
		wantStatus int
		// wantBody is a substring of the response.
		wantBody string
	}{
		"V1": {
			path:       "/v1/models/m:predict",
			body:       `{"instances": [[1, 1], [-1, -1]]}`,
			wantStatus: http.StatusOK,
			wantBody:   `{"predictions":[0.8,0.2]}`,
		},
		"V1 with invalid instances": {
			path:       "/v1/models/m:predict",
			body:       `{"instances": "x"}`,
			wantStatus: http.StatusBadRequest,
			wantBody:   "the body must look like",
		},
		"V1 with unsupported verb": {
			path:       "/v1/models/m:explain",
			body:       `{}`,
			wantStatus: http.StatusNotFound,
			wantBody:   ":predict",
		},
		"V2 with flat data": {
			path: "/v2/models/m/infer",
			body: `{"id": "7",
				"inputs": [{"name": "x", "datatype": "FP64", "shape": [2, 2], "data": [1, 1, -1, -1]}]}`,
			wantStatus: http.StatusOK,
			wantBody: `{"model_name":"m","id":"7",` +
				`"outputs":[{"name":"predictions","datatype":"FP64","shape":[2],"data":[0.8,0.2]}]}`,
		},
		"V2 with nested data": {
			path:       "/v2/models/m/infer",
			body:       `{"inputs": [{"name": "x", "datatype": "FP64", "shape": [2, 2], "data": [[1, 1], [-1, -1]]}]}`,
			wantStatus: http.StatusOK,
			wantBody:   `"data":[0.8,0.2]`,
		},
		"V2 with mismatched shape": {
			path:       "/v2/models/m/infer",
			body:       `{"inputs": [{"name": "x", "datatype": "FP64", "shape": [3, 2], "data": [1, 1]}]}`,
			wantStatus: http.StatusBadRequest,
			wantBody:   "does not fit",
		},
		"V2 without inputs": {
			path:       "/v2/models/m/infer",
			body:       `{}`,
			wantStatus: http.StatusBadRequest,
			wantBody:   "at least one tensor",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			response := post(test.path, test.body, http.Header{})
			if response.Code != test.wantStatus {
				t.Errorf("got status %d, want %d", response.Code, test.wantStatus)
			}
			if got := response.Body.String(); !strings.Contains(got, test.wantBody) {
				t.Errorf("got body %s, want it to contain %s", got, test.wantBody)
			}
		})
	}
}

func TestBinaryTensors(t *testing.T) {
	const jsonData = `{
		"inputs": [{"name": "x", "datatype": "FP64", "shape": [2, 2], "parameters": {"binary_data_size": 32}}],
		"outputs": [{"name": "predictions", "parameters": {"binary_data": true}}]}`
	binaryData := string(samplemodel.EncodeFP64([]float64{1, 1, -1, -1}))
	header := http.Header{samplemodel.JSONLengthHeader: {strconv.Itoa(len(jsonData))}}

	t.Run("complete", func(t *testing.T) {
		response := post("/v2/models/m/infer", jsonData+binaryData, header)
		jsonLength, err := strconv.Atoi(response.Header().Get(samplemodel.JSONLengthHeader))
		if err != nil || jsonLength > response.Body.Len() {
			t.Fatalf("got response %v, want a valid %s header", response, samplemodel.JSONLengthHeader)
		}

		got, err := samplemodel.DecodeTensor("FP64", response.Body.Bytes()[jsonLength:])
		if want := []float64{0.8, 0.2}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got predictions %v and error %v, want %v", got, err, want)
		}
	})

	t.Run("truncated", func(t *testing.T) {
		response := post("/v2/models/m/infer", jsonData+binaryData[:16], header)
		if response.Code != http.StatusBadRequest {
			t.Errorf("got status %d, want 400", response.Code)
		}
	})
}
