/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package samplemodel is a small model server: a logistic regression behind the V1 and
// V2 REST protocols of inference. It serves every model name.
package samplemodel

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// Request is the body of a V1 request that the model answers.
const Request = `{"instances": [[1, 1], [-1, -1]]}`

// New returns the server. More handlers can be added to it.
func New() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/models/{name}", v1Metadata)
	mux.HandleFunc("POST /v1/models/{call}", v1Predict)
	mux.HandleFunc("GET /v2", v2ServerMetadata)
	mux.HandleFunc("GET /v2/health/live", ready)
	mux.HandleFunc("GET /v2/health/ready", ready)
	mux.HandleFunc("GET /v2/models/{name}", v2Metadata)
	mux.HandleFunc("GET /v2/models/{name}/ready", ready)
	mux.HandleFunc("POST /v2/models/{name}/infer", v2Infer)
	return mux
}

func ready(w http.ResponseWriter, _ *http.Request) { writeJSON(w, map[string]bool{"ready": true}) }

func writeJSON(w http.ResponseWriter, body any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body)
}

func writeError(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": fmt.Sprintf(format, args...)})
}
