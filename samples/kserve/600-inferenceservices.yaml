# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Ordinary KServe InferenceServices, with no Sidenote-specific configuration.
#
# A model served by a ServingRuntime:
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata:
  name: iris
  namespace: sidenote-kserve
  annotations: {team: ai-platform, owner: ml-ops}
spec:
  predictor:
    model:
      modelFormat: {name: sidenote-sample}
      storageUri: sample://models/iris
---
# A custom container:
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata:
  name: custom
  namespace: sidenote-kserve
  annotations: {team: ai-platform, owner: ml-ops}
spec:
  predictor:
    containers:
      - name: kserve-container
        image: ko://github.com/sidenote-dev/sidenote/test/test_images/model
        ports: [{containerPort: 8080, protocol: TCP}]
---
# A transformer in front of a predictor:
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata:
  name: texts
  namespace: sidenote-kserve
  annotations: {team: ai-platform, owner: ml-ops}
spec:
  transformer:
    containers:
      - name: kserve-container
        image: ko://github.com/sidenote-dev/sidenote/test/test_images/transformer
  predictor:
    model:
      modelFormat: {name: sidenote-sample}
      storageUri: sample://models/texts
