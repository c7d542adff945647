/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package samplemodel is a minimal model server for demos and tests. It serves a logistic regression under any model
// name, over the REST APIs of KServe's V1 protocol and the Open Inference Protocol (V2).
package samplemodel

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
)

// Request is an example body for POST /v1/models/NAME:predict.
const Request = `{"instances": [[1, 1], [-1, -1]]}`

// New returns the server's handler. Callers may register more routes on it.
func New() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/models/{name}", handleV1Metadata)
	mux.HandleFunc("POST /v1/models/{nameAndVerb}", handleV1Predict)
	mux.HandleFunc("GET /v2", handleV2ServerMetadata)
	mux.HandleFunc("GET /v2/health/live", handleReady)
	mux.HandleFunc("GET /v2/health/ready", handleReady)
	mux.HandleFunc("GET /v2/models/{name}", handleV2ModelMetadata)
	mux.HandleFunc("GET /v2/models/{name}/ready", handleReady)
	mux.HandleFunc("POST /v2/models/{name}/infer", handleV2Infer)
	return mux
}

func handleReady(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, map[string]bool{"ready": true})
}

func writeJSON(w http.ResponseWriter, body any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body)
}

func writeError(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": fmt.Sprintf(format, args...)})
}

// Predict returns one probability for each instance. The model is a logistic regression with a weight of ln 2 on every
// feature and no bias, so each unit of a feature doubles the odds: [1, 1] yields 0.8, and [-1, -1] yields 0.2.
func Predict(instances [][]float64) []float64 {
	predictions := make([]float64, len(instances))
	for i, features := range instances {
		var log2Odds float64
		for _, feature := range features {
			log2Odds += feature
		}
		predictions[i] = 1 / (1 + math.Exp2(-log2Odds))
	}
	return predictions
}
