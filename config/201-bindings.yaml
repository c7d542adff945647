# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sidenote-controller
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
subjects:
- kind: ServiceAccount
  name: controller
  namespace: sidenote-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sidenote-controller
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sidenote-controller-addressable-resolver
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
subjects:
- kind: ServiceAccount
  name: controller
  namespace: sidenote-system
- kind: ServiceAccount
  name: webhook
  namespace: sidenote-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sidenote-addressable-resolver
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sidenote-controller
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
subjects:
- kind: ServiceAccount
  name: controller
  namespace: sidenote-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: sidenote-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sidenote-webhook
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
subjects:
- kind: ServiceAccount
  name: webhook
  namespace: sidenote-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sidenote-webhook
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sidenote-webhook-system
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
subjects:
- kind: ServiceAccount
  name: webhook
  namespace: sidenote-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: sidenote-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sidenote-webhook
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
subjects:
- kind: ServiceAccount
  name: webhook
  namespace: sidenote-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: sidenote-webhook
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sidenote-webhook
  namespace: knative-serving
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
subjects:
- kind: ServiceAccount
  name: controller
  namespace: sidenote-system
- kind: ServiceAccount
  name: webhook
  namespace: sidenote-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: sidenote-webhook
