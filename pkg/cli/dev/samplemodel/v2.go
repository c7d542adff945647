/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package samplemodel

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
)

// JSONLengthHeader is the header of V2's binary tensor data extension. It gives the length in bytes of the JSON at the
// start of a body. The binary tensors follow the JSON.
const JSONLengthHeader = "Inference-Header-Content-Length"

// The tensor names and the datatype that the model metadata advertises.
const (
	InputName  = "instances"
	OutputName = "predictions"
	OutputType = "FP64"
)

type inferRequest struct {
	ID         string          `json:"id,omitempty"`
	Inputs     []requestTensor `json:"inputs"`
	Outputs    []requestOutput `json:"outputs,omitempty"`
	Parameters struct {
		BinaryDataOutput bool `json:"binary_data_output,omitempty"`
	} `json:"parameters,omitzero"`
}

type requestTensor struct {
	Name       string  `json:"name"`
	Datatype   string  `json:"datatype"`
	Shape      []int64 `json:"shape"`
	Parameters struct {
		BinaryDataSize int `json:"binary_data_size,omitempty"`
	} `json:"parameters,omitzero"`
	Data json.RawMessage `json:"data,omitempty"`
}

type requestOutput struct {
	Name       string `json:"name"`
	Parameters struct {
		BinaryData bool `json:"binary_data,omitempty"`
	} `json:"parameters,omitzero"`
}

type inferResponse struct {
	ModelName string           `json:"model_name"`
	ID        string           `json:"id,omitempty"`
	Outputs   []responseTensor `json:"outputs"`
}

type responseTensor struct {
	Name       string         `json:"name"`
	Datatype   string         `json:"datatype"`
	Shape      []int64        `json:"shape"`
	Parameters map[string]int `json:"parameters,omitempty"`
	Data       []float64      `json:"data,omitempty"`
}

func handleV2ServerMetadata(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, map[string]any{
		"name":       "sidenote-sample-model",
		"version":    "1",
		"extensions": []string{"binary_tensor_data"},
	})
}

func handleV2ModelMetadata(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, map[string]any{
		"name":     r.PathValue("name"),
		"versions": []string{"1"},
		"platform": "go",
		"inputs":   []map[string]any{{"name": InputName, "datatype": OutputType, "shape": []int64{-1, -1}}},
		"outputs":  []map[string]any{{"name": OutputName, "datatype": OutputType, "shape": []int64{-1}}},
	})
}

// handleV2Infer reads the instances from the first input, which must be a two-dimensional tensor in JSON or binary
// form. The output is binary if the request specifies binary output.
func handleV2Infer(w http.ResponseWriter, r *http.Request) {
	request, binaryData, err := readInferRequest(r)
	if err != nil {
		writeError(w, http.StatusBadRequest, "%v", err)
		return
	}
	instances, err := request.instances(binaryData)
	if err != nil {
		writeError(w, http.StatusBadRequest, "%v", err)
		return
	}

	predictions := Predict(instances)
	response := inferResponse{
		ModelName: r.PathValue("name"),
		ID:        request.ID,
		Outputs:   []responseTensor{{Name: OutputName, Datatype: OutputType, Shape: []int64{int64(len(predictions))}}},
	}
	if request.wantsBinaryOutput() {
		writeBinaryResponse(w, response, EncodeFP64(predictions))
		return
	}
	response.Outputs[0].Data = predictions
	writeJSON(w, response)
}

// writeBinaryResponse writes a response whose only output follows the JSON in binary form.
func writeBinaryResponse(w http.ResponseWriter, response inferResponse, binaryData []byte) {
	response.Outputs[0].Parameters = map[string]int{"binary_data_size": len(binaryData)}
	jsonData, err := json.Marshal(response)
	if err != nil {
		writeError(w, http.StatusInternalServerError, "%v", err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set(JSONLengthHeader, strconv.Itoa(len(jsonData)))
	_, _ = w.Write(append(jsonData, binaryData...))
}

// readInferRequest decodes the JSON part of a request, and also returns the binary data that follows it.
func readInferRequest(r *http.Request) (request *inferRequest, binaryData []byte, err error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, nil, fmt.Errorf("read request: %w", err)
	}

	jsonLength := len(body)
	if header := r.Header.Get(JSONLengthHeader); header != "" {
		jsonLength, err = strconv.Atoi(header)
		if err != nil || jsonLength < 0 || jsonLength > len(body) {
			return nil, nil, fmt.Errorf("invalid %s %q: the body has %d bytes", JSONLengthHeader, header, len(body))
		}
	}

	request = new(inferRequest)
	if err := json.NewDecoder(bytes.NewReader(body[:jsonLength])).Decode(request); err != nil {
		return nil, nil, fmt.Errorf("decode request: %w", err)
	}
	return request, body[jsonLength:], nil
}

// instances returns the rows of the first input.
func (r *inferRequest) instances(binaryData []byte) ([][]float64, error) {
	if len(r.Inputs) == 0 {
		return nil, errors.New("invalid inputs: must have at least one tensor")
	}
	input := r.Inputs[0]

	var values []float64
	var err error
	switch size := input.Parameters.BinaryDataSize; {
	case size > len(binaryData):
		err = fmt.Errorf("invalid binary_data_size %d: the body has %d bytes of binary data", size, len(binaryData))
	case size > 0:
		values, err = DecodeTensor(input.Datatype, binaryData[:size])
	default:
		values, err = decodeJSONTensor(input.Data)
	}
	if err != nil {
		return nil, err
	}
	return Rows(values, input.Shape)
}

func (r *inferRequest) wantsBinaryOutput() bool {
	isBinary := func(output requestOutput) bool { return output.Parameters.BinaryData }
	return r.Parameters.BinaryDataOutput || slices.ContainsFunc(r.Outputs, isBinary)
}
