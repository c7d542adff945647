# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Two models, each owned by a different team. Both send their events to a table server on localhost.
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata:
  name: model-a
  namespace: team-a
spec:
  predictor:
    logger: {url: "http://localhost:8080"}
    containers: [{image: my-model}]
---
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata:
  name: model-b
  namespace: team-b
spec:
  predictor:
    logger: {url: "http://localhost:8080"}
    containers: [{image: my-model}]
