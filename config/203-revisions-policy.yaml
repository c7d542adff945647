# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Injecting the sidecar into a new Knative Service supersedes its first Revision, which the controller
# then deletes. RBAC can only grant permission to delete all Revisions, so this policy restricts the
# controller to first Revisions that are not ready.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sidenote-controller-revisions
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: ["serving.knative.dev"]
      apiVersions: ["v1"]
      operations: ["DELETE"]
      resources: ["revisions"]
  matchConditions:
  - name: is-controller
    expression: 'request.userInfo.username == "system:serviceaccount:sidenote-system:controller"'
  validations:
  - expression: >-
      namespaceObject.metadata.?labels[?"bindings.sidenote.dev/include"].orValue("") == "true" &&
      has(oldObject.metadata.labels) && "serving.knative.dev/configurationGeneration" in oldObject.metadata.labels &&
      oldObject.metadata.labels["serving.knative.dev/configurationGeneration"] == "1" &&
      !(has(oldObject.status) && has(oldObject.status.conditions) &&
      oldObject.status.conditions.exists(condition, condition.type == "Ready" && condition.status == "True"))
    message: >-
      Sidenote's controller may delete only the first Revision of a Knative Service, only while it is not
      ready, and only in a namespace labeled bindings.sidenote.dev/include=true
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sidenote-controller-revisions
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
spec:
  policyName: sidenote-controller-revisions
  validationActions: ["Deny"]
