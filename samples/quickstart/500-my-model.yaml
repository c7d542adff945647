# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata:
  name: my-model
  namespace: sidenote-quickstart
  annotations:
    team: ai-platform
    owner: ml-ops
    version: v2.1.0
spec:
  predictor:
    logger:
      # Log both requests and responses. Use `request` or `response` to log only one of them.
      mode: all
      # The annotations to add as event attributes. `version` is not listed, so it is not sent.
      metadataAnnotations: [team, owner]
    containers:
      - image: ko://github.com/sidenote-dev/sidenote/test/test_images/model
        ports: [{containerPort: 8080}]
        # Knative warns of a container without these restrictions.
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
