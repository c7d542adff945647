# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The gate reaches the table server as the CLI does, by port forwarding. So this
# Role can read and erase the whole table, and reach every port of every pod in
# its namespace. Apply it in the table server's namespace.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: canary-gate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: canary-gate
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: canary-gate
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: canary-gate}
subjects: [{kind: ServiceAccount, name: canary-gate}]
