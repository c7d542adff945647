# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# What the logger of apilogger_test.go reads, and its right to do so.
apiVersion: v1
kind: Namespace
metadata: {name: models}
---
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata:
  name: iris
  namespace: models
  annotations: {team: risk, owner: ml-ops}
spec:
  predictor:
    logger:
      metadataAnnotations: [team, owner]
    containers:
      - image: ko://github.com/sidenote-dev/sidenote/test/test_images/model
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: logger, namespace: models}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: logger, namespace: models}
rules:
  - apiGroups: [serving.kubeflow.org]
    resources: [inferenceservices]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: logger, namespace: models}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: logger}
subjects:
  - {kind: ServiceAccount, name: logger, namespace: models}
