# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The webhook generates its certificate, stores it in this Secret and renews it.
apiVersion: v1
kind: Secret
metadata:
  name: webhook-certs
  namespace: sidenote-system
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
---
# Injects the sidecar into the Knative Services that a binding selects. The API server calls mutating
# webhooks in the alphabetical order of their configurations, so this name must sort after Knative
# Serving's defaulting webhook, webhook.serving.knative.dev.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: webhook.sidenote.dev
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
webhooks:
- name: webhook.sidenote.dev
  admissionReviewVersions: ["v1"]
  clientConfig:
    service:
      name: webhook
      namespace: sidenote-system
      path: /services
  rules:
  - apiGroups: ["serving.knative.dev"]
    apiVersions: ["v1"]
    operations: ["CREATE", "UPDATE"]
    resources: ["services"]
    scope: Namespaced
  # Only namespaces that have opted in depend on the availability of this webhook.
  namespaceSelector:
    matchLabels:
      bindings.sidenote.dev/include: "true"
  # If the webhook were skipped, a client that submits its template without the sidecar, as KServe
  # does, would remove the sidecar and create a Revision. The webhook itself rejects only unauthorized
  # changes by Sidenote's controller.
  failurePolicy: Fail
  sideEffects: None
  reinvocationPolicy: IfNeeded
  timeoutSeconds: 3
  matchConditions:
  - name: not-a-subresource
    expression: '!has(request.subResource) || request.subResource == ""'
  # Finalizers must be removable while the webhook is down.
  - name: not-being-deleted
    expression: 'object == null || !has(object.metadata.deletionTimestamp)'
  # The webhook changes only the template, so a rollback of the traffic need not depend on it.
  - name: template-changed
    expression: 'object == null || oldObject == null || object.?spec.?template != oldObject.?spec.?template'
  # A Sidenote InferenceService configures its own logger.
  - name: not-owned-by-inferenceservice
    expression: >-
      object == null || !has(object.metadata.ownerReferences) ||
      !object.metadata.ownerReferences.exists(owner, has(owner.controller) && owner.controller &&
      owner.kind == "InferenceService" && owner.apiVersion.startsWith("serving.kubeflow.org/"))
# Removes a leftover sidecar from a template in a namespace that has not opted in, for example after
# the namespace opted out or the Knative Service was copied from another one. Otherwise, applying
# the user's manifest would replace the containers but leave the sidecar's volume unmounted, which
# Knative Serving rejects.
- name: leave.webhook.sidenote.dev
  admissionReviewVersions: ["v1"]
  clientConfig:
    service:
      name: webhook
      namespace: sidenote-system
      path: /services
  rules:
  - apiGroups: ["serving.knative.dev"]
    apiVersions: ["v1"]
    operations: ["CREATE", "UPDATE"]
    resources: ["services"]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - key: bindings.sidenote.dev/include
      operator: NotIn
      values: ["true"]
  # These namespaces must not depend on the availability of the webhook.
  failurePolicy: Ignore
  sideEffects: None
  reinvocationPolicy: IfNeeded
  timeoutSeconds: 3
  matchConditions:
  - name: has-injection-record
    expression: >-
      [object, oldObject].exists(service, service != null && has(service.spec) && has(service.spec.template) &&
      has(service.spec.template.metadata) && has(service.spec.template.metadata.annotations) &&
      "bindings.sidenote.dev/record" in service.spec.template.metadata.annotations)
  - name: not-being-deleted
    expression: 'object == null || !has(object.metadata.deletionTimestamp)'
  - name: not-controller
    expression: >-
      !has(request.userInfo.username) ||
      request.userInfo.username != "system:serviceaccount:sidenote-system:controller"
  - name: not-owned-by-inferenceservice
    expression: >-
      object == null || !has(object.metadata.ownerReferences) ||
      !object.metadata.ownerReferences.exists(owner, has(owner.controller) && owner.controller &&
      owner.kind == "InferenceService" && owner.apiVersion.startsWith("serving.kubeflow.org/"))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: validation.webhook.serving.kubeflow.org
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
webhooks:
- name: validation.webhook.serving.kubeflow.org
  admissionReviewVersions: ["v1"]
  clientConfig:
    service:
      name: webhook
      namespace: sidenote-system
  failurePolicy: Fail
  sideEffects: None
  timeoutSeconds: 10
  # An error in a match condition counts as a webhook failure, so each field is tested with has()
  # before it is read.
  matchConditions:
  # knative.dev/pkg also registers the webhook for subresources and deletions. Skip those, so that
  # status updates and finalizer removal work while the webhook is down.
  - name: not-a-subresource
    expression: '!has(request.subResource) || request.subResource == ""'
  - name: not-being-deleted
    expression: 'object != null && !has(object.metadata.deletionTimestamp)'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: config.webhook.serving.kubeflow.org
  labels:
    app.kubernetes.io/name: sidenote
    app.kubernetes.io/component: webhook
    app.kubernetes.io/version: devel
webhooks:
- name: config.webhook.serving.kubeflow.org
  admissionReviewVersions: ["v1"]
  clientConfig:
    service:
      name: webhook
      namespace: sidenote-system
  failurePolicy: Fail
  sideEffects: None
  timeoutSeconds: 10
  # ConfigMaps in other namespaces are not Sidenote's, even if their labels match.
  matchConditions:
  - name: sidenote-namespace
    expression: 'has(request.namespace) && request.namespace == "sidenote-system"'
  - name: not-being-deleted
    expression: 'object == null || !has(object.metadata.deletionTimestamp)'
  objectSelector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values: ["sidenote"]
    - key: app.kubernetes.io/component
      operator: In
      values: ["agent", "controller", "logger", "logging", "observability"]
