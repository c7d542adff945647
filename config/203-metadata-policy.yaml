# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The controllers store the attributes of a Knative Revision in a ControllerRevision. StatefulSets and
# DaemonSets keep their pod templates in the same kind, so this policy limits the controllers to
# objects that a Knative Revision controls. No other workload reads or adopts such an object.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sidenote-controller-metadata
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: ["apps"]
      apiVersions: ["v1"]
      operations: ["CREATE", "UPDATE"]
      resources: ["controllerrevisions"]
  matchConditions:
  - name: is-controller
    expression: >-
      request.userInfo.username in ["system:serviceaccount:sidenote-system:controller",
      "system:serviceaccount:sidenote-system:inferenceservice-controller"]
  validations:
  - expression: >-
      [object, oldObject].all(stored, stored == null ||
      stored.metadata.?labels.orValue({}).map(key, key) == ["bindings.sidenote.dev/service"] &&
      stored.metadata.?ownerReferences.orValue([]).exists(owner,
      owner.?controller.orValue(false) && owner.apiVersion == "serving.knative.dev/v1" && owner.kind == "Revision" &&
      stored.metadata.name == "sidenote-" + owner.name)) &&
      object.metadata.?finalizers.orValue([]) == []
    message: Sidenote's controllers may write only the ControllerRevisions that hold the attributes of a Knative Revision
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sidenote-controller-metadata
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
spec:
  policyName: sidenote-controller-metadata
  validationActions: ["Deny"]
