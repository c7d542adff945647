# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# RBAC cannot restrict access by field, so this policy limits the controller to updating the
# template of a Knative Service. It also limits the controller to Knative Services that pass through
# webhook.sidenote.dev, because that webhook writes the template itself when it injects the
# sidecar. A Knative Service that KServe owns is excluded, because a write would make the old
# status of its InferenceService look current.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sidenote-controller-services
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
      operations: ["UPDATE"]
      resources: ["services"]
  matchConditions:
  - name: is-controller
    expression: 'request.userInfo.username == "system:serviceaccount:sidenote-system:controller"'
  validations:
  - expression: >-
      namespaceObject.metadata.?labels[?"bindings.sidenote.dev/include"].orValue("") == "true" &&
      !has(object.metadata.deletionTimestamp) &&
      !object.metadata.?ownerReferences.orValue([]).exists(owner,
      owner.kind == "InferenceService" && owner.apiVersion.startsWith("serving.kubeflow.org/"))
    message: >-
      Sidenote's controller may update a Knative Service only in a namespace labeled
      bindings.sidenote.dev/include=true, and not if it is being deleted or belongs to a Sidenote InferenceService
  - expression: >-
      !object.metadata.?ownerReferences.orValue([]).exists(owner,
      owner.?controller.orValue(false) && owner.apiVersion.startsWith("serving.kserve.io/"))
    message: Sidenote's controller may not update a Knative Service that KServe owns
  - expression: >-
      ["labels", "ownerReferences", "finalizers"].all(field, object.metadata[?field] == oldObject.metadata[?field]) &&
      [object, oldObject].all(service,
      service.spec.all(field, field == "template" || object.spec[?field] == oldObject.spec[?field]) &&
      service.metadata.?annotations.orValue({}).all(key,
      key in ["bindings.sidenote.dev/attempts", "serving.knative.dev/lastModifier"] ||
      object.metadata.?annotations[?key] == oldObject.metadata.?annotations[?key]))
    message: Sidenote's controller may update only the template of a Knative Service
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sidenote-controller-services
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: devel
spec:
  policyName: sidenote-controller-services
  validationActions: ["Deny"]
