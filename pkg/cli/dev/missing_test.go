/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
)

func TestMissingResponseFieldIsNamed(t *testing.T) {
	manifestPath := writeManifest(t, `
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m}
spec:
  predictor:
    logger:
      metadata: [{attribute: toxicity, responseField: label}, {attribute: best, responseField: predictions.*}]
    containers: [{image: x}]
`)
	for isJSON, want := range map[bool]string{
		false: "  missing   toxicity (responseField: label)\n",
		true:  "Warning: an answer of m does not include toxicity (responseField: label)\n",
	} {
		output, stop := startDev(t, dev.Options{Files: []string{manifestPath}, JSON: isJSON})
		postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/m:predict", `{"instances": [[1, 1]]}`)
		stop()
		if strings.Count(output.String(), want) != 1 {
			t.Errorf("got the output %q, want %q once", output.String(), want)
		}
	}
}
