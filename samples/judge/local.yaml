# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# A model and a judge for "sidenote dev": see docs/table/scores.md#score-with-an-llm-judge.
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata:
  name: chat
spec:
  predictor:
    logger: {mode: all}
    containers:
      - image: ollama/ollama # "sidenote dev" uses --target instead.
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: judge
spec:
  broker: default
  filter:
    attributes: {type: io.kubeflow.serving.inference.exchange}
  subscriber:
    uri: http://localhost:8090
