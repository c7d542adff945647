# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The judge on a cluster. The table server needs --exchange-events: see docs/table/scores.md#score-with-an-llm-judge.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: judge
  labels:
    networking.knative.dev/visibility: cluster-local
spec:
  template:
    spec:
      containers:
        - image: ko://github.com/sidenote-dev/sidenote/samples/judge
          env: [{name: JUDGE_ADDRESS, value: ":8080"}]
          # OPENAI_BASE_URL and JUDGE_MODEL, and optionally OPENAI_API_KEY and JUDGE_MARK.
          envFrom: [{secretRef: {name: judge}}]
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  name: judge
spec:
  broker: default
  filter:
    # Add your annotations or inferenceservicename to judge only some models.
    attributes: {type: io.kubeflow.serving.inference.exchange}
  subscriber:
    ref: {apiVersion: serving.knative.dev/v1, kind: Service, name: judge}
