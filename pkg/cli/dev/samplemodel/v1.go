/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package samplemodel

import (
	"encoding/json"
	"net/http"
	"strings"
	"uuid"
)

// PredictionEventType is the type of the reply event when the model is called with a CloudEvent.
const PredictionEventType = "dev.sidenote.test.prediction"

func handleV1Metadata(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, map[string]any{"name": r.PathValue("name"), "ready": true})
}

// handleV1Predict maps {"instances": [[...], ...]} to {"predictions": [...]}. If the request is a binary-mode
// CloudEvent, so is the response.
func handleV1Predict(w http.ResponseWriter, r *http.Request) {
	name, verb, _ := strings.Cut(r.PathValue("nameAndVerb"), ":")
	if verb != "predict" {
		writeError(w, http.StatusNotFound, "unsupported verb: use /v1/models/%s:predict", name)
		return
	}

	var request struct {
		Instances [][]float64 `json:"instances"`
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		writeError(w, http.StatusBadRequest, "invalid request: %v: the body must look like %s", err, Request)
		return
	}

	if r.Header.Get("Ce-Specversion") != "" {
		w.Header().Set("Ce-Specversion", "1.0")
		w.Header().Set("Ce-Id", uuid.New().String())
		w.Header().Set("Ce-Type", PredictionEventType)
		w.Header().Set("Ce-Source", "/v1/models/"+name)
	}
	writeJSON(w, map[string][]float64{"predictions": Predict(request.Instances)})
}
