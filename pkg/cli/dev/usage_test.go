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

func TestUsageEventIsPrintedWithItsTriggers(t *testing.T) {
	manifestPath := writeManifest(t, `
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m, annotations: {team: risk}}
spec:
  predictor:
    logger: {metadataAnnotations: [team], usageEvents: true, sampling: {percent: "0.0001", of: Bodies}}
    containers: [{image: x}]
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: billing}
spec:
  broker: default
  filters: [{suffix: {type: .usage}}]
  subscriber: {ref: {apiVersion: v1, kind: Service, name: s}}
`)
	output, stop := startDev(t, dev.Options{Files: []string{manifestPath}})
	postJSON(t, waitForMatch(t, output, agentURLPattern)+"/v1/models/m:predict", `{"instances": [[1, 1]]}`)
	stop()

	for _, want := range []string{
		"  input     (omitted: sampling)\n",
		"  usage of /v1/models/m:predict\n  data      {",
		`"metadata":{"team":"risk"}}` + "\n  triggers  billing\n",
	} {
		if !strings.Contains(output.String(), want) {
			t.Errorf("got the output %q, want it to contain %q", output.String(), want)
		}
	}
}
