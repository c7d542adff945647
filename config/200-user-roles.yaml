# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# User-facing roles, aggregated into the built-in admin, edit and view ClusterRoles.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sidenote-namespaced-admin
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/version: devel
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: ["serving.kubeflow.org"]
  resources: ["inferenceservices"]
  verbs: ["*"]
- apiGroups: ["bindings.sidenote.dev"]
  resources: ["loggerbindings"]
  verbs: ["*"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sidenote-namespaced-edit
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/version: devel
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- apiGroups: ["serving.kubeflow.org"]
  resources: ["inferenceservices"]
  verbs: ["create", "update", "patch", "delete"]
- apiGroups: ["bindings.sidenote.dev"]
  resources: ["loggerbindings"]
  verbs: ["create", "update", "patch", "delete"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sidenote-namespaced-view
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/version: devel
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: ["serving.kubeflow.org"]
  resources: ["inferenceservices", "inferenceservices/status"]
  verbs: ["get", "list", "watch"]
- apiGroups: ["bindings.sidenote.dev"]
  resources: ["loggerbindings", "loggerbindings/status"]
  verbs: ["get", "list", "watch"]
